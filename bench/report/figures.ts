// The tables and the verdict of the specialized commands, whose results have their own figures.
import { failedCount } from "../failures.ts";
import { computeSpread, unpairedRatio } from "../ratio.ts";
import type { BenchResult } from "../result.ts";
import { findPairs, groupByRow, groupBySide, type Side, unique } from "../sides.ts";
import { wasDisturbed } from "../warnings.ts";
import { formatCase, formatConclusion, type Measure, singleRunsDoubt } from "./conclusion.ts";
import { digits, quantityText, type Table } from "./table.ts";

/** More cases than this become the lines of their table. */
const caseColumnsMax = 4;

const listFigureNames = (runs: Side) =>
  unique(runs.flatMap(({ figures = {} }) => Object.keys(figures)));

const valuesIn = (runs: Side, name: string) => runs.flatMap(({ figures }) => figures?.[name] ?? []);

function numberText(value: number): string {
  if (Number.isInteger(value)) return `${value}`;
  const sign = value < 0 ? "-" : "";
  return sign + digits(Math.abs(value));
}

/** Formats the first figures of a run, moving each unit from the name to after the value. */
export const figuresText = ({ figures = {} }: BenchResult): string =>
  Object.entries(figures)
    .slice(0, 3)
    .map(([name, value]) => name.replace(/(?:, (.+))?$/, `: ${numberText(value)} $1`).trim())
    .join("; ");

/** Rows share a table if one has all figures of the other. */
export function experimentTables(results: Side): readonly Table[] {
  const hasAll = (runs: Side, others: Side) =>
    listFigureNames(others).every((name) => valuesIn(runs, name).length > 0);

  const groups: BenchResult[][] = [];
  for (const runs of groupByRow(results.filter(({ figures }) => figures))) {
    const group = groups.find((one) => hasAll(one, runs) || hasAll(runs, one));
    if (group) {
      for (const run of runs) group.push(run);
    } else {
      groups.push([...runs]);
    }
  }

  // With a line for each case, the names of the clusters would not fit.
  return groups.flatMap((runs) =>
    groupByCase(runs).length <= caseColumnsMax
      ? buildTable(runs, true)
      : groupBySide(runs).map((side) => buildTable(side, false)),
  );
}

const groupByCase = (runs: Side): readonly Side[] => groupByRow(runs).flatMap(groupBySide);

function buildTable(runs: Side, isTall: boolean): Table {
  const cases = groupByCase(runs);
  const names = listFigureNames(runs);
  const sides = unique(runs.map(({ name }) => name));
  const formatLabel = ([run]: Side): string =>
    sides.length > 1 ? `${run?.name}: ${run?.row}` : `${run?.row}`;
  const cell = (one: Side, name: string): string => {
    const spread = computeSpread(valuesIn(one, name));
    if (spread === undefined) return "-";
    const [median, min, max] = [spread.median, spread.min, spread.max].map(numberText);
    return isTall && min !== max ? `${median}\n(${min} to ${max})` : `${median}`;
  };

  const rounds = cases.reduce((most, { length }) => Math.max(most, length), 0);
  const columns = isTall ? cases.map(formatLabel) : names;
  return {
    title: sides.join(" and ") + (rounds > 1 ? `, medians of ${rounds} runs` : ""),
    head: ["", ...columns],
    rows: isTall
      ? names.map((name) => [name, ...cases.map((one) => cell(one, name))])
      : cases.map((one) => [formatLabel(one), ...names.map((name) => cell(one, name))]),
  };
}

export function experimentConclusions(results: Side): readonly string[] {
  return findPairs(results.filter(({ figures }) => figures)).map(([first, second]) => {
    const runs = [...first, ...second];
    const doubts: string[] = [];
    if (runs.some(wasDisturbed)) doubts.push("the machine was busy");
    if (runs.every(({ round }) => round === 0)) doubts.push(singleRunsDoubt);

    return formatConclusion({
      first: first[0]?.name ?? "",
      second: second[0]?.name ?? "",
      measures: costMeasures(first, second),
      failures: runs.filter(failedCount).map(({ name, row }) => ({ side: name, name: row })),
      doubts,
    });
  });
}

/** A row in which an operation failed has no ratio. */
function costMeasures(first: Side, second: Side): readonly Measure[] {
  const rows = groupByRow([...first, ...second]).filter((runs) => !runs.some(failedCount));
  return unique(first.flatMap(({ costs = [] }) => costs)).map((cost) => ({
    name: cost.replace(/, .+$/, ""),
    better: "lower",
    ratios: rows.flatMap((runs) => {
      const selectRowRuns = (side: Side): Side => side.filter((run) => runs.includes(run));
      const own = valuesIn(selectRowRuns(first), cost);
      const other = valuesIn(selectRowRuns(second), cost);
      // A cost can be negative, as when memory shrinks, and then has no ratio.
      const ratio = [...own, ...other].every((n) => n > 0) && unpairedRatio(own, other);
      if (!ratio) return [];

      const unit = /, (.+)$/.exec(cost)?.[1] ?? "";
      const formatValues = (values: readonly number[]): string =>
        quantityText(computeSpread(values)?.median, unit);
      const text = formatCase(ratio.estimate, formatValues(own), formatValues(other));
      return { ...ratio, name: runs[0]?.row ?? "", ratio: ratio.estimate, text };
    }),
  }));
}
