// scale-restart: time, CPU and memory until restarted members serve a linearizable read.

import { randomBytes } from "node:crypto";
import { type Command, Option } from "commander";
import { maxOf } from "../../src/base/collections/extremes.ts";
import { encodeRangeRequest } from "../../src/protocol/proto/encodeRequests.ts";
import { Writer } from "../../src/protocol/proto/writer.ts";
import { ProcessCluster } from "../harness/processCluster.ts";
import { type Program, programsOf } from "../harness/programs.ts";
import { GrpcConnection } from "../load/grpcConnection.ts";
import { readOf } from "../load/manyKeys.ts";
import { machineFacts } from "../measure/machine.ts";
import { anonMiB, usageOf } from "../measure/usage.ts";
import { count } from "../options.ts";
import { CostComparison } from "../report/costComparison.ts";
import { machineLine } from "../report/table.ts";
import type { BenchResult } from "../result.ts";
import { usageResult } from "../result.ts";
import { quotaFlags } from "../targets/started.ts";
import { pause } from "./callers.ts";
import { fillKeys } from "./fill.ts";
import { measureMaintenance } from "./maintenance.ts";

/** Each with few transactions in flight: a connection's window may hold no more. */
const fillConnections = 8;
const retryMs = 5;
const serveMsMax = 600_000;
const settleMs = 3_000;

interface Options {
  readonly keys: number;
  readonly members: number;
  readonly threads: boolean;
  readonly orderly: boolean;
  readonly shuffled: boolean;
  readonly rounds: number;
  readonly settle: number;
  readonly maintenance: boolean;
  readonly valueBytes: number;
  readonly peer?: string;
}

export function addRestart(program: Command): void {
  program
    .command("scale-restart")
    .description("measure restart time, or all maintenance, with many keys")
    .addOption(count("--keys <n>", "number of keys", 1_000_000))
    .addOption(count("--value-bytes <n>", "size of each value", 256, 256))
    .addOption(
      new Option("--maintenance", "time each maintenance step on three members")
        .default(false)
        .conflicts(["members", "threads", "orderly", "rounds"]),
    )
    .addOption(count("--members <n>", "number of members, restarted together", 1))
    .addOption(new Option("--threads", "run Quorlet's members as threads").default(false))
    .addOption(new Option("--orderly", "stop with SIGTERM instead of SIGKILL").default(false))
    .addOption(new Option("--shuffled", "write the keys in random order").default(false))
    .addOption(count("--rounds <n>", "restarts", 3))
    .addOption(count("--settle <ms>", "pause before and after each restart", settleMs))
    .addOption(new Option("--peer <etcd[=path]>", "also measure etcd"))
    .action(async (options: Options) => await run(options));
}

async function run(options: Options): Promise<void> {
  console.log(machineLine(machineFacts()));
  const comparison = new CostComparison();
  const measure = options.maintenance ? maintenance : restarts;
  for (const program of programsOf(options.peer)) await measure(program, options, comparison);
  comparison.printVerdict();
}

async function maintenance(
  program: Program,
  options: Options,
  comparison: CostComparison,
): Promise<void> {
  const { keys, shuffled, valueBytes, settle } = options;
  await using members = await ProcessCluster.start({ program, flags: quotaFlags(program) });
  const lines = await measureMaintenance(members, {
    title: `${program.name}, 3 processes, ${keys} keys with ${valueBytes}-byte values`,
    keys,
    settleMs: settle,
    onStep: (name, costs, hasFailed) =>
      comparison.add({ side: program.name, name, costs, hasFailed }),
    write: (count) => fill(members, count, shuffled, valueBytes),
    untilServing: (at) => firstRead(members.member(at).endpoint, keys, performance.now()),
  });
  for (const line of lines) console.log(line);
}

