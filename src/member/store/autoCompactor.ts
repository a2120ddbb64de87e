// Compacts old history automatically, at etcd's intervals. Every member records its revisions; only
// the leader compacts.

import { type EtcdError, errCompacted } from "../../base/errors.ts";
import type { Clock, Log } from "../../base/ports.ts";
import { logTexts } from "../logTexts.ts";
import type { AutoCompaction } from "../settings.ts";

const hourMs = 3_600_000;
/** Checks per period, or per hour if the period is longer. */
const checksPerInterval = 10;
/** Time between two checks in revision mode. */
const revisionGapMs = 300_000;
/**
 * After an outage, all history may be older than the retention. Watchers get one period to resume,
 * but at most this time. gRPC clients wait up to two minutes between attempts to connect.
 */
const reconnectMsMax = 600_000;

export interface AutoCompactorParts {
  readonly clock: Clock;
  readonly log: Log;
  readonly revision: () => number;
  /** Looks a revision up by the stored times; returns 0 if none is that old. */
  readonly revisionOlderThan: (ms: number) => number;
  readonly isLeader: () => boolean;
  /** Since when clients can use this member. */
  readonly servingSinceMs: () => number;
  readonly isSpaceShort: () => boolean;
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
  readonly #reconnectMs: number;
  #checkMs = Number.NEGATIVE_INFINITY;
  #isCompacting = false;
  /** The first check that may compact does not wait for its time. */
  #hasChecked: boolean;

  constructor(wanted: AutoCompaction, parts: AutoCompactorParts) {
    this.#mode = wanted.mode;
    this.#parts = parts;
    this.#hasChecked = wanted.mode === "revision";
    this.#reconnectMs = wanted.mode === "periodic" ? Math.min(wanted.periodMs, reconnectMsMax) : 0;

    const nowMs = parts.clock.nowMs();
    this.#rule =
      wanted.mode === "periodic"
        ? new PeriodicRule(wanted.periodMs, nowMs, parts)
        : new RevisionRule(wanted.revisions);
    this.#sampleRevision();
  }

  get isCompacting(): boolean {
    return this.#isCompacting;
  }

  isDueWithin(ms: number): boolean {
    return this.#checkMs - this.#parts.clock.nowMs() <= ms;
  }

  tick(): void {
    const { clock, isLeader, revision, servingSinceMs, isSpaceShort } = this.#parts;
    const nowMs = clock.nowMs();
    if (this.#isCompacting || (nowMs < this.#checkMs && this.#hasChecked)) return;

    const mayCompact =
      isLeader() && (nowMs - servingSinceMs() >= this.#reconnectMs || isSpaceShort());
    this.#hasChecked ||= mayCompact;

    const due = mayCompact ? this.#rule.due(revision(), nowMs) : undefined;
    if (due === undefined) this.#sampleRevision();
    else this.#compact(due);
  }

  #sampleRevision(): void {
    const nowMs = this.#parts.clock.nowMs();
    // The rules count their samples, so none may be early.
    if (nowMs < this.#checkMs) return;
    this.#rule.note(this.#parts.revision());
    this.#checkMs = nowMs + this.#rule.gapMs;
  }

  #compact(revision: number): void {
    const { clock, log, compact } = this.#parts;
    const startMs = clock.nowMs();
    this.#isCompacting = true;
    log.info(`${logTexts.automaticCompaction} ${this.#mode} compaction`, { revision });

    compact(revision, (error) => {
      const nowMs = clock.nowMs();
      this.#isCompacting = false;
      // `errCompacted` means that another client has already compacted this revision.
      if (error === undefined || error === errCompacted) {
        const took = `${Math.round(nowMs - startMs)}ms`;
        log.info(`completed auto ${this.#mode} compaction`, { revision, took });
        this.#rule.onCompacted(revision, nowMs);
      } else {
        const retry = { "retry-interval": `${this.#rule.gapMs}ms`, error: error.message };
        log.warn(`failed auto ${this.#mode} compaction`, { revision, ...retry });
      }
      this.#sampleRevision();
    });
  }
}

/**
 * Compacts up to the latest revision of one period ago: once per period, or every hour if the
 * period is longer. A wall clock can be wrong, so the stored times decide only until the samples
 * cover a period.
 */
class PeriodicRule implements Rule {
  readonly gapMs: number;
  readonly #roundMs: number;
  readonly #samplesMax: number;
  /** Revisions at the last checks; when full, the first is one period old. */
  readonly #samples: number[] = [];
  readonly #storedRevision: () => number;
  readonly #sampledMs: number;
  #nextMs = Number.NEGATIVE_INFINITY;
  #compacted = 0;

  constructor(periodMs: number, nowMs: number, parts: AutoCompactorParts) {
    this.#roundMs = Math.min(periodMs, hourMs);
    this.gapMs = this.#roundMs / checksPerInterval;
    this.#samplesMax = Math.round(periodMs / this.gapMs) + 1;
    this.#storedRevision = () => parts.revisionOlderThan(periodMs);
    this.#sampledMs = nowMs + periodMs;
  }

  note(revision: number): void {
    this.#samples.push(revision);
    if (this.#samples.length > this.#samplesMax) this.#samples.shift();
  }

  due(_revision: number, nowMs: number): number | undefined {
    if (nowMs < this.#nextMs) return undefined;
    const [oldest = 0] = this.#samples;
    const revision = nowMs < this.#sampledMs ? Math.min(oldest, this.#storedRevision()) : oldest;
    return revision > this.#compacted ? revision : undefined;
  }

  onCompacted(revision: number, nowMs: number): void {
    this.#compacted = revision;
    const nextMs = nowMs + this.#roundMs;
    this.#nextMs = nowMs < this.#sampledMs ? Math.min(nextMs, this.#sampledMs) : nextMs;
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
