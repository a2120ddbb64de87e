// Throughput, errors and latency over the time of a run.
import { maxOf } from "../../src/base/collections/extremes.ts";
import { addPacked, coarseWidth, newLatencies, type Packed, pack } from "./histogram.ts";

const timelineMs = 100;
/** The latency intervals double in length whenever a run would exceed this number. */
const intervalsMax = 100;
const coarseBucketCount = newLatencies().counts.length / coarseWidth;

export interface Timeline {
  readonly everyMs: number;
  /** Completed operations in each interval. */
  readonly counts: readonly number[];
  /** Failed operations in each interval; absent if there are none. */
  readonly errors?: readonly number[];
  /** A coarse histogram of the operations that completed in each of these longer intervals. */
  readonly latency?: { readonly everyMs: number; readonly histograms: readonly Packed[] };
}

export class TimelineRecorder {
  readonly #counts: number[] = [];
  readonly #errors: number[] = [];
  #histograms: number[][] = [];
  #histogramMs = timelineMs;

  /** `atMs` counts from the start. `bucket` is what `recordMs` returned for the latency. */
  record(atMs: number, bucket: number, operations = 1): void {
    increase(this.#counts, Math.floor(atMs / timelineMs), operations);
    const histogram = this.#histogramAt(atMs);
    const at = Math.floor(bucket / coarseWidth);
    histogram[at] = (histogram[at] ?? 0) + 1;
  }

  fail(atMs: number, count: number): void {
    increase(this.#errors, Math.floor(atMs / timelineMs), count);
  }

  /** Adds the timeline of a generator that started `offsetMs` after this one. */
  add({ everyMs, counts, errors = [], latency }: Timeline, offsetMs = 0): void {
    const offset = Math.round(offsetMs / everyMs);
    for (const [i, count] of counts.entries()) increase(this.#counts, offset + i, count);
    for (const [i, count] of errors.entries()) increase(this.#errors, offset + i, count);
    if (latency === undefined) return;

    while (this.#histogramMs < latency.everyMs) this.#doubleIntervals();
    for (const [i, packed] of latency.histograms.entries()) {
      addPacked(this.#histogramAt(offsetMs + (i + 0.5) * latency.everyMs), packed);
    }
  }

  end(elapsedMs: number): Timeline {
    // Adding 0 pads the counts to the length of the run.
    const lastInterval = maxOf([Math.floor(elapsedMs / timelineMs), this.#errors.length - 1]);
    increase(this.#counts, lastInterval, 0);

    const histograms = this.#histograms.map((counts) => pack(counts, 1));
    return {
      everyMs: timelineMs,
      counts: [...this.#counts],
      ...(this.#errors.length > 0 && { errors: [...this.#errors] }),
      latency: { everyMs: this.#histogramMs, histograms },
    };
  }

  #histogramAt(atMs: number): number[] {
    while (atMs >= intervalsMax * this.#histogramMs) this.#doubleIntervals();
    const at = Math.floor(atMs / this.#histogramMs);
    while (this.#histograms.length <= at) this.#histograms.push(Array(coarseBucketCount).fill(0));
    return this.#histograms[at] ?? [];
  }

  #doubleIntervals(): void {
    const old = this.#histograms;
    this.#histogramMs *= 2;
    this.#histograms = old.flatMap((counts, i) =>
      i % 2 === 0 ? [counts.map((count, at) => count + (old[i + 1]?.[at] ?? 0))] : [],
    );
  }
}

function increase(counts: number[], at: number, count: number): void {
  while (counts.length <= at) counts.push(0);
  counts[at] = (counts[at] ?? 0) + count;
}

/** The periods, in milliseconds since the start, in which every interval satisfies `applies`. */
export function findPeriods(
  everyMs: number,
  counts: readonly number[],
  applies: (count: number) => boolean,
): readonly { readonly fromMs: number; readonly toMs: number }[] {
  const periods: { fromMs: number; toMs: number }[] = [];
  for (const [i, count] of counts.entries()) {
    if (!applies(count)) continue;
    const last = periods.at(-1);
    if (last?.toMs === i * everyMs) last.toMs += everyMs;
    else periods.push({ fromMs: i * everyMs, toMs: (i + 1) * everyMs });
  }
  return periods;
}
