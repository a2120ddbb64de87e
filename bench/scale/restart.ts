// scale-restart: time, CPU and memory until restarted members serve a linearizable read.

import { setTimeout as delay } from "node:timers/promises";
import { Option } from "commander";
import { type AddExperiment, buildUsageResult, type Experiment } from "../experiment/experiment.ts";
import { type Program, resolvePrograms } from "../harness/programs.ts";
import { readUsage } from "../measure/usage.ts";
import { type BenchOptions, count, etcdFlag, peerFirstFlag, size } from "../options.ts";
import { type BenchResult, usageResult } from "../result.ts";
import { type StartedTarget, startTarget } from "../targets/started.ts";
import { alternating } from "../turns.ts";
import { fill, type StoreOptions, untilServing } from "./largeStore.ts";
import { measureMaintenance } from "./maintenance.ts";

const settleMs = 3_000;

interface Options extends StoreOptions, BenchOptions {
  readonly threads: boolean;
  readonly orderly: boolean;
  readonly settle: number;
  readonly maintenance: boolean;
}

export function addRestart(add: AddExperiment): void {
  add<Options>({
    name: "scale-restart",
    description: "measure restart time, or all maintenance, with many keys",
    flags: [
      count("--keys <n>", "number of keys", 1_000_000),
      size("--value-bytes <n>", "size of each value", 256, 256),
      new Option("--maintenance", "time each maintenance step on three members")
        .default(false)
        .implies({ rounds: 1 })
        .conflicts(["members", "threads", "orderly"]),
      count("--members <n>", "number of members, restarted together", 1),
      new Option("--threads", "run Quorlet's members as threads").default(false),
      new Option("--orderly", "stop with SIGTERM instead of SIGKILL").default(false),
      new Option("--shuffled", "write the keys in random order").default(false),
      count("--rounds <n>", "restarts; with --maintenance, new clusters, and 1 by default", 3),
      count("--settle <ms>", "pause before and after each restart", settleMs),
      etcdFlag(),
      peerFirstFlag(),
    ],
    run: async (experiment, options) => {
      const { maintenance, rounds, peer, peerFirst } = options;
      const measure = maintenance ? measureMaintenance : measureRestarts;
      const programs = peerFirst ? resolvePrograms(peer).toReversed() : resolvePrograms(peer);
      for (const [, program] of alternating(programs, maintenance ? rounds : 1)) {
        await measure(experiment, program, options);
      }
    },
  });
}

async function measureRestarts(experiment: Experiment, program: Program, options: Options) {
  const { keys, members, rounds, orderly, settle, threads } = options;
  await using target = await startTarget(program, { members, transport: threads ? "port" : "ws" });
  await fill(target, options);

  for (let round = 0; round < rounds; round++) {
    await delay(settle);
    const before = readUsage(target.cluster.pids);
    const { ready, readyMs } = await restart(target, keys, orderly ? "SIGTERM" : "SIGKILL");
    await delay(settle);
    const idle = readUsage(target.cluster.pids);

    const costs = {
      "restart time, s": ready.ms / 1000,
      "CPU time, s": (ready.userMs + ready.systemMs) / 1000,
      "anonymous memory when ready, MiB": ready.anonMiB,
    };
    const ofMembers = readyMs.map((ms, at) => [`member ${at + 1} ready after, s`, ms / 1000]);
    const figures = {
      "anonymous memory before, MiB": before.anonMiB,
      "anonymous memory when idle, MiB": idle.anonMiB,
      "resident memory before, MiB": before.rssMiB,
      "resident memory when ready, MiB": ready.rssMiB,
      "resident memory when idle, MiB": idle.rssMiB,
      "system CPU time, s": ready.systemMs / 1000,
      ...(members > 1 && Object.fromEntries(ofMembers)),
    };
    experiment.report(`${keys} keys`, buildUsageResult(target, ready, keys), figures, costs);
  }
}

/** The suite's rows for a member's start after a crash and a stop. Rates are keys per second. */
export async function* startResults(options: {
  readonly keys: number;
  readonly peer: string | undefined;
  readonly dataDir?: string | undefined;
}): AsyncGenerator<BenchResult> {
  const { keys, peer, dataDir } = options;
  for (const program of resolvePrograms(peer)) {
    const settings = { members: 1, transport: "ws", ...(dataDir && { dataDir }) } as const;
    await using target = await startTarget(program, settings);
    await fill(target, { keys });

    for (const signal of ["SIGKILL", "SIGTERM"] as const) {
      await delay(settleMs);
      const { ready } = await restart(target, keys, signal);
      const row = `start over ${keys} keys, ${signal}`;
      yield usageResult({ name: program.name, row, verb: "start", options }, ready, keys);
    }
  }
}

/** @returns the usage until all members are ready, and the time that each one took. */
async function restart({ cluster }: StartedTarget, keys: number, signal: NodeJS.Signals) {
  if (signal === "SIGKILL") await cluster.kill9();
  else await cluster.stop();

  const startMs = performance.now();
  for (const at of cluster.all) cluster.spawn(at);
  const readyMs = await Promise.all(
    cluster.endpoints.map((at) => untilServing(at, keys).then(() => performance.now() - startMs)),
  );
  return { readyMs, ready: { ms: Math.max(...readyMs), ...readUsage(cluster.pids) } };
}
