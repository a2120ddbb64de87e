// Decides the exit code: failed operations, the target for latency and rate, and --loss-max.
import { maxOf, minOf } from "../src/base/collections/extremes.ts";
import { verificationFailed } from "./load/requests.ts";
import { checkLosses } from "./losses.ts";
import type { ScenarioOptions, Thresholds } from "./options.ts";
import { digits } from "./report/table.ts";
import {
  type BenchResult,
  findCapacity,
  listWatchRows,
  offeredRate,
  rateShareMin,
  unitsOf,
} from "./result.ts";
import { groupBy, groupByRow, groupByVariant, type Side } from "./sides.ts";

export type Limits = Thresholds & Pick<ScenarioOptions, "workload">;

/** One figure of a point, and the limit that applies to it. */
export interface Check {
  /** An operation, the watchers of a key set, or the row for all operations together. */
  readonly name: string;
  readonly figure: "p99" | "minRate" | "fixedRate";
  /** The value in the worst run. A p99 is infinite if no operation completed. */
  readonly value: number;
  readonly limit: number;
  readonly missedRuns: number;
}

/** A rarer operation cannot by itself raise the p99 of all operations. */
const decisiveShareMin = 0.01;

const hasLatencyLimit = ({ p99, workload }: Limits): boolean =>
  p99 !== undefined || workload?.operations.some(({ p99Ms }) => p99Ms) === true;

export const hasTarget = (limits: Limits): boolean =>
  hasLatencyLimit(limits) || limits.minRate !== undefined;

/** Limits apply to a comparison's first cluster, in each variant. Errors count for all sides. */
export const violations = (results: Side, limits: Limits): readonly string[] => [
  ...failureViolations(results),
  ...targetViolations(results, limits),
  ...otherViolations(results, limits),
];

function failureViolations(results: Side): readonly string[] {
  // A capacity search causes overload errors deliberately.
  const failed = results.filter(({ errors, step }) =>
    Object.keys(errors).some((reason) => !step || reason.startsWith(verificationFailed)),
  );
  return failed.map(
    ({ name, row, stopped }) => `${name}: ${row}: ${stopped ?? "operations failed"}`,
  );
}

const listOwnSides = (results: Side): readonly Side[] =>
  groupByVariant(results.filter(({ section }) => section !== "cost")).map(([own = []]) => own);

const formatSide = ([run]: Side): string => (run?.varied ? `${run.name}: ` : "");

/** A line for each point that misses the target. */
export function targetViolations(results: Side, limits: Limits): readonly string[] {
  const points = listOwnSides(results.filter(({ step }) => !step)).flatMap(groupByRow);
  return points.flatMap((runs) => {
    const misses = checkTarget(runs, limits).filter(({ missedRuns }) => missedRuns > 0);
    if (misses.length === 0) return [];
    return formatSide(runs) + misses.map((miss) => describeMiss(miss, runs)).join("; ");
  });
}

function otherViolations(results: Side, limits: Limits): readonly string[] {
  const { minRate = 0, lossMax } = limits;
  const found: string[] = [];

  for (const steps of listOwnSides(results.filter(({ step }) => step))) {
    const side = formatSide(steps);
    const capacity = findCapacity(steps);
    if (capacity === 0) {
      found.push(`${side}no rate met the latency target`);
    } else if (capacity < minRate) {
      found.push(
        `${side}capacity: ${capacity} operations per second is below --min-rate ${minRate}`,
      );
    }
  }

  const losses = checkLosses(results, lossMax);
  if (lossMax !== undefined && losses.length === 0) {
    found.push("--loss-max has nothing to compare with: add --peer");
  }
  return [...found, ...losses.flatMap(({ fails, text }) => (fails ? text : []))];
}

/** A line for each figure that passes --loss-max although its loss may be greater. */
export const inconclusivePasses = (results: Side, { lossMax }: Limits): readonly string[] =>
  checkLosses(results, lossMax).flatMap(({ fails, isOpen, text }) =>
    isOpen && !fails ? text : [],
  );

function describeMiss({ name, figure, value, limit, missedRuns }: Check, runs: Side): string {
  if (value === Infinity) return `${name}: no operation completed, so its p99 is unknown`;

  const scope = runs.length > 1 ? ` in ${missedRuns} of ${runs.length} runs` : "";
  if (figure === "p99") {
    const upTo = missedRuns > 1 ? "up to " : "";
    return `${name}: p99 of ${upTo}${digits(value)} ms exceeds ${limit} ms${scope}`;
  }

  const bound = figure === "minRate" ? `--min-rate ${limit}` : `the offered ${limit}`;
  return `${name}: ${Math.round(value)} ${unitsOf(runs).plural} per second is below ${bound}${scope}`;
}

/** Applies each limit to the runs of one point. The point must meet it in every run. */
export function checkTarget(runs: Side, limits: Limits): readonly Check[] {
  const checks = runs.flatMap((run) => [
    ...checkLatencies(run, limits),
    ...checkRates(run, limits),
  ]);

  return groupBy(checks, ({ name, figure, limit }) => `${name} ${figure} ${limit}`).flatMap(
    (rounds) => {
      const [first] = rounds;
      if (first === undefined) return [];

      const values = rounds.map(({ value }) => value);
      const value = first.figure === "p99" ? maxOf(values) : minOf(values);
      return { ...first, value, missedRuns: rounds.filter((one) => one.missedRuns > 0).length };
    },
  );
}

export function checkLatencies(run: BenchResult, { p99, workload }: Limits): readonly Check[] {
  const { row, done, latencyMs, operations = [] } = run;
  const checks: Check[] = [];
  const add = (name: string, value: number, limit: number): void => {
    if (checks.some((one) => one.name === name && one.limit === limit)) return;
    checks.push({ name, figure: "p99", value, limit, missedRuns: Number(value > limit) });
  };

  if (p99 !== undefined) {
    const watchRows = listWatchRows(run);
    add(row, done > 0 ? latencyMs.p99 : Infinity, p99);
    for (const { name, latencyMs } of watchRows) add(name, latencyMs.p99, p99);

    // If all operations together miss the limit, name those that are the cause.
    for (const operation of latencyMs.p99 > p99 ? operations : []) {
      const isCause = operation.done >= decisiveShareMin * done && !watchRows.includes(operation);
      if (isCause) add(operation.name, operation.latencyMs.p99, p99);
    }
  }

  for (const { name, p99Ms } of workload?.operations ?? []) {
    const operation = operations.find((one) => one.name === name);
    if (p99Ms !== undefined) add(name, operation?.latencyMs.p99 ?? Infinity, p99Ms);
  }
  return checks;
}

function checkRates(run: BenchResult, limits: Limits): readonly Check[] {
  const { row: name, perSec: value } = run;
  const checks: Check[] = [];

  if (limits.minRate !== undefined) {
    const limit = limits.minRate;
    checks.push({ name, figure: "minRate", value, limit, missedRuns: Number(value < limit) });
  }

  // A backlog can stay within a generous limit on latency until the run ends.
  const limit = offeredRate(run);
  if (limit > 0 && hasLatencyLimit(limits)) {
    const missedRuns = Number(value < rateShareMin * limit);
    checks.push({ name, figure: "fixedRate", value, limit, missedRuns });
  }
  return checks;
}
