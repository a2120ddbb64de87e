// The default warm-up: the targets take turns under the load, a second each, until all have a
// steady speed.
import type { BenchResult, WarmUp, WarmUpInterval } from "./result.ts";

export interface WarmUpLimits {
  /** The most operations that each target may receive. */
  readonly operationsMax: number;
  /** What one operation adds to `done`, which counts the events of a watch. */
  readonly donePerOperation: number;
  /** At a fixed rate, only the latency shows the speed. */
  readonly isFixedRate: boolean;
  isTimeUp(): boolean;
}

export type RunInterval = (
  operationsMax: number,
  earlier: readonly WarmUpInterval[],
) => Promise<BenchResult>;

export const warmUpIntervalMs = 1_000;
/** The longest warm-up of each target. */
export const warmUpMsMax = 12_000;
/** Several seconds are compared, because single ones vary by 15% on a small virtual machine. */
const steadiness = { intervals: 3, factorMax: 1.1 };

/** Every target runs the same number of intervals, even if it is steady earlier. */
export async function warmUpEqually(
  targets: readonly RunInterval[],
  { operationsMax, donePerOperation, isFixedRate, isTimeUp }: WarmUpLimits,
): Promise<readonly WarmUp[]> {
  const states = targets.map((run) => {
    const intervals: WarmUpInterval[] = [];
    return { run, intervals, left: operationsMax, isSteady: false };
  });
  const speedOf = ({ perSec, latencyMs }: WarmUpInterval): number =>
    isFixedRate ? 1 / latencyMs.p50 : perSec;
  const mayWrite = (): boolean => states.every(({ left }) => left > 0);

  do {
    for (const state of states) {
      const { run, left, intervals } = state;
      const { done, errors, elapsedSec, perSec, latencyMs, server } = await run(left, intervals);
      intervals.push({ done, errors, elapsedSec, perSec, latencyMs, cpuUs: server?.cpuUs });
      // A request that failed may still have been written.
      state.left -= Math.ceil(done / donePerOperation) + sum(Object.values(errors));
      state.isSteady ||= isSteady(intervals.map(speedOf)) && !isCpuFalling(intervals);
    }
  } while (states.some((state) => !state.isSteady) && mayWrite() && !isTimeUp());

  const limit = mayWrite() ? "time limit" : "write limit";
  return states.map(({ intervals, isSteady }) => ({
    outcome: isSteady ? "steady" : limit,
    intervals,
  }));
}

function isSteady(speeds: readonly number[]): boolean {
  const factor = computeChange(speeds);
  return factor <= steadiness.factorMax && factor >= 1 / steadiness.factorMax;
}

/** If a disk or network limits the speed, only this shows that the servers are still compiling. */
const isCpuFalling = (intervals: readonly WarmUpInterval[]): boolean =>
  computeChange(intervals.flatMap(({ cpuUs }) => cpuUs ?? [])) < 1 / steadiness.factorMax;

/** The last values divided by those before them; NaN if there are too few. */
function computeChange(values: readonly number[]): number {
  const { intervals } = steadiness;
  if (values.length < 2 * intervals) return Number.NaN;
  return sum(values.slice(-intervals)) / sum(values.slice(-2 * intervals, -intervals));
}

export function warmUpText({ outcome, intervals }: WarmUp): string {
  const length = `${sum(intervals.map(({ elapsedSec }) => elapsedSec)).toFixed(1)} s`;
  return outcome === "steady"
    ? `steady after ${length}`
    : `not steady at its ${outcome}, after ${length}; see --warmup-time`;
}

const sum = (values: readonly number[]): number => values.reduce((total, n) => total + n, 0);
