// Decides the exit code: failed operations, and limits on latency, throughput and CPU.
import { verificationFailed } from "./load/requests.ts";
import type { ScenarioOptions, Thresholds } from "./options.ts";
import { comparisons, formatMedian } from "./pairs.ts";
import { decides } from "./ratio.ts";
import { digits } from "./report/table.ts";
import { type BenchResult, findCapacity, unitsOf } from "./result.ts";
import { findPeerPairs, groupByVariant } from "./sides.ts";
import { counted } from "./targets/setup.ts";

export type Limits = Thresholds & Pick<ScenarioOptions, "workload">;

/** Limits apply to a comparison's first cluster, in each variant. Errors count for all sides. */
export function violations(results: readonly BenchResult[], limits: Limits): readonly string[] {
  const { minRate = 0, lossMax = 0 } = limits;

  // A capacity search causes overload errors deliberately.
  const failed = results.filter(({ errors, step }) =>
    Object.keys(errors).some((reason) => !step || reason.startsWith(verificationFailed)),
  );
  const found = failed.map(
    ({ name, row, stopped }) => `${name}: ${row}: ${stopped ?? "operations failed"}`,
  );

  const loads = results.filter(({ section }) => section !== "cost");
  const checkRate = (what: string, rate: number, unit = "operations"): void => {
    if (rate < minRate) {
      found.push(`${what}: ${Math.round(rate)} ${unit} per second is below --min-rate ${minRate}`);
    }
  };

  for (const [own = []] of groupByVariant(loads)) {
    const side = own[0]?.varied ? `${own[0].name}: ` : "";
    if (own[0]?.step) {
      const capacity = findCapacity(own);
      if (capacity === 0) found.push(`${side}no rate met the latency target`);
      else checkRate(`${side}capacity`, capacity);
    } else {
      for (const result of own) {
        for (const violation of latencyViolations(result, limits)) found.push(side + violation);
        checkRate(side + result.row, result.perSec, unitsOf([result]).plural);
      }
    }
  }

  const losses = compareCpuTimes(results, limits);
  if (lossMax > 0 && losses.length === 0) {
    found.push("--loss-max has nothing to compare with: add --peer");
  }
  return [...found, ...losses.flatMap(({ fails, text }) => (fails ? text : []))];
}

/** A line for each row that meets --loss-max only by its estimate. */
export const inconclusivePasses = (
  results: readonly BenchResult[],
  limits: Limits,
): readonly string[] =>
  compareCpuTimes(results, limits).flatMap(({ fails, isOpen, text }) =>
    isOpen && !fails ? text : [],
  );

interface Loss {
  readonly fails: boolean;
  /** Whether the interval includes the limit. */
  readonly isOpen?: boolean;
  readonly text: string;
}

/** Compares the CPU time of each row with --loss-max. */
function compareCpuTimes(
  results: readonly BenchResult[],
  { lossMax = 0 }: Limits,
): readonly Loss[] {
  const limit = 1 + lossMax / 100;
  const percent = (ratio: number): string => (100 * (ratio - 1)).toFixed(1);
  const pairs = findPeerPairs(results.filter(({ section }) => lossMax > 0 && section !== "cost"));

  return pairs
    .flatMap((pair) => comparisons(...pair))
    .map(({ row, cpu, first, second, pairs }) => {
      if (!cpu) return { fails: true, text: `${row}: the CPU time of one side is unknown` };

      const { estimate, interval } = cpu;
      const isOpen = !decides(cpu, limit);
      const doubt = isOpen ? `inconclusive after ${counted(pairs, "round")}: ` : "";
      const range = interval ? ` (${interval.map(percent).join(" to ")} %)` : "";
      const change = `${percent(estimate).replace("-", "")} % ${estimate < 1 ? "less" : "more"}`;
      const figures = `${formatMedian(first, "cpu")} for ${first.name} against ${formatMedian(second, "cpu")}`;
      const text = `${row}: ${doubt}${change} CPU than ${second.name}${range}: ${figures}`;
      return { fails: estimate > limit, isOpen, text };
    });
}

export function latencyViolations(
  result: BenchResult,
  { p99, workload }: Limits,
): readonly string[] {
  const check = (name: string, ms: number | undefined, limitMs: number | undefined) => {
    if (limitMs === undefined) return [];
    if (ms === undefined) return [`${name}: no operation completed, so its p99 is unknown`];
    return ms > limitMs ? [`${name}: p99 of ${digits(ms)} ms exceeds ${limitMs} ms`] : [];
  };
  const p99Of = (name: string) =>
    result.operations?.find((one) => one.name === name)?.latencyMs.p99;

  return [
    ...check(result.row, result.done > 0 ? result.latencyMs.p99 : undefined, p99),
    ...(workload?.operations ?? []).flatMap(({ name, p99Ms }) => check(name, p99Of(name), p99Ms)),
  ];
}
