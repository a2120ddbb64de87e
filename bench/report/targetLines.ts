// The lines with which an answer begins if the command has a target: whether each point meets it.
import type { Point } from "../curve.ts";
import { failedCount } from "../failures.ts";
import { operationFigure } from "../pairs.ts";
import { unitsOf } from "../result.ts";
import { counted } from "../targets/setup.ts";
import { type Check, checkTarget, hasTarget, type Limits } from "../thresholds.ts";
import { listOperations } from "./operationTables.ts";
import type { Entry, Question } from "./question.ts";
import { digits } from "./table.ts";

export interface TargetVerdict {
  readonly entry: Entry;
  readonly isMet: boolean;
  readonly line: string;
}

/** A peer gets a verdict too, although it does not affect the exit code. */
export function judgeTarget({ entries }: Question, limits: Limits): readonly TargetVerdict[] {
  if (!hasTarget(limits)) return [];

  return entries.map((entry) => {
    const { point, name } = entry;
    const checks = checkTarget(point.runs, limits);
    const miss = describeMiss(point, checks);
    if (miss !== undefined) {
      return { entry, isMet: false, line: `${name}: misses the target: ${miss}` };
    }

    const margin = describeSlowOperation(point, limits) ?? describeClosest(point, checks);
    return { entry, isMet: true, line: `${name}: meets the target${margin}` };
  });
}

/** The share by which a figure is worse than its limit. It is negative if the figure is better. */
const computeExcess = ({ figure, value, limit }: Check): number =>
  figure === "p99" ? value / limit - 1 : 1 - value / limit;

/** Among equal checks, it returns the last, which names an operation instead of the row. */
const findWorst = (checks: readonly Check[]): Check | undefined =>
  checks.toSorted((a, b) => computeExcess(a) - computeExcess(b)).at(-1);

function describeMiss(point: Point, checks: readonly Check[]): string | undefined {
  const { runs } = point;
  const failed = runs.reduce((sum, run) => sum + failedCount(run), 0);
  if (point.hasFailed) return `${counted(failed, "operation")} failed`;
  if (runs.some(({ stopped }) => stopped !== undefined)) return "a run ended early";

  // The latency of a cluster that falls behind only reflects the length of the run.
  const misses = checks.filter(({ missedRuns }) => missedRuns > 0);
  const worst = misses.find(({ figure }) => figure === "fixedRate") ?? findWorst(misses);
  if (worst !== undefined) return describeCheck(point, worst);
  return failed > 0 ? `${counted(failed, "operation")} could not be sent in time` : undefined;
}

function describeClosest(point: Point, checks: readonly Check[]): string {
  const closest = findWorst(checks.filter(({ figure }) => figure !== "fixedRate"));
  return closest === undefined ? "" : `: ${describeCheck(point, closest)}`;
}

/** --p99 limits all operations together, so one of them can exceed it. */
function describeSlowOperation({ runs }: Point, { p99 = Infinity }: Limits): string | undefined {
  const values = listOperations(runs).flatMap((name) =>
    runs.map((run) => ({ name, value: operationFigure(name, "p99")(run) ?? 0 })),
  );

  const [slowest] = values.sort((a, b) => b.value - a.value);
  if (slowest === undefined || slowest.value <= p99) return undefined;
  const upTo = runs.length > 1 ? "up to " : "";
  return ` overall, but ${slowest.name} has a p99 of ${upTo}${digits(slowest.value)} ms`;
}

function describeCheck({ row, runs }: Point, check: Check): string {
  const { name, figure, value, limit } = check;
  const subject = name === row ? "" : `${name} `;
  if (value === Infinity) return `no ${subject}operation completed`;

  const percent = Math.abs(100 * (value / limit - 1));
  const distance = `${percent.toFixed(percent < 1 ? 1 : 0)}% ${value > limit ? "over" : "under"}`;
  if (figure === "p99") {
    const upTo = runs.length > 1 ? "up to " : "";
    return `${subject}p99 ${upTo}${digits(value)} ms, ${distance} ${limit} ms`;
  }

  const downTo = runs.length > 1 ? "down to " : "";
  return `${downTo}${digits(value)} ${unitsOf(runs).rate}, ${distance} ${limit}`;
}
