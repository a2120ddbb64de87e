// The reasons to distrust the figures of a run.

import { cpus } from "node:os";
import { setTimeout as delay } from "node:timers/promises";
import { describeFailures } from "./failures.ts";
import { cpuMsOf, sampleUsage } from "./measure/usage.ts";
import type { BenchOptions } from "./options.ts";
import { wrap } from "./report/table.ts";
import {
  type BenchResult,
  countsEvents,
  generatorBusyMax,
  operationsPerClientMin,
  rateShareMin,
} from "./result.ts";

const foreignShareMax = 0.1;
/** On a virtual disk, steal time rises with the servers' own fsyncs: up to 6% on two cores. */
const stealShareMax = 0.08;
const waitingShareMax = 0.2;
const startLateMsMax = 250;
const idleCheck = { ms: 250, attempts: 3 };

/** The warnings about CPU time that other processes or the hypervisor took from the run. */
export function describeDisturbances(result: Omit<BenchResult, "warnings">): readonly string[] {
  const { foreignCores = 0, stealCores = 0, machine } = result;
  const warnings: string[] = [];
  if (foreignCores > foreignShareMax * machine.cores) {
    warnings.push(`${foreignCores.toFixed(2)} cores were busy elsewhere`);
  }
  if (stealCores > stealShareMax * machine.cores) {
    warnings.push(`${stealCores.toFixed(2)} cores were taken by the host`);
  }
  return warnings;
}

export const wasDisturbed = (result: BenchResult): boolean =>
  describeDisturbances(result).length > 0;

/**
 * Warns before a long command whose runs would all be disturbed.
 * @returns whether it has warned.
 */
export async function warnIfBusy(): Promise<boolean> {
  const cores = cpus().length;
  let busyCores = cores;
  for (let i = 0; i < idleCheck.attempts; i++) {
    const before = sampleUsage([]);
    await delay(idleCheck.ms);
    const { machine, own, atMs } = sampleUsage([]);
    const foreignMs = machine.busyMs - before.machine.busyMs - cpuMsOf(own) + cpuMsOf(before.own);
    busyCores = Math.min(busyCores, foreignMs / (atMs - before.atMs));
    if (busyCores <= foreignShareMax * cores) return false;
  }

  const text = `Warning: this machine is too busy for a reliable result. Other processes use ${busyCores.toFixed(1)} of its ${cores} cores, so runs will take longer and may fail. Press Ctrl-C, and repeat the command when the machine is idle.`;
  console.error(wrap(text).join("\n"));
  return true;
}

/** Combines the warnings that differ only in their numbers, which become ranges. */
export function groupWarnings(
  warnings: readonly { readonly run: string; readonly text: string }[],
): readonly { readonly runs: readonly string[]; readonly text: string }[] {
  const number = /\d+(?:\.\d+)?/g;
  const maskNumbers = ({ text }: { readonly text: string }): string => text.replace(number, "0");

  return [...new Set(warnings.map(maskNumbers))].map((pattern) => {
    const group = warnings.filter((warning) => maskNumbers(warning) === pattern);
    const numbers = group.map(({ text }) => [...(text.match(number) ?? [])]);
    // Each replacement consumes the next number of every warning in the group.
    const text = pattern.replace(number, () => {
      const sorted = numbers.map((list) => list.shift()).sort((a, b) => Number(a) - Number(b));
      return [...new Set([sorted[0], sorted.at(-1)])].join(" to ");
    });
    return { runs: group.map(({ run }) => run), text };
  });
}

/** The reasons to distrust a run. */
export function findWarnings(
  result: Omit<BenchResult, "warnings">,
  requested: Pick<BenchOptions, "total" | "rate" | "isColdStart" | "startAt">,
): readonly string[] {
  const { elapsedSec, load, server, done } = result;
  const { rate, isColdStart, startAt = Infinity } = requested;
  const lateMs = Date.parse(result.startedAt ?? "") - startAt;
  const { lateP99Ms = 0, waiting = 0 } = load;
  // A new cluster is expected to share the processors with the generator.
  const isExisting = result.setup?.clusterId !== undefined;
  const serverMs = server === undefined ? Infinity : (server.cpuUs * done) / 1000;
  // An experiment has no flags for its generators, and its event determines the length of the run.
  const isAdjustable = result.section !== "experiment";

  const warnings = [...describeFailures(result)];
  if (lateMs > startLateMsMax) {
    warnings.push(`the run began ${(lateMs / 1000).toFixed(1)} s after --start-at`);
  }
  if (isAdjustable && elapsedSec < 1 && !isColdStart) {
    warnings.push(`the run took ${elapsedSec.toFixed(2)} s: increase --duration or --total`);
  }
  if (isAdjustable && rate === 0 && done < operationsPerClientMin * result.clients) {
    warnings.push(`fewer than ${operationsPerClientMin} operations per client`);
  }
  for (const warning of describeDisturbances(result)) warnings.push(warning);

  if (load.busy > generatorBusyMax) {
    const advice = isAdjustable ? "; increase --generators" : "";
    warnings.push(`a generator was ${percent(load.busy)} busy: it limited the result${advice}`);
  }
  if (load.reachedStreamLimit === true) {
    const advice = isAdjustable ? "; increase --conns" : "";
    warnings.push(`requests waited at the server's limit of streams per connection${advice}`);
  }
  if (isExisting && waiting > waitingShareMax) {
    warnings.push(
      `a generator waited for a processor ${percent(waiting)} of the time, which counts as latency; run it on an idle machine`,
    );
  }

  const { watchers = 1 }: Partial<BenchOptions> = result.options;
  const isWatch = countsEvents([result]);
  if (rate > 0 && result.perSec / (isWatch ? watchers : 1) < rateShareMin * rate) {
    const unit = isWatch ? "writes per second" : "per second";
    warnings.push(`the rate of ${rate} ${unit} was not reached with --clients ${result.clients}`);
  }
  if (lateP99Ms > 5 && lateP99Ms > result.latencyMs.p99 / 2) {
    warnings.push(`the generator sent 1% of the requests at least ${lateP99Ms.toFixed(0)} ms late`);
  }
  if (isAdjustable && serverMs < 200) {
    warnings.push(
      `only ${serverMs.toFixed(0)} ms of server CPU, which is measured in steps of 10 ms`,
    );
  }
  return warnings;
}

const percent = (share: number): string => `${(share * 100).toFixed(0)} %`;
