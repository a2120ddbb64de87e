// Detects wrong wall clocks: steps of this member's own, and timestamps of a leader that disagree
// with it or with earlier ones. Only the times of revisions depend on them; timeouts use the
// monotonic clock.

import { formatUtc } from "../base/time/pointInTime.ts";
import {
  type AppliedTimestamp,
  lookUpTime,
  type TimeLookup,
} from "../state/apply/revisionTimes.ts";
import { clockSkewMsMax } from "../state/apply/spanSeries.ts";
import type { MemberContext } from "./context.ts";

/** Beyond this number, the two oldest intervals are merged. */
export const skippedIntervalsMax = 16;

/** A longer time without writes is more likely to come from a wrong clock. */
const idleMsMax = 30 * 24 * 3_600_000;

interface Interval {
  readonly fromMs: number;
  readonly toMs: number;
}

type Context = Pick<MemberContext, "ports" | "state" | "rateLimitedLog">;

export class ClockMonitor {
  readonly #context: Context;
  /** The previous readings of both clocks. */
  #previous: { readonly wallMs: number; readonly steadyMs: number } | undefined;
  /** What the wall clock has skipped since this member started, in ascending order. */
  #skipped: readonly Interval[] = [];
  #checkedTimestamp: AppliedTimestamp | undefined;
  /**
   * By how much the stored times may seem too old: the sum of the wall clock's steps, plus the time
   * from the last write to the start if that is implausible.
   */
  #doubtfulMs: number;

  constructor(context: Context) {
    const { revisionTimes, revision } = context.state.current;
    const nowMs = context.ports.wallClock?.nowMs() ?? 0;
    const idleMs = nowMs - (revisionTimes.timeOf(revision) ?? nowMs);
    this.#doubtfulMs = idleMs > idleMsMax ? idleMs : 0;
    this.#context = context;
    this.tick();
  }

  tick(): void {
    const { wallClock, clock, steadyClock = clock } = this.#context.ports;
    if (wallClock === undefined) return;

    const previous = this.#previous;
    const wallMs = wallClock.nowMs();
    const steadyMs = steadyClock.nowMs();
    this.#previous = { wallMs, steadyMs };
    if (previous === undefined) return;

    const stepMs = wallMs - previous.wallMs - (steadyMs - previous.steadyMs);
    if (Math.abs(stepMs) > clockSkewMsMax) this.#onStep(previous.wallMs, wallMs, stepMs);
    this.#checkTimestamp(wallMs);
  }

  /**
   * The writes on one side of a forward step have wrong times, but the log does not show the step
   * until the clock is set back. A skipped time is therefore rejected here.
   */
  lookUpTime(timeMs: number, nowMs: number): TimeLookup {
    this.tick();
    const lookup = lookUpTime(this.#context.state.current, timeMs, nowMs);
    const skipped = this.#skipped.find(({ fromMs, toMs }) => timeMs > fromMs && timeMs < toMs);
    return lookup.kind === "found" && skipped ? { kind: "skipped", ...skipped } : lookup;
  }

  /** The last revision that is older by the stored times; 0 if that is uncertain or compacted. */
  revisionOlderThan(ageMs: number): number {
    const { ports, state } = this.#context;
    const wallMs = ports.wallClock?.nowMs();
    if (wallMs === undefined) return 0;

    this.tick();
    const timeMs = wallMs - Math.max(0, this.#doubtfulMs) - ageMs - clockSkewMsMax;
    let lookup = this.lookUpTime(timeMs, wallMs);
    // The clock may have been wrong since an earlier start, or since before this member had data.
    if (lookup.kind === "found" && timeMs - lookup.timeMs > idleMsMax) {
      lookup = this.lookUpTime(lookup.timeMs - ageMs - clockSkewMsMax, wallMs);
    }

    const revision = lookup.kind === "found" ? lookup.revision : 0;
    return revision > state.current.store.compactedRevision ? revision : 0;
  }

  #onStep(fromMs: number, toMs: number, stepMs: number): void {
    this.#doubtfulMs += stepMs;
    const direction = stepMs > 0 ? "forward" : "back";
    this.#warn(`the wall clock was set ${direction}`, { from: fromMs, to: toMs });

    const intervals = [...this.#skipped, { fromMs, toMs: stepMs > 0 ? toMs : fromMs }]
      // A clock that was set back passes the later times after all.
      .map((interval) => ({ fromMs: interval.fromMs, toMs: Math.min(interval.toMs, toMs) }))
      .filter((interval) => interval.fromMs < interval.toMs);
    const [first, second, ...rest] = intervals;
    const isFull = intervals.length > skippedIntervalsMax && first && second;
    this.#skipped = isFull ? [{ fromMs: first.fromMs, toMs: second.toMs }, ...rest] : intervals;
  }

  #checkTimestamp(wallMs: number): void {
    const { latest } = this.#context.state.current.revisionTimes;
    if (latest === undefined || latest === this.#checkedTimestamp) return;
    this.#checkedTimestamp = latest;

    const { timeMs, previousMs } = latest;
    if (timeMs > wallMs + clockSkewMsMax) {
      this.#warn("a write is dated ahead of this member's clock", { dated: timeMs, clock: wallMs });
    }
    if (timeMs < previousMs - clockSkewMsMax) {
      this.#warn("a write is dated before an earlier one", { dated: timeMs, earlier: previousMs });
    }
  }

  #warn(event: string, timesMs: Readonly<Record<string, number>>): void {
    const fields = Object.entries(timesMs).map(([name, timeMs]) => [name, formatUtc(timeMs)]);
    const message = `${event}; some times of revisions are uncertain, so check the members' clocks`;
    this.#context.rateLimitedLog.warn(event, message, Object.fromEntries(fields));
  }
}
