// Compacts the oldest history when the store nears its quota, but keeps the minimum that the setting
// retention-min names. Every member records its revisions; only the leader compacts.
import { type EtcdError, errCompacted } from "../../base/errors.ts";
import { type Retention, retention } from "../../protocol/config/values.ts";
import { clockSkewMsMax } from "../../state/apply/spanSeries.ts";
import type { ClockMonitor } from "../clockMonitor.ts";
import type { MemberContext } from "../context.ts";
import type { Quota } from "./quota.ts";

/** Compaction begins at this share of the quota, below the warnings of `doctor`. */
const startShare = 0.75;
/** The part of the retained revisions that is compacted first. It doubles while that is not enough. */
const firstPart = 0.25;
/** With only the minimum left, the next compaction waits for this time or for this much growth. */
const pauseMs = 10_000;
const pauseGrowthShare = 0.02;
const samplesPerMinimum = 20;

export interface EarlyCompactorParts {
  readonly quota: Quota;
  readonly clocks: ClockMonitor;
  readonly compact: (revision: number, done: (error: EtcdError | undefined) => void) => void;
}

export class EarlyCompactor {
  readonly #minimum: Retention;
  readonly #context: MemberContext;
  readonly #parts: EarlyCompactorParts;
  /** The applied revision at several times, oldest first. Only the first can be older than the minimum. */
  readonly #samples: { readonly ms: number; readonly revision: number }[] = [];
  #part = firstPart;
  #isCompacting = false;
  #pause: { readonly untilMs: number; leastBytes: number } | undefined;

  constructor(minimum: Retention, context: MemberContext, parts: EarlyCompactorParts) {
    this.#minimum = minimum;
    this.#context = context;
    this.#parts = parts;
  }

  /** Call it in ticks, and when the store has changed. */
  check(): void {
    const { ports, raft, state } = this.#context;
    const { store } = state.current;
    const nowMs = ports.clock.nowMs();
    this.#sample(nowMs);
    if (raft.role !== "leader" || this.#isCompacting || !store.compactionSettled) return;
    const { bytes, usedBytes } = this.#parts.quota.numbers;
    if (usedBytes < startShare * bytes) {
      this.#part = firstPart;
      this.#pause = undefined;
      return;
    }
    const pause = this.#pause;
    if (pause !== undefined && nowMs < pause.untilMs) {
      pause.leastBytes = Math.min(pause.leastBytes, usedBytes);
      if (usedBytes < pause.leastBytes + pauseGrowthShare * bytes) return;
    }
    const oldest = Math.max(1, store.compactedRevision);
    const wanted = oldest + Math.ceil(this.#part * (store.revision - oldest));
    const allowed = this.#allowedRevision(nowMs);
    if (allowed <= oldest) return;
    this.#part = Math.min(1, 2 * this.#part);
    this.#pause =
      wanted < allowed ? undefined : { untilMs: nowMs + pauseMs, leastBytes: usedBytes };
    this.#compact(Math.min(wanted, allowed), { quota: bytes, used: usedBytes });
  }

  #sample(nowMs: number): void {
    if (this.#minimum.mode !== "periodic") return;
    const { periodMs } = this.#minimum;
    const samples = this.#samples;
    const last = samples.at(-1);
    if (last === undefined || nowMs - last.ms >= periodMs / samplesPerMinimum)
      samples.push({ ms: nowMs, revision: this.#context.state.current.revision });
    while (samples[1] !== undefined && nowMs - samples[1].ms >= periodMs) samples.shift();
  }

  /** The highest revision that may be compacted; 0 if there is none. */
  #allowedRevision(nowMs: number): number {
    const { ports, state } = this.#context;
    if (this.#minimum.mode === "revision") return state.current.revision - this.#minimum.revisions;
    const { periodMs } = this.#minimum;
    const [first = { ms: nowMs, revision: 0 }] = this.#samples;
    if (nowMs - first.ms >= periodMs) return first.revision;
    // A wall clock can be wrong, so it decides only about the revisions from before the first sample.
    const wallMs = ports.wallClock?.nowMs();
    if (wallMs === undefined) return 0;
    const lookup = this.#parts.clocks.lookUpTime(wallMs - periodMs - clockSkewMsMax, wallMs);
    return lookup.kind === "found" ? Math.min(lookup.revision, first.revision) : 0;
  }

  #compact(revision: number, sizes: { readonly quota: number; readonly used: number }): void {
    const { ports, counters } = this.#context;
    const fields = { revision, ...sizes, "retention-min": retention.format(this.#minimum) };
    this.#isCompacting = true;
    ports.log.warn("compacting history early: the database is near its quota", fields);
    this.#parts.compact(revision, (error) => {
      this.#isCompacting = false;
      if (error === undefined) counters.earlyCompactions++;
      else if (error !== errCompacted) {
        this.#pause = { untilMs: ports.clock.nowMs() + pauseMs, leastBytes: sizes.used };
        ports.log.warn("failed to compact history early", { revision, error: error.message });
      }
    });
  }
}
