// Decides the exit code: failed operations, and limits on latency, throughput and CPU.
import { verificationFailed } from "./load/requests.ts";
import type { ScenarioOptions, Thresholds } from "./options.ts";
import { comparisons, losses } from "./pairs.ts";
import { digits } from "./report/table.ts";
import { type BenchResult, capacityOf } from "./result.ts";
import { peerPairsOf, variantsOf } from "./sides.ts";

export type Limits = Thresholds & Pick<ScenarioOptions, "workload">;

/** Limits apply to the first cluster of a comparison, with each value of a list. Errors count for all. */
export function violations(results: readonly BenchResult[], limits: Limits): readonly string[] {
  const { minRate = 0, lossMax = 0 } = limits;
  // A capacity search causes overload errors deliberately.
  const failed = results.filter(({ errors, step }) =>
    Object.keys(errors).some((reason) => !step || reason.startsWith(verificationFailed)),
  );
  const found = failed.map(({ name, row }) => `${name}: ${row}: operations failed`);
  const loads = results.filter(({ section }) => section !== "cost");
  const checkRate = (what: string, rate: number): void => {
    if (rate < minRate)
      found.push(
        `${what}: ${Math.round(rate)} operations per second is below --min-rate ${minRate}`,
      );
  };
  for (const [own = []] of variantsOf(loads)) {
    const side = own[0]?.varied ? `${own[0].name}: ` : "";
    if (own[0]?.step) {
      const capacity = capacityOf(own);
      if (capacity === 0) found.push(`${side}no rate met the latency target`);
      else checkRate(`${side}capacity`, capacity);
    } else {
      for (const result of own) {
        for (const violation of latencyViolations(result, limits)) found.push(side + violation);
        checkRate(side + result.row, result.perSec);
      }
    }
  }
  const rows = peerPairsOf(loads).flatMap((pair) => comparisons(...pair));
  return lossMax > 0 ? [...found, ...losses(rows, lossMax)] : found;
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
    ...check(result.row, result.latencyMs.p99, p99),
    ...(workload?.operations ?? []).flatMap(({ name, p99Ms }) => check(name, p99Of(name), p99Ms)),
  ];
}
