// When each revision was written, by the clocks of the leaders. If a timestamp is earlier than a
// previous one, either clock may have been wrong. Both are therefore kept, in different series, and
// a lookup decides which to believe.
//
// Snapshots between members include the rows of the series (spanSeries.ts), whereas hashes and
// snapshot files do not.
//
// If the leader's clock is at most a second behind the newest time, its writes get that time. If it
// is further behind, they get the time of that clock. After eight such steps back in a row, writes
// get no time until the clock catches up.
//
// After a clock was far ahead, times work again from the first write after its correction. If it
// was ahead for a longer time than the size of its error, such as one minute ahead for an hour, the
// times that it recorded keep that error.
import { earliestPlausibleMs, isPlausibleTime } from "../../base/time/plausibleTime.ts";
import { timestampIntervalMs } from "../../raft/timestamp.ts";
import type { Engine } from "../../storage/engine.ts";
import type { Span } from "./spanList.ts";
import { clockSkewMsMax, SpanSeries, type TimedStore } from "./spanSeries.ts";

/** With all series in use, a timestamp that precedes the newest span of each is ignored. */
export const seriesMax = 8;

export class RevisionTimes {
  readonly series: readonly SpanSeries[];
  #latest: AppliedTimestamp | undefined;

  constructor(engine: Engine, store: TimedStore) {
    this.series = Array.from(
      { length: seriesMax },
      (_, i) => new SpanSeries(engine, store, i === 0 ? "time" : `time-${i}`),
    );
  }

  /** The memory that grows with the retained history. */
  get bytes(): number {
    let bytes = 0;
    for (const series of this.series) bytes += series.bytes;
    return bytes;
  }

  /** The last timestamp that was applied since this state was opened. */
  get latest(): AppliedTimestamp | undefined {
    return this.#latest;
  }

  /** @returns undefined if the time is unknown. */
  timeOf(revision: number): number | undefined {
    for (const series of this.series) {
      const timeMs = series.timeOf(revision);
      if (timeMs !== undefined) return timeMs;
    }
    return undefined;
  }

  /** @param timeMs undefined at the start of a term, whose leader may not write timestamps. */
  onBarrier(timeMs: number | undefined): void {
    let isPlaced = false;
    for (const series of this.series) {
      if (series.onBarrier(isPlaced ? undefined : timeMs)) isPlaced = true;
    }
    if (timeMs !== undefined) this.#latest = { timeMs, previousMs: this.#latest?.timeMs ?? timeMs };
  }

  onCompacted(): void {
    for (const series of this.series) series.onCompacted();
  }

  /** Stages the changed rows for a batch that contains the entries up to `applied`. */
  stageChanges(applied: number): void {
    for (const series of this.series) series.stageChanges(applied);
  }
}

export interface AppliedTimestamp {
  readonly timeMs: number;
  readonly previousMs: number;
}

/** The revision that was current at a time, or the reason why that is not known. */
export type TimeLookup =
  | { readonly kind: "found"; readonly revision: number; readonly timeMs: number }
  /** The time precedes `oldest`, the first retained span, if there is one. */
  | { readonly kind: "tooEarly"; readonly oldest: Span | undefined; readonly isCompacted: boolean }
  /** Some of the revisions `first` to `last`, whose times are unknown, may precede the time. */
  | { readonly kind: "unknown"; readonly first: number; readonly last: number }
  /** The next revisions have a time later than `nowMs`, so one of the two clocks is wrong. */
  | { readonly kind: "wrongClock"; readonly next: Span }
  /** `later` has higher revisions than `earlier`, but an earlier time. Either may be wrong. */
  | { readonly kind: "conflict"; readonly earlier: Span; readonly later: Span }
  /** The member's own clock has skipped the time. */
  | { readonly kind: "skipped"; readonly fromMs: number; readonly toMs: number }
  | { readonly kind: "future" };

/** Trusts the clock `nowMs`, and ignores the spans that it shows to be wrong. */
export function lookUpTime(
  { store, revisionTimes }: { readonly store: TimedStore; readonly revisionTimes: RevisionTimes },
  timeMs: number,
  nowMs: number,
): TimeLookup {
  const { befores, afters, future } = findNearestSpans(revisionTimes, timeMs, nowMs);
  const before = befores.at(-1);
  const after = afters[0];
  if (timeMs > Math.max(nowMs, before?.timeMs ?? 0) + clockSkewMsMax) return { kind: "future" };
  const conflict = findConflict(befores, afters);
  if (conflict !== undefined) return conflict;

  const next = future.find(
    ({ first }) =>
      first > (before?.last ?? 0) && first < (after?.first ?? Number.POSITIVE_INFINITY),
  );
  if (before === undefined) {
    if (next !== undefined) return { kind: "wrongClock", next };
    const isCompacted = after !== undefined && after.first <= store.compactedRevision;
    return { kind: "tooEarly", oldest: after, isCompacted };
  }

  const found = { kind: "found", revision: before.last, timeMs: before.timeMs } as const;
  // Whatever follows this span was written at most one interval before such a time.
  if (timeMs < before.timeMs + timestampIntervalMs) return found;
  if (next !== undefined) return { kind: "wrongClock", next };
  const last = after === undefined ? store.revision : after.first - 1;
  return last > before.last ? { kind: "unknown", first: before.last + 1, last } : found;
}

/** Returns the spans of each series that are nearest to a time, in the order of revisions. */
function findNearestSpans(
  { series }: RevisionTimes,
  timeMs: number,
  nowMs: number,
): Readonly<Record<"befores" | "afters" | "future", readonly Span[]>> {
  const earliestMs = isPlausibleTime(nowMs) ? earliestPlausibleMs : 0;
  const all = series.map((one) => one.around(timeMs));
  const sorted = (side: "before" | "after"): readonly Span[] =>
    all
      .flatMap((around) => around[side] ?? [])
      .filter((span) => span.timeMs >= earliestMs)
      .sort((a, b) => a.first - b.first);

  const isFuture = (span: Span): boolean => span.timeMs > nowMs + clockSkewMsMax;
  return {
    befores: sorted("before"),
    afters: sorted("after").filter((span) => !isFuture(span)),
    future: sorted("after").filter(isFuture),
  };
}

/**
 * A lookup relies on the last span before a time and the first one after it. Nothing may contradict
 * them.
 */
function findConflict(befores: readonly Span[], afters: readonly Span[]): TimeLookup | undefined {
  const all = [...befores, ...afters];
  for (const span of [...befores.slice(-1), ...afters.slice(0, 1)]) {
    for (const other of all) {
      const earlier = other.first < span.first ? other : span;
      const later = earlier === span ? other : span;
      if (earlier.timeMs > later.timeMs) return { kind: "conflict", earlier, later };
    }
  }
  return undefined;
}
