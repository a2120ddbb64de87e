// The command `bench backup`: what a continuous backup costs a cluster, and how it scales.

import { randomBytes } from "node:crypto";
import { statSync } from "node:fs";
import { join } from "node:path";
import { type Command, Option } from "commander";
import { encodePutRequest, encodeTxnRequest } from "../../src/protocol/proto/encodeRequests.ts";
import type { PutRequest } from "../../src/protocol/proto/kv.ts";
import { Writer } from "../../src/protocol/proto/writer.ts";
import { ignoresIf } from "../flagEffects.ts";
import { ProcessCluster } from "../harness/processCluster.ts";
import { type Program, programsOf } from "../harness/programs.ts";
import { removeDir, tempDir } from "../harness/tempDir.ts";
import { GrpcConnection } from "../load/grpcConnection.ts";
import { putOf } from "../load/manyKeys.ts";
import { machineFacts } from "../measure/machine.ts";
import { cpuMsOf, usageOf } from "../measure/usage.ts";
import { count } from "../options.ts";
import { CostComparison } from "../report/costComparison.ts";
import { machineLine } from "../report/table.ts";
import { callAll, Puts, pause } from "../scale/callers.ts";
import { quotaFlags } from "../targets/started.ts";
import { BackupProcess, type Usage } from "./backupProcess.ts";

const putsPerTxn = 100;
const openTxnsMax = 32;
const costKeys = 10_000;
/** Much larger than gzip's window, so that values do not repeat within it. */
const randomText = randomBytes(3 << 20).toString("base64");

interface Options {
  readonly only?: "cost" | "scale";
  readonly keys: number;
  readonly clients: number;
  readonly ms: number;
  readonly rounds: number;
  readonly peer?: string;
}

export function addBackup(program: Command): void {
  const command = program
    .command("backup")
    .description("measure the cost, time and memory of a continuous backup")
    .addOption(new Option("--only <part>", "run one part").choices(["cost", "scale"]))
    .addOption(count("--keys <n>", "keys to back up, compared with a tenth of them", 3_000_000, 10))
    .addOption(count("--clients <n>", "concurrent puts while the cost is measured", 100))
    .addOption(count("--ms <n>", "milliseconds per measurement of the cost", 5_000))
    .addOption(count("--rounds <n>", "pairs of measurements, with and without a backup", 5))
    .addOption(new Option("--peer <etcd[=path]>", "also back up etcd"))
    .action(async (options: Options) => {
      console.log(machineLine(machineFacts()));
      const comparison = new CostComparison();
      for (const server of programsOf(options.peer)) {
        if (options.only !== "scale") await measureCost(server, options, comparison);
        if (options.only === "cost") continue;
        for (const keys of [Math.round(options.keys / 10), options.keys]) {
          await measureScale(server, keys, comparison);
        }
      }
      comparison.printVerdict();
    });
  ignoresIf<Options>(command, [
    ["keys", "with --only cost", ({ only }) => only === "cost"],
    ["clients ms rounds", "with --only scale", ({ only }) => only === "scale"],
  ]);
}

/** A value of 256 bytes that compresses to about three quarters. */
function randomPut(key: number, sequence: number): PutRequest {
  const put = putOf(key);
  const from = (sequence * put.value.length) % randomText.length;
  return { ...put, value: Buffer.from(randomText.slice(from, from + put.value.length), "latin1") };
}

interface Cost {
  readonly perSec: number;
  /** Per put. */
  readonly memberCpuUs: number;
  readonly backupCpuUs: number;
}

