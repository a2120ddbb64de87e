// The reasons to distrust the figures of a run.
import { failuresOf } from "./failures.ts";
import type { BenchOptions } from "./options.ts";
import { type BenchResult, generatorBusyMax, operationsPerClientMin } from "./result.ts";

const foreignShareMax = 0.1;
/** On a virtual disk, steal time rises with the servers' own fsyncs: up to 6% on two cores. */
const stealShareMax = 0.08;
const rateShareMin = 0.95;
const startLateMsMax = 250;

/** The warnings about CPU time that other work on the machine, or the hypervisor, took from the run. */
export function disturbancesOf(result: Omit<BenchResult, "warnings">): readonly string[] {
  const { foreignCores = 0, stealCores = 0, machine } = result;
  const warnings: string[] = [];
  if (foreignCores > foreignShareMax * machine.cores)
    warnings.push(`${foreignCores.toFixed(2)} cores were busy elsewhere`);
  if (stealCores > stealShareMax * machine.cores)
    warnings.push(`${stealCores.toFixed(2)} cores were taken by the host`);
  return warnings;
}

export const wasDisturbed = (result: BenchResult): boolean => disturbancesOf(result).length > 0;

/** The reasons to distrust a run. */
export function warningsOf(
  result: Omit<BenchResult, "warnings">,
  requested: Pick<BenchOptions, "total" | "rate" | "isColdStart" | "startAt">,
): readonly string[] {
  const { elapsedSec, load, server, done } = result;
  const { rate, isColdStart, startAt = Infinity } = requested;
  const lateMs = Date.parse(result.startedAt ?? "") - startAt;
  const { lateP99Ms = 0 } = load;
  const serverMs = server === undefined ? Infinity : (server.cpuUs * done) / 1000;
  const rows: readonly (readonly [boolean, string])[] = [
    [lateMs > startLateMsMax, `the run began ${(lateMs / 1000).toFixed(1)} s after --start-at`],
    [
      elapsedSec < 1 && !isColdStart,
      `the run took ${elapsedSec.toFixed(2)} s: increase --duration or --total`,
    ],
    [
      rate === 0 && done < operationsPerClientMin * result.clients,
      `fewer than ${operationsPerClientMin} operations per client`,
    ],
    ...disturbancesOf(result).map((text) => [true, text] as const),
    [
      load.busy > generatorBusyMax,
      `a generator was ${percent(load.busy)} busy: it limited the result; increase --generators`,
    ],
    [
      rate > 0 && result.perSec < rateShareMin * rate,
      `the rate of ${rate} per second was not reached with --clients ${result.clients}`,
    ],
    [
      lateP99Ms > 5 && lateP99Ms > result.latencyMs.p99 / 2,
      `the generator sent 1% of the requests at least ${lateP99Ms.toFixed(0)} ms late`,
    ],
    [
      serverMs < 200,
      `only ${serverMs.toFixed(0)} ms of server CPU, which is measured in steps of 10 ms`,
    ],
  ];
  return [...failuresOf(result), ...rows.filter(([applies]) => applies).map(([, text]) => text)];
}

const percent = (share: number): string => `${(share * 100).toFixed(0)} %`;
