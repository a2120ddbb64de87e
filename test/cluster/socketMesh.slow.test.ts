// Clusters in one process whose members are connected by WebSockets.
import assert from "node:assert/strict";
import { cpSync } from "node:fs";
import { test } from "node:test";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { Cluster, connect } from "../../src/quorlet.ts";
import { testCluster } from "../../src/testing.ts";
import { inspect } from "../../src/ui/live/inspect.ts";
import { pageChannel } from "../server/inspect/pageCalls.ts";
import { stableTiming } from "../support/timing.ts";
import { retryTransient, turnsUntil } from "../support/turns.ts";

const retried = { retryForMs: 60_000, repeatable: true };
const shortTiming = { tickMs: 20, electionTicks: 10, heartbeatTicks: 1 };

/** Reads only the member's own state, which needs no leader. */
async function hasKey(endpoint: string, key: string): Promise<boolean> {
  const body = JSON.stringify({ key: btoa(key), serializable: true });
  const response = await fetch(`http://${endpoint}/v3/kv/range`, { method: "POST", body });
  const text = await response.text();

  assert.equal(response.status, 200, text);
  return text.includes("kvs");
}

function untilHasKey(endpoint: string, key: string): Promise<void> {
  const check = async (): Promise<void> => assert.ok(await hasKey(endpoint, key));
  return retryTransient(check, `the member has ${key}`);
}

test("the named faults work with WebSockets, TLS and users", async (t) => {
  const run = await testCluster(t, {
    members: 3,
    transport: "ws",
    timing: shortTiming,
    tls: "self-signed",
    users: {},
    auth: { bcryptCost: 4 },
  });
  const { endpoints, ca = "", credentials } = run.handle;
  await using remote = connect(endpoints, { ...credentials, tls: { ca } });
  const client = run.client();
  const write = (value: string): Promise<unknown> =>
    retryTransient(() => client.put("k", value, { timeoutMs: 5_000 }), value);

  // Each of the first three resolves only after a failover.
  for (const name of ["leaderCrash", "leaderPause", "leaderPartition", "clusterCrash"] as const) {
    await (await run.injectFault(name)).heal();
    await write(name);
    assert.equal((await remote.get("k", { retryForMs: 60_000 }))?.text(), name);
  }

  const slow = await run.injectFault("slowNetwork");
  const startMs = performance.now();
  await write("slow");
  assert.ok(performance.now() - startMs >= 80);
  await slow.heal();

  const hung = await run.injectFault("hungDisk");
  await assert.rejects(client.put("k", "hung", { timeoutMs: 200 }));
  await hung.heal();
  await write("healed");
});

test("a restarted member has a new port, keeps its partition, and gets a snapshot over a slow link", async () => {
  const options = { timing: stableTiming, snapshotEntries: 10, catchUpEntries: 5 };
  await using cluster = await Cluster.start({ ...options, transport: "ws", ui: "read" });
  using channel = pageChannel(cluster);
  assert.equal((await inspect(channel, "Hello", {})).transport, "ws");

  const leader = await cluster.leader();
  const [late, other] = cluster.members.filter(({ name }) => name !== leader.name);
  assert.ok(late && other);

  // The next entry records that the member has joined. Without that record, it would serve no
  // clients after its restart until it reaches a leader.
  const client = cluster.client();
  await client.put("before", "crash", retried);
  await untilHasKey(late.endpoint, "before");

  await late.kill();
  assert.equal(cluster.member(late.name).peerUrl, undefined);

  for (let i = 0; i < 50; i++) await client.put(`k${i}`, "v".repeat(20_000), retried);
  for (const { name } of [leader, other]) cluster.faults.partition(name, late.name);
  await late.restart();
  assert.match(cluster.member(late.name).peerUrl ?? "", /^ws:\/\/127\.0\.0\.1:\d+$/);

  await client.put("during", "partition", retried);
  assert.equal(await hasKey(late.endpoint, "k49"), false);

  cluster.faults.heal();
  cluster.faults.slowLink(leader.name, late.name, { latencyMs: 20, bytesPerSecond: 5e6 });
  await untilHasKey(late.endpoint, "k49");
});

test("a data directory changes its transport, and a running copy stays a separate cluster", async () => {
  const dataDir = tempDir();
  const copyDir = tempDir();
  const timing = stableTiming;
  {
    await using first = await Cluster.start({ members: 2, dataDir, timing });
    await first.client().put("k", "port");
  }

  cpSync(dataDir, copyDir, { recursive: true });
  {
    await using original = await Cluster.start({ dataDir, timing, transport: "ws" });
    await using copy = await Cluster.start({ dataDir: copyDir, timing, transport: "ws" });
    assert.equal(copy.clusterId, original.clusterId);
    await original.client().put("k", "ws");
    assert.equal((await copy.client().get("k"))?.text(), "port");

    await retryTransient(() => original.addMember(), "a member is added");
    await original.client().put("added", "1", retried);
    await retryTransient(() => original.removeMember(original.member("m1").id), "m1 is removed");
    await turnsUntil(() => original.members.length === 2, "m1 has stopped");
    await original.client().put("removed", "1", retried);
  }

  await using last = await Cluster.start({ dataDir, timing });
  assert.equal(last.members.length, 2);
  assert.equal(last.member(0).peerUrl, undefined);
  assert.equal((await last.client().get("k"))?.text(), "ws");
});