async function measureCost(
  program: Program,
  { clients, ms, rounds }: Options,
  comparison: CostComparison,
): Promise<void> {
  await using cluster = await ProcessCluster.start({ program, flags: quotaFlags(program) });
  const caller = await GrpcConnection.open(cluster.endpoint);
  const writer = new Writer();
  let sequence = 0;
  const put = (): Uint8Array =>
    encodePutRequest(writer, randomPut(sequence % costKeys, sequence++));
  const measure = async (backupPids: readonly number[]): Promise<Cost> => {
    const puts = new Puts(caller, { clients, put });
    const sample = () => ({
      atMs: performance.now(),
      puts: puts.done,
      memberMs: cpuMsOf(usageOf(cluster.pids)),
      backupMs: cpuMsOf(usageOf(backupPids)),
    });
    await pause(ms / 4);
    const before = sample();
    await pause(ms);
    const after = sample();
    if (puts.end().failed > 0) throw new Error("puts failed during the measurement");
    const done = after.puts - before.puts;
    return {
      perSec: (1_000 * done) / (after.atMs - before.atMs),
      memberCpuUs: (1_000 * (after.memberMs - before.memberMs)) / done,
      backupCpuUs: (1_000 * (after.backupMs - before.backupMs)) / done,
    };
  };
  const measureWithBackup = async (): Promise<Cost> => {
    const directory = tempDir();
    await using backup = new BackupProcess([
      "run",
      "--idle-interval=5s",
      `--to=${directory}`,
      `--endpoints=${cluster.endpoints}`,
    ]);
    await backup.snapshotStored();
    const cost = await measure([backup.pid]);
    await backup.caughtUp(directory);
    return cost;
  };
  await measure([]);
  const without: Cost[] = [];
  const running: Cost[] = [];
  for (let round = 0; round < rounds; round++) {
    // The order alternates, because the store grows.
    if (round % 2 === 0) without.push(await measure([]));
    running.push(await measureWithBackup());
    if (round % 2 === 1) without.push(await measure([]));
  }
  caller.close();
  for (const { perSec, memberCpuUs, backupCpuUs } of running)
    comparison.add({
      side: program.name,
      name: "puts",
      costs: { "time per put during a backup": 1 / perSec, "CPU time": memberCpuUs + backupCpuUs },
    });
  const lost = running.map(({ perSec }, i) => 100 * (1 - perSec / (without[i]?.perSec ?? perSec)));
  const rateOf = (costs: readonly Cost[]): number => median(costs.map(({ perSec }) => perSec));
  const of = (costs: readonly Cost[], field: keyof Cost, digits: number): string =>
    median(costs.map((cost) => cost[field])).toFixed(digits);
  console.log(
    [
      `${program.name}, 3 members, ${clients} clients, medians of ${rounds} rounds:`,
      `  puts per second   ${of(without, "perSec", 0)} without a backup, ${of(running, "perSec", 0)} with one`,
      `  throughput lost   ${(100 * (1 - rateOf(running) / rateOf(without))).toFixed(1)} % (rounds: ${lost.map((one) => one.toFixed(0)).join(", ")})`,
      `  CPU µs per put    members ${of(without, "memberCpuUs", 1)} without, ${of(running, "memberCpuUs", 1)} with; backup process ${of(running, "backupCpuUs", 1)}`,
    ].join("\n"),
  );
}

function median(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b);
  return ((sorted[(sorted.length - 1) >> 1] ?? 0) + (sorted[sorted.length >> 1] ?? 0)) / 2;
}

async function measureScale(
  program: Program,
  keys: number,
  comparison: CostComparison,
): Promise<void> {
  await using cluster = await ProcessCluster.start({
    program,
    members: 1,
    flags: quotaFlags(program),
  });
  const folder = tempDir();
  const out = join(folder, "state.db");
  const print = (step: string, { ms, peakMiB }: Usage): void =>
    console.log(
      `  ${step.padEnd(34)}${(ms / 1000).toFixed(1).padStart(6)} s ${peakMiB.toFixed(0).padStart(5)} MiB`,
    );
  const backUpAndRestore = async (
    name: string,
    until: (backup: BackupProcess, directory: string) => Promise<Usage>,
  ): Promise<void> => {
    const directory = join(folder, "backup");
    {
      await using backup = new BackupProcess([
        "run",
        "--idle-interval=5s",
        `--to=${directory}`,
        `--endpoints=${cluster.endpoint}`,
      ]);
      const usage = await until(backup, directory);
      print(`back up ${name}`, usage);
      comparison.add({
        side: program.name,
        name: `${keys} keys, ${name}`,
        costs: { "backup time": usage.ms },
      });
    }
    await using restore = new BackupProcess(["restore", `--from=${directory}`, `--out=${out}`]);
    const usage = await restore.succeeded();
    print(`restore that (${(statSync(out).size / 2 ** 20).toFixed(0)} MiB)`, usage);
    for (const path of [directory, out]) removeDir(path);
  };
  console.log(`${program.name}, ${keys} keys; time and peak resident memory:`);
  await backUpAndRestore("while they are written", async (backup, directory) => {
    await backup.snapshotStored();
    await fill(cluster.endpoint, keys);
    return await backup.caughtUp(directory);
  });
  await backUpAndRestore("the existing keys", (backup) => backup.snapshotStored());
}

async function fill(endpoint: string, keys: number): Promise<void> {
  const caller = await GrpcConnection.open(endpoint);
  const writer = new Writer();
  const messageOf = (txn: number): Uint8Array => {
    const first = txn * putsPerTxn;
    const success = Array.from({ length: Math.min(putsPerTxn, keys - first) }, (_, i) => ({
      kind: "put" as const,
      request: randomPut(first + i, first + i),
    }));
    return encodeTxnRequest(writer, { compare: [], success, failure: [] });
  };
  const txns = { count: Math.ceil(keys / putsPerTxn), messageOf, openMax: openTxnsMax };
  await callAll([caller], { path: "/etcdserverpb.KV/Txn", ...txns });
  caller.close();
}
