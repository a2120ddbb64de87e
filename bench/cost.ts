// The cost rows: CPU, memory and disk writes of separate processes with TLS and authentication, at
// low load.
import { setTimeout as delay } from "node:timers/promises";
import { readUsage, usageBetween } from "./measure/usage.ts";
import type { BenchOptions } from "./options.ts";
import { showProgress } from "./report/progress.ts";
import { type OnResult, usageResult } from "./result.ts";
import { Session } from "./session.ts";
import { loadWorkload } from "./workloads/file.ts";

const rates = [100, 1_000];
/** This load is half puts and half gets. Writing more keys would warm up the servers. */
const lowRate = {
  rate: 100,
  reads: 1,
  valSize: 2_048,
  keySpace: 20,
  warmup: 0,
  warmupTime: undefined,
};
/** Requests at full speed, after which V8 has optimised most of their path. */
const warmUpTotal = 20_000;

/** The time that `measureCost` spends in runs of a fixed length. */
export const timedCostMs = (duration: number, clusters: number): number =>
  duration * (4 + clusters * (2.2 + 2 * rates.length));

export async function measureCost(
  base: BenchOptions & { duration: number },
  onResult: OnResult,
): Promise<void> {
  const { duration, label = base.transport === "ws" ? "quorlet ws" : "quorlet" } = base;
  const settings = { transport: "ws", tls: true, auth: true, client: "node", rounds: 1 } as const;
  const options = { ...base, ...settings, label };
  const report: OnResult = (result) => onResult({ ...result, section: "cost" });

  await using session = new Session(options);
  const targets = await session.targets();
  for (const { name, setup, startup } of targets) {
    if (startup) {
      report(
        usageResult({ name, setup, row: "startup", verb: "start", options: settings }, startup),
      );
    }
  }

  // Idle servers do not compete for the CPU, so they are measured together.
  const idleMs = 2 * duration;
  const progress = showProgress("measuring idle servers");
  const idle = await Promise.all(
    targets.map(async ({ name, setup, pids }) => {
      await delay(idleMs);
      const before = readUsage(pids);
      await delay(idleMs);
      const usage = { ...usageBetween(before, readUsage(pids)), ms: idleMs };
      return usageResult({ name, setup, row: "idle", verb: "idle", options: settings }, usage);
    }),
  );
  progress[Symbol.dispose]();
  for (const result of idle) report(result);

  const light = { ...options, ...lowRate };
  const formatRowName = (when: string): string => `put and get at ${lowRate.rate}/s, ${when}`;
  // A disturbed run is not repeated, because the servers would no longer be cold.
  for (const target of targets) {
    const result = await session.run({ verb: "mixed", options: light, target, round: 0 });
    report({ ...result, row: formatRowName("first") });
  }

  const workload = loadWorkload("kubernetes");
  for (const rate of rates) {
    await session.alternate("run", { ...options, workload, rate, warmupTime: duration }, (result) =>
      report({ ...result, row: `kubernetes at ${rate}/s` }),
    );
  }

  const burst = { ...light, rate: 0, total: warmUpTotal, duration: undefined };
  for (const target of targets) {
    await session.run({ verb: "mixed", options: burst, target, round: 0 });
  }
  await session.alternate("mixed", { ...light, warmupTime: duration / 5 }, (result) =>
    report({ ...result, row: formatRowName("warm") }),
  );
}
