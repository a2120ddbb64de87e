// What happens to a list of points when one of them fails.

import { errorMessage } from "../src/base/builtins.ts";
import { interrupted } from "./interrupt.ts";
import type { BenchOptions } from "./options.ts";
import { type BenchResult, usageResult } from "./result.ts";
import { groupByRow, groupBySide } from "./sides.ts";

/** A cluster failed before a run: at the connection, the writing of its keys or the warm-up. */
export class PreparationError extends Error {
  readonly cluster: string;
  readonly reason: string;

  constructor(cluster: string, reason: string, message = `${cluster}: ${reason}`) {
    super(message);
    this.cluster = cluster;
    this.reason = reason;
  }
}

/** Attributes an error to its cluster, such as a refused connection after a member's crash. */
export async function attributeTo<Result>(cluster: string, run: Promise<Result>): Promise<Result> {
  try {
    return await run;
  } catch (error) {
    if (interrupted.aborted || error instanceof PreparationError) throw error;
    const reason = errorMessage(error);
    throw new PreparationError(cluster, reason, reason);
  }
}

export type ListOptions = Partial<
  Pick<BenchOptions, "variants" | "loadVariants" | "endpoints" | "against" | "rounds">
>;

export function hasLists({ variants, loadVariants }: ListOptions): boolean {
  return variants !== undefined || loadVariants !== undefined;
}

/** The result of a point that failed before it could be measured. */
export function buildFailedResult(
  identity: Pick<BenchResult, "name" | "row" | "verb" | "options" | "setup" | "varied" | "round">,
  reason: string,
): BenchResult {
  const { clients = 0, conns = 0 }: Partial<BenchOptions> = identity.options;
  return {
    ...usageResult(identity, { ms: 0, userMs: 0, systemMs: 0, rssMiB: 0 }, 0),
    round: identity.round,
    clients,
    conns,
    perSec: 0,
    errors: { [reason]: 1 },
    stopped: reason,
  };
}

/** Marks the runs of the points that lack some of their rounds. */
export function markUnfinished(
  results: readonly BenchResult[],
  rounds = 1,
): readonly BenchResult[] {
  const points = groupByRow(results).flatMap(groupBySide);
  const unfinished = points.filter(
    (runs) => runs.length < rounds || runs.some((run) => run.stopped),
  );
  const marked = new Set(unfinished.flat());
  return results.map((run) => (marked.has(run) ? { ...run, isPartial: true } : run));
}
