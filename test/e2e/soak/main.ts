// The soak test: checked requests, connection churn and maintenance against real processes.
//   npm run soak -- [--minutes 30] [--seed N]
import assert from "node:assert/strict";
import { randomInt } from "node:crypto";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { anonMiB } from "../../../bench/measure/usage.ts";
import { Prng } from "../../../src/base/prng.ts";
import type { Client } from "../../../src/quorlet.ts";
import { KeyModel } from "./keyModel.ts";
import { startSecureCluster } from "./secureCluster.ts";

/** An operation that takes longer is considered to hang. */
const operationMsMax = 60_000;
const reportsPerRun = 15;

const { values } = parseArgs({
  options: { minutes: { type: "string", default: "30" }, seed: { type: "string" } },
});
const durationMs = Number(values.minutes) * 60_000;
const seed = Number(values.seed ?? randomInt(2 ** 31));
assert.ok(durationMs > 0, `--minutes must be a positive number; received "${values.minutes}"`);
assert.ok(Number.isSafeInteger(seed), `--seed must be an integer; received "${values.seed}"`);
console.log(`seed ${seed}`);

const cluster = await startSecureCluster();
const { processes } = cluster;
const admins = processes.all.map((member) => cluster.connect(member, "root"));
const users = processes.all.map((member) => cluster.connect(member, "app"));
const random = new Prng(seed);
const [steady, churn, leased, bulk] = [
  model("steady"),
  model("churn"),
  model("leased"),
  model("bulk"),
];
const startMs = performance.now();
const samples: { readonly mib: number; readonly descriptors: number }[] = [];
let compacted = 0;

try {
  const counts = await Promise.all([
    repeat("puts and reads", 100, () =>
      random.oneIn(20) ? steady.read(any(users)) : steady.put(any(users)),
    ),
    repeat("new connections", 1000, useNewConnection),
    repeat("leases", 500, () => leased.lease(any(users))),
    repeat("large deletions", 15_000, () => bulk.fillAndDelete(any(users))),
    repeat("compactions and hash comparisons", 10_000, compactAndCompare),
    repeat("defragmentations", 15_000, () => any(admins).maintenance.defragment()),
    repeat("backups", 30_000, backUp),
    repeat("role changes", 60_000, changeRoles),
    report(),
  ]);
  for (const keys of [steady, churn, leased, bulk]) for (const user of users) await keys.read(user);
  assert.deepEqual(await any(admins).maintenance.alarms(), []);
  console.log(`${counts.join("\n")}\nAll results matched the model.`);
} catch (error) {
  console.error(processes.output, error);
  process.exitCode = 1;
} finally {
  await processes[Symbol.asyncDispose]();
  process.exit();
}

function model(name: string): KeyModel {
  return new KeyModel(`app/${name}/`, users, new Prng(random.bits32()));
}

function any(clients: readonly Client[]): Client {
  return clients[random.integer(clients.length)] ?? assert.fail("no client");
}

/** Runs an operation at random intervals until the end of the test. @returns a summary line. */
async function repeat(
  name: string,
  meanPauseMs: number,
  operation: () => Promise<unknown>,
): Promise<string> {
  const remainingMs = (): number => Math.max(0, startMs + durationMs - performance.now());
  let count = 0;
  for (; remainingMs() > 0; count++) {
    await new Promise((resolve, reject) => {
      const timer = setTimeout(() => reject(new Error(`${name}: timeout`)), operationMsMax);
      operation()
        .then(resolve, reject)
        .finally(() => clearTimeout(timer));
    });
    await sleep(Math.min(random.integer(2 * meanPauseMs), remainingMs()));
  }
  return `${count} ${name}`;
}

/** The connection closes with a watch still open, which the member must release. */
async function useNewConnection(): Promise<void> {
  const client = cluster.connect(random.integer(users.length), "app");
  await client.watch({ prefix: "app/churn/" }).ready();
  await churn.put(client);
  client.close();
}

async function compactAndCompare(): Promise<void> {
  if (steady.revision <= compacted) return;
  compacted = steady.revision;
  await any(admins).compact(compacted, { physical: random.oneIn(2) });
  const { header } = await any(admins).put("marker", "");
  const hashes = admins.map(async (admin) => {
    // A linearizable read waits until this member has applied the marker.
    await admin.get("marker");
    return await admin.maintenance.hash(header.revision);
  });
  const [first, ...others] = await Promise.all(hashes);
  for (const other of others) assert.deepEqual(other, first);
}

async function backUp(): Promise<void> {
  const file = join(processes.folder, "backup.db");
  await cluster.command(random.integer(admins.length), "snapshot", "save", file);
  await cluster.command(0, "snapshot", "status", file);
}

async function changeRoles(): Promise<void> {
  await cluster.command(0, "role", "add", "temporary");
  await cluster.command(1, "role", "delete", "temporary");
}

/** Prints the members' total resource use. Growth excludes the first half, when caches fill. */
async function report(): Promise<string> {
  const total = (of: (pid: number) => number): number =>
    processes.pids.reduce((sum, pid) => sum + of(pid), 0);
  while (samples.length < reportsPerRun) {
    await sleep(durationMs / reportsPerRun);
    const mib = Math.round(total(anonMiB));
    const descriptors = total((pid) => readdirSync(`/proc/${pid}/fd`).length);
    samples.push({ mib, descriptors });
    const minutes = ((performance.now() - startMs) / 60_000).toFixed(1);
    console.log(`${minutes} min: ${mib} MiB of anonymous memory, ${descriptors} file descriptors`);
  }
  const [middle, last] = [samples[reportsPerRun >> 1], samples.at(-1)];
  assert.ok(middle !== undefined && last !== undefined);
  return `Growth in the second half: ${last.mib - middle.mib} MiB, ${last.descriptors - middle.descriptors} file descriptors`;
}
