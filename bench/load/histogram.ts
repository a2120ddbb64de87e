// A latency histogram with 512 buckets per doubling. It is accurate to 0.1%, and ranges from a
// quarter of a microsecond to 17 minutes. It is plain data, so it can be posted and stored.

export interface Latencies {
  readonly counts: Uint32Array;
  count: number;
  sumMs: number;
  maxMs: number;
}

export interface LatencyMs {
  readonly p50: number;
  readonly p90: number;
  readonly p99: number;
  readonly p999: number;
  readonly max: number;
  readonly mean: number;
  readonly stddev: number;
}

/** The counts of consecutive buckets from `first`, without the empty ones at both ends. */
export interface Packed {
  readonly first: number;
  readonly counts: readonly number[];
}

/** A histogram in a result file. It has 64 buckets to each doubling, so it is exact within 0.8%. */
export interface StoredLatencies extends Packed {
  readonly sumMs: number;
  readonly maxMs: number;
}

const bits = 9;
const perDoubling = 1 << bits;
const unitsPerMs = 4000;
const unitsMax = 0xffff_ffff;
const bucketCount = (32 - bits + 1) * perDoubling;

/** How many buckets form one bucket of a stored histogram, and of a chart. */
const storedWidth = perDoubling / 64;
export const coarseWidth = perDoubling / 8;

export function newLatencies(): Latencies {
  return { counts: new Uint32Array(bucketCount), count: 0, sumMs: 0, maxMs: 0 };
}

/** @returns the bucket. */
export function recordMs(latencies: Latencies, elapsedMs: number): number {
  const units = Math.min(unitsMax, Math.max(0, Math.round(elapsedMs * unitsPerMs)));
  const at = findBucket(units);
  latencies.counts[at] = (latencies.counts[at] ?? 0) + 1;
  latencies.count++;
  latencies.sumMs += elapsedMs;
  if (elapsedMs > latencies.maxMs) latencies.maxMs = elapsedMs;
  return at;
}

export function sumLatencies(parts: readonly Latencies[]): Latencies {
  const sum = newLatencies();
  for (const part of parts) {
    part.counts.forEach((count, at) => {
      if (count > 0) sum.counts[at] = (sum.counts[at] ?? 0) + count;
    });
    sum.count += part.count;
    sum.sumMs += part.sumMs;
    sum.maxMs = Math.max(sum.maxMs, part.maxMs);
  }
  return sum;
}

export function latencyMs(latencies: Latencies): LatencyMs {
  const at = (share: number) => Math.min(quantileMs(latencies, share), latencies.maxMs);
  return {
    p50: at(0.5),
    p90: at(0.9),
    p99: at(0.99),
    p999: at(0.999),
    max: latencies.maxMs,
    ...computeMoments(latencies),
  };
}

function computeMoments({ counts, count, sumMs }: Latencies): Pick<LatencyMs, "mean" | "stddev"> {
  if (count === 0) return { mean: 0, stddev: 0 };

  const mean = sumMs / count;
  const squares = counts.reduce(
    (sum, n, at) => (n === 0 ? sum : sum + n * (middleMs(at) - mean) ** 2),
    0,
  );
  return { mean, stddev: Math.sqrt(squares / count) };
}

/** The smallest latency that `share` of all do not exceed, or 0 if the histogram is empty. */
function quantileMs({ counts, count }: Latencies, share: number): number {
  let left = Math.ceil(count * share);
  for (let at = 0; at < counts.length; at++) {
    left -= counts[at] ?? 0;
    if (left <= 0 && count > 0) return middleMs(at);
  }
  return 0;
}

/** The mean of the latencies from this quantile on. */
export function meanAbove({ counts, count }: Latencies, share: number): number {
  const wanted = Math.max(1, count - Math.floor(count * share));
  let left = wanted;
  let sumMs = 0;
  for (let at = counts.length - 1; at >= 0 && left > 0; at--) {
    const taken = Math.min(left, counts[at] ?? 0);
    sumMs += taken * middleMs(at);
    left -= taken;
  }
  return sumMs / wanted;
}

/** Returns eight buckets per doubling for a chart, each as its lower bound in ms and its count. */
export function coarseBuckets({ counts }: Latencies): readonly (readonly [number, number])[] {
  const pairs: [number, number][] = [];
  for (let from = 0; from < counts.length; from += coarseWidth) {
    const count = counts.subarray(from, from + coarseWidth).reduce((sum, n) => sum + n, 0);
    if (count > 0) pairs.push([lowerBoundUnits(from) / unitsPerMs, count]);
  }
  return pairs;
}

/** @param width how many buckets become one. */
export function pack(counts: ArrayLike<number>, width: number): Packed {
  const sums = Array<number>(counts.length / width).fill(0);
  for (let i = 0; i < counts.length; i++) {
    const at = Math.floor(i / width);
    sums[at] = (sums[at] ?? 0) + (counts[i] ?? 0);
  }

  const first = Math.max(0, sums.findIndex(Boolean));
  return { first, counts: sums.slice(first, sums.findLastIndex(Boolean) + 1) };
}

/** Adds each count to the middle one of the `width` buckets that it stands for. */
export function addPacked(sums: number[] | Uint32Array, packed: Packed, width = 1): void {
  for (const [i, count] of packed.counts.entries()) {
    const at = (packed.first + i) * width + (width >> 1);
    sums[at] = (sums[at] ?? 0) + count;
  }
}

export function store({ counts, sumMs, maxMs }: Latencies): StoredLatencies {
  return { ...pack(counts, storedWidth), sumMs, maxMs };
}

export function restore(stored: StoredLatencies, width = storedWidth): Latencies {
  const { counts } = newLatencies();
  addPacked(counts, stored, width);
  const count = stored.counts.reduce((sum, n) => sum + n, 0);
  return { counts, count, sumMs: stored.sumMs, maxMs: stored.maxMs };
}

function findBucket(units: number): number {
  if (units < perDoubling) return units;
  const exponent = 31 - Math.clz32(units);
  return (exponent - bits + 1) * perDoubling + ((units >>> (exponent - bits)) & (perDoubling - 1));
}

function lowerBoundUnits(bucket: number): number {
  if (bucket < perDoubling) return bucket;
  const shift = Math.floor(bucket / perDoubling) - 1;
  return (perDoubling + (bucket % perDoubling)) * 2 ** shift;
}

function middleMs(bucket: number): number {
  const width = bucket < perDoubling ? 1 : 2 ** (Math.floor(bucket / perDoubling) - 1);
  return (lowerBoundUnits(bucket) + (width - 1) / 2) / unitsPerMs;
}
