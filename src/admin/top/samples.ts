// The numbers on a member's page of metrics, and how they changed between two scrapes.
import { type MetricValues, metricValues } from "../metrics/metricValues.ts";

export interface Samples {
  readonly atMs: number;
  readonly values: MetricValues;
}

export const parseSamples = (page: string, atMs: number): Samples => ({
  atMs,
  values: metricValues(page),
});

/**
 * Quorlet's release, since the Status call reports the version of etcd's API; undefined for etcd.
 */
export const parseQuorletRelease = (page: string): string | undefined =>
  /^quorlet_build_info\{version="(.+)"/m.exec(page)?.[1];

/** Each method gives NaN for what a page lacks, and for a counter that a restart has set back. */
export class Trend {
  readonly #now: Samples;
  readonly #before: Samples | undefined;

  constructor({ now, before }: { readonly now: Samples; readonly before: Samples | undefined }) {
    this.#now = now;
    this.#before = before;
  }

  value(series: string): number {
    return this.#now.values.get(series) ?? Number.NaN;
  }

  perSec(counter: string): number {
    const rise = this.value(counter) - (this.#before?.values.get(counter) ?? Number.NaN);
    const passedMs = this.#now.atMs - (this.#before?.atMs ?? Number.NaN);
    return rise >= 0 ? (1_000 * rise) / passedMs : Number.NaN;
  }

  /** Returns the mean of the values that the histogram observed between the two scrapes. */
  mean(histogram: string): number {
    return this.perSec(`${histogram}_sum`) / this.perSec(`${histogram}_count`);
  }
}
