// The numbers on a member's page of metrics, and how they changed between two looks.

export interface Samples {
  readonly atMs: number;
  /** By series as the page writes it; by the bare name, the sum of all its series. */
  readonly values: ReadonlyMap<string, number>;
}

export function samplesOf(page: string, atMs: number): Samples {
  const values = new Map<string, number>();
  for (const [, name = "", labels, text] of page.matchAll(/^(\w+)(\{.*\})? (\S+)$/gm)) {
    const value = text === "+Inf" ? Number.POSITIVE_INFINITY : Number(text);
    values.set(name, (values.get(name) ?? 0) + value);
    if (labels !== undefined) values.set(name + labels, value);
  }
  return { atMs, values };
}

/** Quorlet's release, since the Status call reports the version of etcd's API; undefined for etcd. */
export const releaseOf = (page: string): string | undefined =>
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

  /** Of what was observed between the looks. */
  mean(histogram: string): number {
    return this.perSec(`${histogram}_sum`) / this.perSec(`${histogram}_count`);
  }
}
