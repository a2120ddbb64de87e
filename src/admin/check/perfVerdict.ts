// The workloads, thresholds and output of `etcdctl check perf`.

/** The writes per second and the number of clients for each load. */
export const perfLoads = {
  s: { rate: 150, clients: 50 },
  m: { rate: 1_000, clients: 200 },
  l: { rate: 8_000, clients: 500 },
  xl: { rate: 15_000, clients: 1_000 },
} as const;

export type LoadName = keyof typeof perfLoads;

const longNames = { s: "small", m: "medium", l: "large", xl: "xLarge" } as const;

/** @returns undefined for an unknown name. */
export const loadNamed = (text: string): LoadName | undefined =>
  (Object.keys(perfLoads) as LoadName[]).find((name) => text === name || text === longNames[name]);

const slowestSecMax = 0.5;
const stddevSecMax = 0.1;
const throughputShareMin = 0.9;

export interface Measured {
  readonly perSec: number;
  readonly latencyMs: { readonly max: number; readonly stddev: number };
  /** Number of failures by error message. */
  readonly errors: Readonly<Record<string, number>>;
}

/** The last line is PASS or FAIL. */
export function perfLines(
  { perSec, latencyMs, errors }: Measured,
  rate: number,
): readonly string[] {
  const slowestSec = latencyMs.max / 1000;
  const stddevSec = latencyMs.stddev / 1000;
  const isFast = perSec / rate > throughputShareMin;
  const meetsLatencyLimits = slowestSec <= slowestSecMax && stddevSec <= stddevSecMax;

  return [
    ...errorLines(errors),
    isFast
      ? `PASS: Throughput is ${Math.floor(perSec) + 1} writes/s`
      : `FAIL: Throughput too low: ${Math.floor(perSec) + 1} writes/s`,
    slowestSec <= slowestSecMax
      ? `PASS: Slowest request took ${slowestSec.toFixed(6)}s`
      : `Slowest request took too long: ${slowestSec.toFixed(6)}s`,
    stddevSec <= stddevSecMax
      ? `PASS: Stddev is ${stddevSec.toFixed(6)}s`
      : `Stddev too high: ${stddevSec.toFixed(6)}s`,
    Object.keys(errors).length === 0 && isFast && meetsLatencyLimits ? "PASS" : "FAIL",
  ];
}

export function errorLines(errors: Measured["errors"]): readonly string[] {
  const failures = Object.entries(errors);
  if (failures.length === 0) return [];
  return [
    "FAIL: too many errors",
    ...failures.map(([reason, times]) => `FAIL: ERROR(${reason}) -> ${times}`),
  ];
}
