// The few figures with which an HTML report opens.
import { maxOf, minOf } from "../../src/base/collections/extremes.ts";
import { failedCount } from "../failures.ts";
import { comparisons, mediansOf, type RowComparison } from "../pairs.ts";
import { type BenchResult, capacityOf } from "../result.ts";
import { onlyPairOf, sidesOf } from "../sides.ts";
import { type Limits, violations } from "../thresholds.ts";
import { wasDisturbed } from "../warnings.ts";
import { needsOverview } from "./overview.ts";
import { capacityLimit, caveatOf } from "./summaryTables.ts";
import { digits } from "./table.ts";

export interface Answer {
  readonly label: string;
  readonly value: string;
  readonly detail: string;
}

const answersMax = 8;

const grouped = (value = 0): string => Math.round(value).toLocaleString("en-US");

export function answersOf(results: readonly BenchResult[]): readonly Answer[] {
  const steps = results.filter(({ section }) => section === "capacity");
  if (steps.length > 0) return capacityAnswers(sidesOf(steps));
  const loads = results.filter(({ section }) => section !== "cost");
  // A chart shows these.
  if (needsOverview(loads)) return [];
  const pair = onlyPairOf(loads);
  const speed = pair ? comparisonAnswers(comparisons(...pair)) : runAnswers(loads);
  return [...speed, ...memoryAnswers(results.filter(({ section }) => section === "cost"))];
}

/** Whether the results meet their thresholds. The target of a capacity search is not one. */
export function thresholdAnswers(
  results: readonly BenchResult[],
  limits: Limits,
): readonly Answer[] {
  const { p99, minRate, lossMax, workload } = limits;
  const given = [
    p99 && !results[0]?.step && `p99 ≤ ${p99} ms`,
    minRate && `at least ${grouped(minRate)}/s`,
    lossMax && `at most ${lossMax}% more CPU`,
    ...(workload?.operations ?? []).map(({ name, p99Ms }) => p99Ms && `${name} p99 ≤ ${p99Ms} ms`),
  ].filter(Boolean);
  if (given.length === 0 || results.some(({ isPartial }) => isPartial)) return [];
  const missed = violations(results, limits);
  const [value, lines] = missed.length > 0 ? ["missed", missed] : ["met", given];
  return [{ label: "Thresholds", value, detail: [...new Set(lines)].join("\n") }];
}

function memoryAnswers(cost: readonly BenchResult[]): readonly Answer[] {
  const [first, second] = onlyPairOf(cost) ?? [[], []];
  const ratios = comparisons(first, second).flatMap(({ memory }) => memory?.median ?? []);
  if (ratios.length === 0) return [];
  const value = `${digits(minOf(ratios))}× to ${digits(maxOf(ratios))}×`;
  const detail = `${first[0]?.name} relative to ${second[0]?.name}, in ${ratios.length} states`;
  return [{ label: "Memory (lower is better)", value, detail }];
}

function capacityAnswers(sides: readonly (readonly BenchResult[])[]): readonly Answer[] {
  const answers = sides.map((steps) => {
    const [capacity, { isLowerBound }] = [capacityOf(steps), capacityLimit(steps)];
    const caveat = steps.some(wasDisturbed) ? "\nthe machine was busy: see warnings" : "";
    return {
      label: `Capacity of ${steps[0]?.name}`,
      value: capacity === 0 ? "none" : `${isLowerBound ? "at least " : ""}${grouped(capacity)}/s`,
      detail: `${steps[0]?.row} with p99 ≤ ${steps[0]?.step?.targetMs} ms${caveat}`,
    };
  });
  const [first = 0, second = 0] = sides.map(capacityOf);
  if (first === 0 || second === 0 || sides.length > 2) return answers;
  const isExact = sides.every((steps) => !capacityLimit(steps).isLowerBound);
  const detail = isExact ? "each capacity is exact within 5%" : "a capacity is only a lower bound";
  const label = sides.map((steps) => steps[0]?.name).join(" divided by ");
  return [...answers, { label, value: `${digits(first / second)}×`, detail }];
}

function comparisonAnswers(rows: readonly RowComparison[]): readonly Answer[] {
  const figures = [
    ["Throughput", "higher", "perSec", "perSec", (n?: number) => `${grouped(n)}/s`],
    ["p99 latency", "lower", "p99", "p99", (n?: number) => `${digits(n)} ms`],
    ["CPU per operation", "lower", "cpu", "cpuUs", (n?: number) => `${digits(n)} µs`],
  ] as const;
  return figures.flatMap(([name, better, ratio, figure, text]) => {
    const ratios = rows.flatMap((row) => row[ratio]?.median ?? []);
    const [row] = rows;
    if (ratios.length === 0 || row === undefined) return [];
    const label = `${name} (${better} is better)`;
    const [low, high] = [minOf(ratios), maxOf(ratios)].map((value) => `${digits(value)}×`);
    const { first, second } = row;
    if (rows.length > 1) {
      const scope = `${first.name} relative to ${second.name}, in ${ratios.length} loads`;
      const caveats = rows.map((one) => caveatOf(one, ratio)).filter(Boolean);
      const counts = [...new Set(caveats)].map(
        (caveat) =>
          `${caveat}: ${caveats.filter((one) => one === caveat).length} of ${rows.length}`,
      );
      const detail = [scope, ...counts].join("\n");
      return [{ label, value: `${low} to ${high}`, detail }];
    }
    const sides = [first, second].map((side) => `${side.name}: ${text(side[figure])}`);
    const caveat = caveatOf(row, ratio);
    return [{ label, value: `${low}`, detail: [...sides, ...(caveat ? [caveat] : [])].join("\n") }];
  });
}

function runAnswers(runs: readonly BenchResult[]): readonly Answer[] {
  const rows = [...new Set(runs.map(({ row }) => row))];
  if (rows.length !== 1)
    return rows.slice(0, answersMax).map((label) => {
      const { name, perSec, p99 } = mediansOf(runs.filter(({ row }) => row === label));
      return {
        label: sidesOf(runs).length > 1 ? `${name}: ${label}` : label,
        value: `${grouped(perSec)}/s`,
        detail: `p99 ${digits(p99)} ms`,
      };
    });
  const { perSec, p50, p99 } = mediansOf(runs);
  const sum = (of: (run: BenchResult) => number) => runs.reduce((n, run) => n + of(run), 0);
  const failed = sum(failedCount);
  const detail =
    runs.length > 1 ? `median of ${runs.length} runs` : `over ${digits(runs[0]?.elapsedSec)} s`;
  return [
    { label: "Throughput", value: `${grouped(perSec)}/s`, detail },
    {
      label: `p99 latency${runs[0]?.verb === "apply" ? " per entry" : ""}`,
      value: `${digits(p99)} ms`,
      detail: `p50 ${digits(p50)} ms`,
    },
    {
      label: "Failed operations",
      value: grouped(failed),
      detail: `of ${grouped(failed + sum(({ done }) => done))}`,
    },
  ];
}
