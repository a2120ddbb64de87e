// The long run of the soak: checked requests, connection churn and maintenance, without faults. It
// reports the growth of memory and file descriptors.
import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { callMethod } from "../../../bench/load/requests.ts";
import { anonMiB } from "../../../bench/measure/usage.ts";
import { Prng } from "../../../src/base/prng.ts";
import { succeeds } from "../../support/servers/setupHost.ts";
import { KeyModel } from "./keyModel.ts";
import { ProductionCluster } from "./productionCluster.ts";

/** An operation that takes longer is considered to hang. */
const operationMsMax = 60_000;
const reportsPerRun = 15;

/** Tokens expire and the log is compacted many times during a run. */
const flags = [
  "--bcrypt-cost=4",
  "--auth-token-ttl=30",
  "--snapshot-count=1000",
  "--experimental-snapshot-catchup-entries=500",
];
const login = { user: "login", password: "login" };

/** @throws if a result differs from the model. */
export async function runEndurance(durationMs: number, seed: number): Promise<void> {
  console.log(`seed ${seed}`);
  await using cluster = await ProductionCluster.start(undefined, { flags });
  const { members } = cluster;
  using root = await cluster.grpc("root");
  await callMethod(root, "/etcdserverpb.Auth/UserAdd", {
    name: login.user,
    password: login.password,
  });
  await callMethod(root, "/etcdserverpb.Auth/UserGrantRole", { user: login.user, role: "app" });
  const admins = members.map((member) => cluster.connect("root", [member]));
  const users = members.map((member) => cluster.connect("app", [member], login));
  const random = new Prng(seed);
  const steady = model("steady");
  const churn = model("churn");
  const leased = model("leased");
  const bulk = model("bulk");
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
    for (const keys of [steady, churn, leased, bulk]) {
      for (const user of users) await keys.read(user);
    }
    assert.deepEqual(await any(admins).maintenance.alarms(), []);
    console.log(`${counts.join("\n")}\nAll results matched the model.`);
  } catch (error) {
    console.error(cluster.output);
    throw error;
  }

  function model(name: string): KeyModel {
    return new KeyModel(`/app/${name}/`, users, new Prng(random.bits32()));
  }

  function any<T>(choices: readonly T[]): T {
    return choices[random.integer(choices.length)] ?? assert.fail("no choice");
  }

  function command(...args: readonly string[]): Promise<string> {
    const timeouts = ["--dial-timeout=30s", "--command-timeout=30s"];
    return succeeds(
      cluster.command([...args, ...timeouts, ...cluster.rootFlags(any(members).url)]),
    );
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
    const client = cluster.connect("app", [any(members)], login);
    await client.watch({ prefix: "/app/churn/" }).ready();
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
    const file = join(cluster.folder, "backup.db");
    await command("snapshot", "save", file);
    await command("snapshot", "status", file);
  }

  async function changeRoles(): Promise<void> {
    await command("role", "add", "temporary");
    await command("role", "delete", "temporary");
  }

  /** Prints the members' total resource use. Growth excludes the first half, when caches fill. */
  async function report(): Promise<string> {
    const total = (of: (pid: number) => number): number =>
      members.reduce((sum, { child }) => sum + of(child.pid), 0);
    while (samples.length < reportsPerRun) {
      await sleep(durationMs / reportsPerRun);
      const mib = Math.round(total(anonMiB));
      const descriptors = total((pid) => readdirSync(`/proc/${pid}/fd`).length);
      samples.push({ mib, descriptors });
      const minutes = ((performance.now() - startMs) / 60_000).toFixed(1);
      console.log(
        `${minutes} min: ${mib} MiB of anonymous memory, ${descriptors} file descriptors`,
      );
    }
    const middle = samples[reportsPerRun >> 1];
    const last = samples.at(-1);
    assert.ok(middle !== undefined && last !== undefined);
    return `Growth in the second half: ${last.mib - middle.mib} MiB, ${last.descriptors - middle.descriptors} file descriptors`;
  }
}
