// Registrations, leader loops and live views when a snapshot replaces the cluster's data.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import { ProcessCluster } from "../../../bench/harness/processCluster.ts";
import { type EtcdProgram, quorlet } from "../../../bench/harness/programs.ts";
import { connect, type LeaderTerm } from "../../../src/quorlet.ts";
import { etcdutlOf, findEtcd, noEtcdReason } from "../../support/servers/etcd.ts";
import { retryTransient, turnsUntil } from "../../support/turns.ts";

const binary = findEtcd();
const skip = binary === undefined && noEtcdReason;
/** The leases outlive the outage, so that their loss cannot be what repairs the helpers. */
const ttl = 600;

/** Starts one member of etcd, or by default of Quorlet. */
async function startServer(etcd?: EtcdProgram) {
  let identity: readonly string[] = [];
  const cluster = await ProcessCluster.start({
    program: etcd ?? quorlet,
    members: 1,
    flags: ["--heartbeat-interval=10", "--election-timeout=100"],
    prepare: async (flags) => (identity = flags),
  });
  const client = connect(cluster.endpoints);
  const file = join(cluster.folder, "snapshot.db");

  const restartAfter = async (prepare?: () => Promise<unknown>): Promise<void> => {
    await cluster.kill9();
    await rm(cluster.dataDir(0), { recursive: true });
    await prepare?.();
    await cluster.restart();
    await client.get("ready", { retryForMs: 60_000 });
  };
  const command = etcd ? etcdutlOf(etcd) : process.execPath;
  const args = [...(etcd ? [] : [quorlet.path]), "snapshot", "restore", file];

  return {
    client,
    save: () => writeFile(file, client.maintenance.snapshot()),
    restore: () => restartAfter(() => promisify(execFile)(command, [...args, ...identity])),
    erase: () => restartAfter(),
    async [Symbol.asyncDispose](): Promise<void> {
      client.close();
      await cluster[Symbol.asyncDispose]();
    },
  };
}

async function checkRestore(etcd?: EtcdProgram): Promise<void> {
  await using server = await startServer(etcd);
  const { client } = server;
  const candidates = async (count: number) =>
    await retryTransient(async () => {
      const { pairs } = await client.getAll({ prefix: "e/" }, { sortBy: "create" });
      assert.equal(pairs.length, count);
      return pairs;
    }, `${count} candidates`);
  const lead = (name: string) =>
    client.election("e").lead(name, ({ signal }: LeaderTerm) => once(signal, "abort"), { ttl });

  const first = lead("first");
  await candidates(1);
  const second = lead("second");
  await candidates(2);
  const third = lead("third");
  const [, secondKey = assert.fail()] = await candidates(3);

  const view = await client.view("hosts/");
  const updated = await client.register("hosts/updated", "old", { ttl });
  const displaced = await client.register("hosts/displaced", "up", { ttl });
  await server.save();

  for (let i = 0; i < 50; i++) await client.put("hosts/lost", `${i}`);
  // The third candidate now waits for the first one, from a revision that the restore undoes.
  await second.close();
  await updated.update("new");
  await client.put("hosts/displaced", "another owner", { ttl });
  const late = await client.register("hosts/late", "up", { ttl });
  await view.waitFor(late.revision);
  assert.ok(!displaced.isRegistered);
  await server.restore();

  await view.waitFor((await client.put("hosts/found", "up")).header.revision);
  assert.equal(view.has("found"), true);
  assert.equal(view.has("lost"), false);
  await retryTransient(async () => {
    const hosts = { updated: "new", displaced: "up", late: "up", found: "up" };
    assert.deepEqual(Object.fromEntries(view), hosts);
    assert.ok(updated.isRegistered && displaced.isRegistered && late.isRegistered);
  }, "all are registered again");
  assert.ok(first.isLeader && !third.isLeader);

  await client.revokeLease(secondKey.lease);
  await first.close();
  await turnsUntil(() => third.isLeader, "the last candidate takes over");
}

test("the helpers recover from a restore of Quorlet", () => checkRestore());

test("the helpers recover from a restore of etcd", { skip }, () => checkRestore(binary));

test("a view reloads if etcd returns with other data at a higher revision", { skip }, async () => {
  await using server = await startServer(binary);
  const { client } = server;
  for (let i = 0; i < 5; i++) await client.put("hosts/found", "up");
  await server.save();

  await server.erase();
  await client.put("hosts/lost", "up");
  const view = await client.view("hosts/");

  await server.restore();
  await view.waitFor((await client.put("outside the view", "")).header.revision, {
    timeoutMs: 30_000,
  });

  assert.deepEqual([...view.keys()], ["found"]);
});
