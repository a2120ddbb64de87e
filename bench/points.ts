// Measures the points of `run` and of the commands for one type of request.

import { hasLists } from "./failedPoints.ts";
import { variantText } from "./lists.ts";
import type { BenchOptions, LoadKind } from "./options.ts";
import { runPoints } from "./report/progress.ts";
import type { OnResult } from "./result.ts";
import { measureUntilDecided } from "./rounds.ts";
import { Session } from "./session.ts";
import { usesExisting } from "./targets/openTarget.ts";

/** Typical figures, from which the duration of a command is estimated. */
const typical = { startMs: 2_000, warmUpMs: 9_000, betweenRunsMs: 400, latencyMs: 1, perSec: 1e4 };

/**
 * Each load gets new clusters and generators, so that it inherits no history, compiled code or
 * memory. On an existing cluster, the loads take turns instead.
 */
export async function measurePoints(
  verb: LoadKind,
  given: BenchOptions,
  loads: readonly BenchOptions[],
  onResult: OnResult,
): Promise<void> {
  const { variants = [{}], peer, against } = given;
  const groups = usesExisting(given) ? [loads] : loads.map((load) => [load]);
  const clusters = variants.length * (peer || against ? 2 : 1);

  const steps = groups.map((group, at) => {
    const [options = given] = group;
    const runsMs = group.reduce((sum, load) => sum + load.rounds * estimateRunMs(load), 0);
    const warmUpMs = options.autoWarmup ? typical.warmUpMs : (options.warmupTime ?? 0);
    const measure = async (first: number, report: OnResult): Promise<void> => {
      await using session = new Session(options, first);
      await session.alternateLoads(verb, group, report, hasLists(given));
    };

    return {
      title: (group.length === 1 && variantText(given.loadVariants?.[at] ?? {})) || verb,
      plannedMs: Math.max(options.timeLimit ?? 0, clusters * (typical.startMs + warmUpMs + runsMs)),
      run: () => measureUntilDecided(options, onResult, measure),
    };
  });

  await runPoints(loads.length * variants.length, steps);
}

function estimateRunMs({ duration, total, rate, clients, rtt = 0 }: BenchOptions): number {
  const perSec = Math.min(rate || typical.perSec, (1000 * clients) / (typical.latencyMs + rtt));
  return typical.betweenRunsMs + (duration ?? (1000 * total) / perSec);
}
