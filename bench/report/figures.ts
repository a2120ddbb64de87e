// The tables and the verdict of the specialized commands, whose results have their own figures.
import { failedCount } from "../failures.ts";
import { spreadOf } from "../ratio.ts";
import type { BenchResult } from "../result.ts";
import { pairsOf, rowsOf, type Side, sidesOf } from "../sides.ts";
import { conclusionOf, type Measure, singleRunsDoubt } from "./conclusion.ts";
import { digits, type Table } from "./table.ts";

/** More cases than this become the lines of their table. */
const caseColumnsMax = 4;

const unique = (names: readonly string[]): readonly string[] => [...new Set(names)];

const namesOf = (runs: Side) => unique(runs.flatMap(({ figures = {} }) => Object.keys(figures)));

const spreadIn = (runs: Side, name: string) =>
  spreadOf(runs.flatMap(({ figures }) => figures?.[name] ?? []));

const numberText = (value: number): string =>
  Number.isInteger(value) ? `${value}` : `${value < 0 ? "-" : ""}${digits(Math.abs(value))}`;

/** The first figures of a run. Its table has all of them. */
export const figuresText = ({ figures = {} }: BenchResult): string =>
  Object.entries(figures)
    .slice(0, 3)
    .map(([name, value]) => name.replace(/(?:, (.+))?$/, `: ${numberText(value)} $1`).trim())
    .join("; ");

/** The rows that share a figure share a table. */
export function experimentTables(results: Side): readonly Table[] {
  const groups: BenchResult[][] = [];
  for (const runs of rowsOf(results)) {
    const group = groups.find((one) => namesOf(one).some((name) => spreadIn(runs, name)));
    if (group) group.push(...runs);
    else groups.push([...runs]);
  }
  return groups.map((runs) => tableOf(runs, sidesOf(results).length > 1));
}

function tableOf(runs: Side, hasSides: boolean): Table {
  const [cases, names] = [rowsOf(runs).flatMap(sidesOf), namesOf(runs)];
  const labelOf = ([run]: Side): string => `${hasSides ? `${run?.name}: ` : ""}${run?.row}`;
  const isTall = cases.length <= caseColumnsMax;
  const cell = (one: Side, name: string): string => {
    const spread = spreadIn(one, name);
    if (spread === undefined) return "-";
    const [median, min, max] = [spread.median, spread.min, spread.max].map(numberText);
    return isTall && min !== max ? `${median}\n(${min} to ${max})` : `${median}`;
  };
  const rounds = Math.max(...cases.map(({ length }) => length));
  return {
    title:
      rounds > 1 ? `Medians of ${rounds} runs${isTall ? ", with their ranges" : ""}` : "Results",
    head: ["", ...(isTall ? cases.map(labelOf) : names)],
    rows: isTall
      ? names.map((name) => [name, ...cases.map((one) => cell(one, name))])
      : cases.map((one) => [labelOf(one), ...names.map((name) => cell(one, name))]),
  };
}

export function experimentConclusions(results: Side): readonly string[] {
  return pairsOf(results.filter(({ figures }) => figures)).map(([first, second]) => {
    const runs = [...first, ...second];
    return conclusionOf({
      first: first[0]?.name ?? "",
      second: second[0]?.name ?? "",
      measures: costMeasures(first, second),
      failures: runs.filter(failedCount).map(({ name, row }) => ({ side: name, name: row })),
      doubts: [runs.every(({ round }) => round === 0) && singleRunsDoubt],
    });
  });
}

/** A row in which an operation failed has no ratio. */
function costMeasures(first: Side, second: Side): readonly Measure[] {
  const rows = rowsOf([...first, ...second]).filter((runs) => !runs.some(failedCount));
  return unique(first.flatMap(({ costs = [] }) => costs)).map((cost) => ({
    name: cost.replace(/, .+$/, ""),
    better: "lower",
    ratios: rows.flatMap((runs) => {
      const [own, other] = [first, second].map((side) =>
        spreadIn(
          runs.filter((run) => side.includes(run) && run.costs?.includes(cost)),
          cost,
        ),
      );
      if (!own || !other || Math.min(own.median, other.median) <= 0) return [];
      const isNoise = own.min <= other.max && other.min <= own.max;
      return { name: runs[0]?.row ?? "", ratio: own.median / other.median, isNoise };
    }),
  }));
}
