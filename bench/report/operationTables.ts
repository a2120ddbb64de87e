// The figures of each operation of a workload, and of its watchers.
import { computeSpread } from "../ratio.ts";
import { type BenchResult, type OperationResult, ratedSeconds } from "../result.ts";
import { groupByRow, groupBySide, type Side, unique } from "../sides.ts";
import { digits, integerText, type Table } from "./table.ts";

type OperationFigures = Readonly<
  Record<"done" | "perSec" | "p50" | "p90" | "p99" | "p999" | "max", number | undefined>
>;

/** More points than this continue in another table. */
const columnsMax = 4;

export const listOperations = (runs: Side): readonly string[] =>
  unique(runs.flatMap(({ operations = [] }) => operations.map(({ name }) => name)));

/** The medians of the runs in which the operation occurred. */
export function computeOperationMedians(runs: Side, name: string): OperationFigures {
  const median = (figure: (operation: OperationResult, run: BenchResult) => number) => {
    const values = runs.flatMap((run) => {
      const operation = run.operations?.find((one) => one.name === name);
      return operation ? figure(operation, run) : [];
    });
    return computeSpread(values)?.median;
  };

  return {
    done: median(({ done }) => done),
    perSec: median(({ done }, run) => done / ratedSeconds(run)),
    p50: median(({ latencyMs }) => latencyMs.p50),
    p90: median(({ latencyMs }) => latencyMs.p90),
    p99: median(({ latencyMs }) => latencyMs.p99),
    p999: median(({ latencyMs }) => latencyMs.p999),
    max: median(({ latencyMs }) => latencyMs.max),
  };
}

/** @param runs one run, or the rounds of one point. */
export function operationsTable(runs: Side): Table {
  const { name, row, round = 0 } = runs[0] ?? {};
  const scope = runs.length > 1 ? `medians of ${runs.length} runs` : `run ${round + 1}`;
  return {
    title: `${name}: ${row}, ${scope}`,
    head: ["operation", "count", "per second", "p50 ms", "p90 ms", "p99 ms", "p99.9 ms", "max ms"],
    rows: listOperations(runs).map((operation) => {
      const { done, perSec, p50, p90, p99, p999, max } = computeOperationMedians(runs, operation);
      return [operation, integerText(done), ...[perSec, p50, p90, p99, p999, max].map(digits)];
    }),
  };
}

/** A table for each point that has operations. */
export function pointOperationTables(results: Side): readonly Table[] {
  const points = groupByRow(results.filter(({ section }) => !section)).flatMap(groupBySide);
  return points.map(operationsTable).filter(({ rows }) => rows.length > 0);
}

/** Shows the points side by side. */
export function operationLatencyTables(
  points: readonly { readonly name: string; readonly runs: Side }[],
): readonly Table[] {
  const tables: Table[] = [];
  for (let start = 0; start < points.length; start += columnsMax) {
    const shown = points.slice(start, start + columnsMax);
    const rows = listOperations(shown.flatMap(({ runs }) => runs)).map((operation) => {
      const medians = shown.map(({ runs }) => computeOperationMedians(runs, operation));
      return [operation, ...medians.map(({ p50, p99 }) => `${digits(p50)} / ${digits(p99)}`)];
    });
    const head = ["", ...shown.map(({ name }) => name)];
    tables.push({ title: "Latency of each operation, p50 / p99 in ms", head, rows });
  }
  return tables;
}
