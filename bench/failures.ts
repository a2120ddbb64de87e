// What went wrong in a run. Every report shows this before the figures.
import { findPeriods } from "./load/timeline.ts";
import type { BenchResult } from "./result.ts";

type Run = Omit<BenchResult, "warnings">;

export const interruptedReason = "interrupted";
/** Operations that were due at a fixed rate, but for which no client became free. */
export const unsentReason = "not sent before the end of the run";
const stallMsMin = 1_000;
/** A stall is at least this many times as long as the usual interval between operations. */
const stallIntervalsMin = 10;
const stallsListedMax = 3;

export const failedCount = ({ errors }: Pick<Run, "errors">): number =>
  Object.values(errors).reduce((sum, n) => sum + n, 0);

/** Counts only the operations that were sent. The others just show that the rate was too high. */
export function computeFailedShare(run: Pick<Run, "errors" | "done">): number {
  const failed = failedCount(run) - (run.errors[unsentReason] ?? 0);
  return failed / Math.max(1, failed + run.done);
}

/** The periods in which no operation completed. */
export function findStalls(run: Run): ReturnType<typeof findPeriods> {
  const { timeline, elapsedSec, latencyMs, options } = run;
  const { everyMs, counts } = timeline;
  // An experiment measures the delays that its event causes.
  if (everyMs === 0 || run.section === "experiment") return [];

  const { rate = 0 }: { rate?: number } = options;
  const usualMs = rate > 0 ? 1000 / rate : latencyMs.p50;

  // The timeline of `apply` ends with the last completed operation, because the rest of the run is
  // the store's last write.
  const length = run.verb === "apply" ? counts.length : Math.floor((1000 * elapsedSec) / everyMs);
  const padded = Array.from({ length }, (_, i) => counts[i] ?? 0);
  return findPeriods(everyMs, padded, (count) => count === 0).filter(
    ({ fromMs, toMs }) => toMs - fromMs >= Math.max(stallMsMin, stallIntervalsMin * usualMs),
  );
}

export function describeFailures(run: Run): readonly string[] {
  const { stopped, elapsedSec, timeline, startedAt } = run;
  if (stopped !== undefined && elapsedSec === 0) return [stopped];

  const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`;
  const clock = (ms: number): string =>
    startedAt ? ` (${new Date(Date.parse(startedAt) + ms).toISOString().slice(11, 19)} UTC)` : "";

  const failed = failedCount(run);
  const stalls = findStalls(run).map(({ fromMs, toMs }) => {
    const resumed = timeline.counts.some((n, i) => n > 0 && i * timeline.everyMs >= toMs);
    const end = resumed ? `resumed at ${seconds(toMs)}` : "did not resume";
    return `progress stopped at ${seconds(fromMs)}${clock(fromMs)} and ${end}`;
  });
  const omitted = stalls.length - stallsListedMax;
  if (omitted > 0) {
    // A count replaces the stalls in the middle, so that the last one is still shown.
    stalls.splice(stallsListedMax - 1, omitted, `progress stopped ${omitted} more times`);
  }

  const after = `after ${seconds(1000 * elapsedSec)}`;
  const failures: string[] = [];
  if (stopped === interruptedReason) failures.push(`the run was interrupted ${after}`);
  if (failed > 0) failures.push(`${failed} operation${failed > 1 ? "s" : ""} failed`);
  for (const failure of stalls) failures.push(failure);
  if (stopped && stopped !== interruptedReason) failures.push(`the run ended ${after}: ${stopped}`);
  return failures;
}

/** One word for the failures of a run; undefined if it has none. */
export function classifyFailure(run: Run): "FAILED" | "PARTIAL" | "STALLED" | undefined {
  if (failedCount(run) > 0) return "FAILED";
  if (run.stopped !== undefined) return "PARTIAL";
  return findStalls(run).length > 0 ? "STALLED" : undefined;
}
