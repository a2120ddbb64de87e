// bench capacity: searches for the highest open-loop rate that meets a latency target.

import { sizeClients } from "./clients.ts";
import { interruptedReason } from "./failures.ts";
import { interrupted } from "./interrupt.ts";
import type { BenchOptions } from "./options.ts";
import { estimateFootprints } from "./plannedWrites.ts";
import {
  achievedShareMin,
  type BenchResult,
  type CapacityStep,
  capacityResolution,
  generatorBusyMax,
  type OnResult,
} from "./result.ts";
import { Session } from "./session.ts";
import { checkLatencies } from "./thresholds.ts";

export interface CapacityOptions extends BenchOptions {
  readonly p99: number;
  readonly steps: number;
}

const rateMin = 10;

export async function runCapacity(options: CapacityOptions, onResult: OnResult): Promise<void> {
  const { p99, steps, warmupTime, duration, workload } = options;
  await using session = new Session(options);
  for (const target of await session.targets()) {
    const run = (changes: Partial<BenchOptions>) =>
      session.run({
        verb: "run",
        target,
        round: 0,
        options: { ...options, warmupTime: 0, ...changes },
      });

    // A closed loop warms up the servers and gives a first estimate.
    const estimate = await run({ duration: warmupTime || duration });
    interrupted.throwIfAborted();
    const [error] = Object.keys(estimate.errors);
    if (error !== undefined) throw new Error(`${target.name}: error while warming up: ${error}`);

    const permanent = target.permanentRate?.(estimateFootprints("run", options, target.scope));
    await searchRate(estimate.perSec / 4, steps, async (rate) => {
      const clients = sizeClients(rate, p99, options.clients);
      const result = await run({ rate, clients });
      const outcome = classifyStep(result, rate, options);
      const step = { rate, targetMs: p99, outcome, ...(permanent && { permanent }) };
      onResult({ ...result, row: workload?.name ?? "", section: "capacity", step });
      return step.outcome === "met";
    });
  }
}

/**
 * Doubles the rate until it fails, then bisects. The failure that ends the doubling must occur
 * twice, because one pause at a low rate would otherwise limit the whole search.
 */
export async function searchRate(
  first: number,
  steps: number,
  passes: (rate: number) => Promise<boolean>,
): Promise<void> {
  let passed = 0;
  let failed = Infinity;
  let next = first;
  for (let step = 0; step < steps && failed > passed * capacityResolution; step++) {
    const rate = Math.max(rateMin, Math.round(Number(next.toPrecision(3))));
    if (rate === passed || rate === failed) return;

    let hasPassed = await passes(rate);
    if (!hasPassed && failed === Infinity) hasPassed = await passes(rate);

    if (hasPassed) passed = rate;
    else failed = rate;
    next = failed === Infinity ? 2 * passed : (passed + failed) / 2;
  }
}

export function classifyStep(
  result: BenchResult,
  rate: number,
  limits: Pick<CapacityOptions, "p99" | "workload">,
): CapacityStep["outcome"] {
  const { load, errors, perSec, latencyMs } = result;
  if (result.stopped !== undefined) {
    return result.stopped === interruptedReason ? "interrupted" : "errors";
  }

  const hasErrors = Object.keys(errors).length > 0;
  // A rare operation may not occur at a low rate, which is no reason to lower the rate further.
  const workload = limits.workload && {
    ...limits.workload,
    operations: limits.workload.operations.filter(({ name }) =>
      result.operations?.some((one) => one.name === name),
    ),
  };
  const checks = checkLatencies(result, { ...limits, ...(workload && { workload }) });
  const isSlow = checks.some(({ missedRuns }) => missedRuns > 0);
  if (hasErrors && (!isSlow || result.done === 0)) return "errors";

  // A backlog stays within a generous latency target until a short run ends.
  const keptUp = perSec >= achievedShareMin * rate;
  if (!isSlow && keptUp) return "met";

  if (load.reachedStreamLimit) return "stream limit";
  if (load.busy > generatorBusyMax || (load.lateP99Ms ?? 0) > latencyMs.p99 / 2) {
    return "generator limit";
  }
  return "too slow";
}
