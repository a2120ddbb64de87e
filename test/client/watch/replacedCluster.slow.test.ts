// Watches when a cluster without data takes the address of the one that has served them.
import assert from "node:assert/strict";
import { rm } from "node:fs/promises";
import { type TestContext, test } from "node:test";
import { Child } from "../../../bench/harness/child.ts";
import { freePorts } from "../../../bench/harness/ports.ts";
import { ProcessCluster } from "../../../bench/harness/processCluster.ts";
import { type EtcdProgram, quorlet } from "../../../bench/harness/programs.ts";
import { CompactedError, connect } from "../../../src/quorlet.ts";
import { findEtcd, noEtcdReason } from "../../support/servers/etcd.ts";

const etcd = findEtcd();
const wait = { timeoutMs: 60_000 };

async function start(t: TestContext, program: EtcdProgram | typeof quorlet) {
  const flags = ["--heartbeat-interval=10", "--election-timeout=100"];
  const cluster = await ProcessCluster.start({ program, members: 1, flags });
  const client = connect(cluster.endpoints, { retryForMs: 60_000 });
  t.after(() => {
    client.close();
    return cluster[Symbol.asyncDispose]();
  });
  for (let i = 0; i < 10; i++) await client.put("web/old", `${i}`);

  const restart = async ({ keepsData }: { keepsData: boolean }): Promise<void> => {
    await cluster.kill9();
    if (!keepsData) await rm(cluster.dataDir(0), { recursive: true });
    await cluster.restart();
  };
  return { client, endpoints: cluster.endpoints, restart };
}

for (const [name, program] of [["Quorlet", quorlet] as const, ["etcd", etcd] as const]) {
  const skip = program === undefined && noEtcdReason;

  test(`${name}: watches outlast a restart, and fail after a replacement`, { skip }, async (t) => {
    const { client, endpoints, restart } = await start(t, program ?? quorlet);
    const watch = client.watch({ prefix: "web/" }, wait);
    const events = watch[Symbol.asyncIterator]();
    const copy = client.follow({ prefix: "web/" }, wait);
    const args = [quorlet.path, "watch", "--prefix", "web/", "--rev=2", `--endpoints=${endpoints}`];
    const command = new Child({ command: process.execPath, args });
    t.after(() => command.stop());
    await Promise.all([watch.ready(), copy.next(), command.line({ pattern: /^9$/, ...wait })]);

    await restart({ keepsData: true });
    await client.put("web/old", "kept", { repeatable: true });
    assert.equal((await events.next()).value?.pair.text(), "kept");
    assert.equal((await copy.next()).value?.isSnapshot, false);
    await command.line({ pattern: /^kept$/, ...wait });

    await restart({ keepsData: false });
    await assert.rejects(events.next(), CompactedError);
    const reloaded = (await copy.next()).value;
    assert.deepEqual([reloaded?.isSnapshot, reloaded?.events], [true, []]);
    await command.line({ pattern: /watch was canceled \(the cluster was replaced/, ...wait });
    await copy.return();
  });
}

const needsEtcd = { skip: etcd === undefined && noEtcdReason };

test("behind etcd's proxy, watches fail with or without a further call", needsEtcd, async (t) => {
  const { endpoints, restart } = await start(t, quorlet);
  const address = `127.0.0.1:${await freePorts(1)}`;
  const proxy = new Child({
    command: etcd?.path ?? "",
    args: [
      ...["grpc-proxy", "start", `--endpoints=${endpoints}`],
      ...[`--listen-addr=${address}`, `--advertise-client-url=${address}`],
    ],
  });
  const writer = connect(`http://${address}`, { retryForMs: 60_000 });
  const watcher = connect(`http://${address}`, { retryForMs: 60_000 });
  t.after(() => {
    writer.close();
    watcher.close();
    return proxy.stop();
  });
  const copy = writer.follow({ prefix: "web/" }, wait);
  const watch = watcher.watch("other", wait);
  await Promise.all([copy.next(), watch.ready()]);
  const failure = assert.rejects(watch[Symbol.asyncIterator]().next(), CompactedError);
  // The clients learn the history ID in the background, after their second response.
  for (let i = 0; i < 10; i++) await Promise.all([writer.get("key"), watcher.get("key")]);

  await restart({ keepsData: false });
  await writer.put("web/new", "new", { repeatable: true });

  const reloaded = (await copy.next()).value;
  assert.equal(reloaded?.isSnapshot, true);
  assert.ok(reloaded.events.every(({ pair }) => pair.text() === "new"));
  await failure;
  await copy.return();
});
