// Compacts old history automatically, with etcd's rules. Every member records its revisions; only
// the leader compacts.
import { type EtcdError, errCompacted } from "../../base/errors.ts";
import type { Clock, Log } from "../../base/ports.ts";
import type { AutoCompaction } from "../settings.ts";

const hourMs = 3_600_000;
/** Checks per period, or per hour if the period is longer. */
const checksPerInterval = 10;
/** Time between two checks in revision mode. */
const revisionGapMs = 300_000;

export interface AutoCompactorParts {
  readonly clock: Clock;
  readonly log: Log;
  readonly revision: () => number;
  readonly isLeader: () => boolean;
  /** @param done called once. */
  readonly compact: (revision: number, done: (error: EtcdError | undefined) => void) => void;
}

/** Selects the revision to compact at a check; undefined if there is none. */
interface Rule {
  readonly gapMs: number;
  /** Called at the start and after each check. */
  note(revision: number): void;
  due(revision: number, nowMs: number): number | undefined;
  onCompacted(revision: number, nowMs: number): void;
}

export class AutoCompactor {
  readonly #mode: AutoCompaction["mode"];
  readonly #parts: AutoCompactorParts;
  readonly #rule: Rule;
  #checkMs = 0;
  #isCompacting = false;

  constructor(wanted: AutoCompaction, parts: AutoCompactorParts) {
    this.#mode = wanted.mode;
    this.#parts = parts;
    const nowMs = parts.clock.nowMs();
    this.#rule =
      wanted.mode === "periodic"
        ? new PeriodicRule(wanted.periodMs, nowMs)
        : new RevisionRule(wanted.revisions);
    this.#note();
  }

  get isCompacting(): boolean {
    return this.#isCompacting;
  }

  isDueWithin(ms: number): boolean {
    return this.#checkMs - this.#parts.clock.nowMs() <= ms;
  }

  tick(): void {
    const { clock, isLeader, revision } = this.#parts;
    const nowMs = clock.nowMs();
    if (this.#isCompacting || nowMs < this.#checkMs) return;
    const due = isLeader() ? this.#rule.due(revision(), nowMs) : undefined;
    if (due === undefined) this.#note();
    else this.#compact(due);
  }

  #note(): void {
    this.#rule.note(this.#parts.revision());
    this.#checkMs = this.#parts.clock.nowMs() + this.#rule.gapMs;
  }

  #compact(revision: number): void {
    const { clock, log, compact } = this.#parts;
    const startMs = clock.nowMs();
    this.#isCompacting = true;
    log.info(`starting auto ${this.#mode} compaction`, { revision });
    compact(revision, (error) => {
      const nowMs = clock.nowMs();
      this.#isCompacting = false;
      // Another client has already compacted this revision.
      if (error === undefined || error === errCompacted) {
        const took = `${Math.round(nowMs - startMs)}ms`;
        log.info(`completed auto ${this.#mode} compaction`, { revision, took });
        this.#rule.onCompacted(revision, nowMs);
      } else {
        const retry = { "retry-interval": `${this.#rule.gapMs}ms`, error: error.message };
        log.warn(`failed auto ${this.#mode} compaction`, { revision, ...retry });
      }
      this.#note();
    });
  }
}

/**
 * Compacts up to the latest revision of one period ago. The first compaction happens after one
 * period, the next ones after each further period, or every hour if the period is longer.
 */
class PeriodicRule implements Rule {
  readonly gapMs: number;
  readonly #roundMs: number;
  readonly #samplesMax: number;
  /** Revisions at the last checks; when full, the first is one period old. */
  readonly #samples: number[] = [];
  #waitMs: number;
  #sinceMs: number;
  #compacted = 0;

  constructor(periodMs: number, nowMs: number) {
    this.#roundMs = Math.min(periodMs, hourMs);
    this.gapMs = this.#roundMs / checksPerInterval;
    this.#samplesMax = Math.round(periodMs / this.gapMs) + 1;
    this.#waitMs = periodMs;
    this.#sinceMs = nowMs;
  }

  note(revision: number): void {
    this.#samples.push(revision);
    if (this.#samples.length > this.#samplesMax) this.#samples.shift();
  }

  due(_revision: number, nowMs: number): number | undefined {
    const [oldest] = this.#samples;
    if (oldest === this.#compacted || nowMs - this.#sinceMs < this.#waitMs) return undefined;
    this.#waitMs = this.#roundMs;
    return oldest;
  }

  onCompacted(revision: number, nowMs: number): void {
    this.#compacted = revision;
    this.#sinceMs = nowMs;
  }
}

/** Keeps the given number of revisions. */
class RevisionRule implements Rule {
  readonly gapMs = revisionGapMs;
  readonly #retainedRevisions: number;
  #compacted = 0;

  constructor(kept: number) {
    this.#retainedRevisions = kept;
  }

  note(): void {}

  due(revision: number): number | undefined {
    const oldest = revision - this.#retainedRevisions;
    return oldest <= 0 || oldest === this.#compacted ? undefined : oldest;
  }

  onCompacted(revision: number): void {
    this.#compacted = revision;
  }
}
