// The verdict on the runs or the capacity searches of two clusters.
import { failedCount } from "../failures.ts";
import { comparisons, sidesOf } from "../pairs.ts";
import { type BenchResult, capacityOf } from "../result.ts";
import { wasDisturbed } from "../warnings.ts";
import { type Comparison, conclusionOf, singleRunsDoubt } from "./conclusion.ts";
import { capacityLimit } from "./summaryTables.ts";

type Side = readonly BenchResult[];
type Outcome = Omit<Comparison, "first" | "second">;

const figures = [
  ["throughput", "higher", "perSec"],
  ["p99 latency", "lower", "p99"],
  ["CPU time", "lower", "cpu"],
  ["memory", "lower", "memory"],
  ["bytes written", "lower", "written"],
] as const;

/** Empty unless the results have two sides. */
export function conclusionOfRuns(results: readonly BenchResult[]): readonly string[] {
  // Rows with their own clusters can have other names for them, but keep the order of the sides.
  const pairs = [...new Set(results.map(({ row }) => row))]
    .map((name) => sidesOf(results.filter(({ row }) => row === name)))
    .filter((sides) => sides.length > 1);
  const [first = [], second = []] = [0, 1].map((at) => pairs.flatMap((sides) => sides[at] ?? []));
  if (first[0] === undefined || second[0] === undefined) return [];
  const { doubts, ...outcome } = (first[0].step ? compareCapacities : compareRuns)(first, second);
  const busy = results.filter(wasDisturbed).length;
  return [
    conclusionOf({
      ...outcome,
      first: first[0].name,
      second: second[0].name,
      doubts: [
        results.some(({ isPartial }) => isPartial) && "the command ended early",
        busy > 0 && `the machine was busy in ${busy} of ${results.length} runs`,
        ...doubts,
      ],
    }),
  ];
}

function compareRuns(first: Side, second: Side): Outcome {
  const all = [...first, ...second];
  const failed = all.filter((run) => failedCount(run) > 0);
  const rows = comparisons(first, second).filter(
    ({ row }) => !failed.some((run) => run.row === row),
  );
  // The tables show no speed for the cost rows, whose rate is fixed.
  const loads = rows.filter(({ row }) => all.some((run) => run.row === row && !run.section));
  const warned = all.filter((run) => run.warnings.length > 0 && !wasDisturbed(run)).length;
  return {
    measures: figures.map(([name, better, figure]) => ({
      name,
      better,
      ratios: (figure === "perSec" || figure === "p99" ? loads : rows).flatMap(
        ({ row, [figure]: ratio }) =>
          ratio ? { name: row, ratio: ratio.median, isNoise: ratio.isNoise } : [],
      ),
    })),
    failures: failed.map(({ name, row }) => ({ side: name, name: row })),
    doubts: [
      warned > 0 && `see the warnings of ${warned} of ${all.length} runs`,
      rows.some(({ differences }) => differences.length > 0) && "the settings differ",
      rows.length > 0 && rows.every(({ pairs }) => pairs === 1) && singleRunsDoubt,
      all.some(({ options }) => "quick" in options) &&
        "--quick omits the first requests after a start and the cost at low load",
    ],
  };
}

function compareCapacities(first: Side, second: Side): Outcome {
  const [own, other] = [capacityOf(first), capacityOf(second)];
  const ratio = { name: "", ratio: own / other, text: `${own} against ${other} per second` };
  return {
    measures: [{ name: "capacity", better: "higher", ratios: own + other > 0 ? [ratio] : [] }],
    failures: [],
    doubts: [first, second].map((steps) =>
      capacityOf(steps) === 0
        ? `${steps[0]?.name} met the target at no rate`
        : capacityLimit(steps).isLowerBound &&
          `the capacity of ${steps[0]?.name} is only a lower bound`,
    ),
  };
}
