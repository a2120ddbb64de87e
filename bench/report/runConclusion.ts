// The verdicts on the runs or the capacity searches of clusters, one for each compared pair.
import { failedCount } from "../failures.ts";
import { comparisons, formatMedian, type RatioName, type RowComparison } from "../pairs.ts";
import {
  type BenchResult,
  findCapacity,
  hasFinalWait,
  offeredRate,
  reachedFixedRate,
} from "../result.ts";
import { mixesRateDefinitions } from "../settings.ts";
import { findPairs, type Side } from "../sides.ts";
import { wasDisturbed } from "../warnings.ts";
import {
  type CaseRatio,
  type Comparison,
  formatCase,
  formatConclusion,
  type Measure,
  singleRunsDoubt,
} from "./conclusion.ts";
import { capacityLimit, caveatOf, differencesOfPair } from "./summaryTables.ts";

type Outcome = Omit<Comparison, "first" | "second">;

const figures = [
  ["throughput", "higher", "perSec"],
  ["p50 latency", "lower", "p50"],
  ["p99 latency", "lower", "p99"],
  ["CPU time", "lower", "cpu"],
  ["memory", "lower", "memory"],
  ["bytes written", "lower", "written"],
] as const;

/** Layers do not compete, so they have no verdict. */
export function concludeFromRuns(results: Side): readonly string[] {
  // Rows with their own clusters can have other names for them, but keep the order of the sides.
  const kindOf = ({ section, verb }: BenchResult): string | undefined =>
    section ?? (verb === "start" ? verb : undefined);
  const pairsIn = (kind?: string) => findPairs(results.filter((result) => kindOf(result) === kind));
  const groups = [undefined, "cost", "start"].map(pairsIn).filter(({ length }) => length > 0);

  const hasOnePairEach = groups.length > 0 && groups.every(({ length }) => length === 1);
  const mergeSide = (at: 0 | 1): Side => groups.flatMap(([pair]) => pair?.[at] ?? []);
  const merged = hasOnePairEach ? [[mergeSide(0), mergeSide(1)]] : groups.flat();
  return [...merged, ...pairsIn("capacity")].map(([first = [], second = []]) =>
    concludeFromPair(first, second),
  );
}

export function concludeFromPair(first: Side, second: Side): string {
  const all = [...first, ...second];
  const { doubts, ...outcome } = first[0]?.step
    ? compareCapacities(first, second)
    : compareRuns(first, second);

  const busyCount = all.filter(wasDisturbed).length;
  const differences = differencesOfPair([first, second]);
  const generalDoubts: string[] = [];
  if (all.some(({ isPartial }) => isPartial)) generalDoubts.push("the command ended early");
  if (busyCount > 0) {
    generalDoubts.push(`the machine was busy in ${busyCount} of ${all.length} runs`);
  }
  if (differences.some(({ name }) => name !== "harness")) generalDoubts.push("the settings differ");
  if (differences.some(({ name }) => name === "harness")) {
    generalDoubts.push("the harnesses differ");
  }
  if (mixesRateDefinitions(all)) generalDoubts.push("the definitions of the rate differ");

  return formatConclusion({
    ...outcome,
    first: first[0]?.name ?? "",
    second: second[0]?.name ?? "",
    doubts: [...generalDoubts, ...doubts],
  });
}

function compareRuns(first: Side, second: Side): Outcome {
  const all = [...first, ...second];
  const failed = all.filter((run) => failedCount(run) > 0);
  const rows = comparisons(first, second).filter(
    ({ row }) => !failed.some((run) => run.row === row),
  );

  const measures = figures.map(([name, better, figure]): Measure => {
    const ratios = rows.flatMap((row) => {
      const runs = all.filter((run) => run.row === row.row);
      return isRelevant(figure, runs) ? buildCase(row, figure, runs) : [];
    });
    const omitsCases = ratios.length < rows.length;
    return { name, better, ratios, omitsCases, isSpeed: ["perSec", "p50", "p99"].includes(figure) };
  });

  const warned = all.filter((run) => run.warnings.length > 0 && !wasDisturbed(run)).length;
  const doubts: string[] = [];
  if (warned > 0) doubts.push(`see the warnings of ${warned} of ${all.length} runs`);
  if (rows.length > 0 && rows.every(({ pairs }) => pairs === 1)) doubts.push(singleRunsDoubt);
  if (all.some(({ options }) => "quick" in options)) {
    doubts.push("--quick omits the first requests after a start and the cost at low load");
  }

  return {
    measures,
    failures: failed.map(({ name, row }) => ({ side: name, name: row })),
    doubts,
  };
}

/** Two servers that keep up with a fixed rate can differ only in latency. */
export function isRelevant(figure: RatioName, runs: Side): boolean {
  // The tables show no speed for the cost rows.
  const isLoad = runs.some(({ section }) => section === undefined);
  switch (figure) {
    case "perSec":
      return isLoad && !runs.every(reachedFixedRate);
    case "p50":
      return isLoad && runs.every((run) => offeredRate(run) > 0);
    case "p99":
      return isLoad;
    default:
      return true;
  }
}

function buildCase(row: RowComparison, figure: RatioName, runs: Side): readonly CaseRatio[] {
  const ratio = row[figure];
  if (ratio === undefined) return [];

  const { estimate, interval, isNoise } = ratio;
  // The interval includes the effect of a disturbance, and the verdict mentions the warnings.
  const caveat = caveatOf({ ...row, hasWarnings: row.hasWarnings && !interval }, figure);
  const isRedefined = figure === "perSec" && mixesRateDefinitions(runs) && runs.some(hasFinalWait);
  const isInconclusive = caveat !== "" || isRedefined;
  const text = formatCase(
    estimate,
    formatMedian(row.first, figure),
    formatMedian(row.second, figure),
  );
  return [{ name: row.row, ratio: estimate, interval, isNoise, isInconclusive, text }];
}

function compareCapacities(first: Side, second: Side): Outcome {
  const own = findCapacity(first);
  const other = findCapacity(second);
  const ratio = {
    name: "",
    ratio: own / other,
    text: `${own} against ${other} per second`,
    isInconclusive:
      capacityLimit(own < other ? first : second).isLowerBound ||
      [...first, ...second].some(wasDisturbed) ||
      differencesOfPair([first, second]).length > 0,
  };

  return {
    measures: [{ name: "capacity", better: "higher", ratios: own + other > 0 ? [ratio] : [] }],
    failures: [],
    doubts: [first, second].map((steps) => {
      const name = steps[0]?.name;
      if (findCapacity(steps) === 0) return `${name} met the target at no rate`;
      return capacityLimit(steps).isLowerBound && `the capacity of ${name} is only a lower bound`;
    }),
  };
}