async function restarts(
  program: Program,
  options: Options,
  comparison: CostComparison,
): Promise<void> {
  const { keys, rounds, orderly, settle } = options;
  const shape = options.threads && program.kind === "quorlet" ? "threads" : "processes";
  await using members = await ProcessCluster.start({
    ...options,
    program,
    flags: quotaFlags(program),
  });
  await fill(members, keys, options.shuffled, options.valueBytes);
  for (let round = 0; round < rounds; round++) {
    await pause(settle);
    const before = memoryText(members);
    const served = await restart(members, keys, orderly ? "SIGTERM" : "SIGKILL");
    const { userMs, systemMs, anonMiB: memory = 0 } = usageOf(members.pids);
    const costs = { "restart time": maxOf(served), "CPU time": userMs + systemMs, memory };
    comparison.add({ side: program.name, name: "restart", costs });
    const first = memoryText(members);
    await pause(settle);
    console.log(
      `${program.name}, ${members.all.length} ${shape}, ${keys} keys: ready after ` +
        `${served.map((ms) => (ms / 1000).toFixed(2)).join(" / ")} s, ` +
        `total CPU ${(userMs / 1000).toFixed(2)} + ${(systemMs / 1000).toFixed(2)} s; ` +
        `resident (anonymous) MiB ${before} before, ${first} when ready, ${memoryText(members)} when idle`,
    );
  }
}

/** Rows of the suite: one member starts after a crash and after a stop. Rates are keys per second. */
export async function* startResults(options: {
  readonly keys: number;
  readonly peer: string | undefined;
  readonly dataDir?: string | undefined;
}): AsyncGenerator<BenchResult> {
  const { keys, peer } = options;
  for (const program of programsOf(peer)) {
    await using members = await ProcessCluster.start({
      program,
      members: 1,
      parentDir: options.dataDir,
      flags: quotaFlags(program),
    });
    await fill(members, keys);
    for (const signal of ["SIGKILL", "SIGTERM"] as const) {
      await pause(settleMs);
      const [ms = 0] = await restart(members, keys, signal);
      const row = `start over ${keys} keys, ${signal}`;
      yield usageResult(
        { name: program.name, row, verb: "start", options },
        { ms, ...usageOf(members.pids) },
        keys,
      );
    }
  }
}

/** @returns for each member the time from its start to its first response. */
async function restart(
  members: ProcessCluster,
  keys: number,
  signal: NodeJS.Signals,
): Promise<number[]> {
  await (signal === "SIGKILL" ? members.kill9() : members.stop());
  const startMs = performance.now();
  for (const at of members.all) members.spawn(at);
  return await Promise.all(
    members.all.map((at) => firstRead(members.member(at).endpoint, keys, startMs)),
  );
}

async function fill(
  members: ProcessCluster,
  keys: number,
  shuffled = false,
  valueBytes = 256,
): Promise<void> {
  const value = valueBytes === 256 ? undefined : randomBytes(valueBytes);
  const callers = await Promise.all(
    Array.from({ length: fillConnections }, (_, i) =>
      GrpcConnection.open(members.member(i % members.all.length).endpoint),
    ),
  );
  try {
    await fillKeys(callers, { puts: keys, keys, shuffled, value });
  } finally {
    for (const caller of callers) caller.close();
  }
}

/** Asks again and again for the last key. @returns when it came, since `startMs`. */
async function firstRead(endpoint: string, keys: number, startMs: number): Promise<number> {
  const message = encodeRangeRequest(new Writer(), readOf(keys - 1)).slice();
  while (performance.now() - startMs < serveMsMax) {
    const connection = await GrpcConnection.open(endpoint).catch(() => undefined);
    if (connection !== undefined) {
      const reply = await new Promise<number | undefined>((resolve) => {
        connection.call("/etcdserverpb.KV/Range", message, (bytes) => resolve(bytes?.length));
        connection.flush();
      });
      const answeredMs = performance.now() - startMs;
      connection.close();
      if (reply !== undefined) {
        if (reply < 256) throw new Error(`${endpoint}: the last key is missing`);
        return answeredMs;
      }
    }
    await pause(retryMs);
  }
  throw new Error(`${endpoint} did not become ready`);
}

function memoryText({ pids }: ProcessCluster): string {
  const anonymous = pids.reduce((sum, pid) => sum + anonMiB(pid), 0);
  return `${usageOf(pids).rssMiB.toFixed(0)} (${anonymous.toFixed(0)})`;
}
