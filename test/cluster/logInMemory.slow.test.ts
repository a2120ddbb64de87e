// The log of a member in memory is limited by its budget.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Cluster } from "../../src/cluster/cluster.ts";
import { SharedDisk, type SharedFiles } from "../../src/storage/wal/sharedDisk.ts";
import { retryTransient } from "../support/turns.ts";

const mib = 1 << 20;

test("a lone member restarts until its log outgrows its share of the budget", async () => {
  await using cluster = await Cluster.start({ members: 1, memoryBudgetBytes: 128 * mib });
  const client = cluster.client();
  const value = "x".repeat(mib);
  const putAndRestart = async (count: number): Promise<void> => {
    for (let i = 0; i < count; i++) await client.put("key", value);
    await cluster.member(0).kill();
    await cluster.member(0).restart();
  };

  await putAndRestart(12);
  assert.equal((await client.get("key"))?.version, 12);

  const needsDisk = {
    name: "StartError",
    message: /^m1 cannot restart: .* needs a data directory/,
  };
  await assert.rejects(putAndRestart(30), needsDisk);
  assert.equal(cluster.member(0).state, "failed");
  await assert.rejects(cluster.member(0).restart(), needsDisk);
});

test("a member with peers shortens its log to its share of the budget", async () => {
  await using cluster = await Cluster.start({ members: 3, memoryBudgetBytes: 3 * 64 * mib });
  const client = cluster.client({ retryForMs: 60_000 });
  const value = "x".repeat(mib);
  for (let i = 0; i < 22; i++) await client.put("key", value, { timeoutMs: 60_000 });

  // With its whole log, it would need no snapshot.
  const follower = cluster.members.find(({ role }) => role === "follower") ?? assert.fail();
  await follower.kill();
  await follower.restart();

  await retryTransient(async () => {
    const page = await fetch(`http://${follower.endpoint}/metrics`);
    assert.match(await page.text(), /^etcd_network_snapshot_receive_success\S* [1-9]/m);
  }, "the member receives a snapshot");
});

test("a log in memory reuses and clears the memory of removed segments", () => {
  const files: SharedFiles = new Map();
  const ignore = (): void => {};
  const disk = new SharedDisk(files, { onCreate: ignore, onRemove: ignore, defer: ignore });
  disk.create("first", Uint8Array.of(1, 1), 4);
  const buffer = files.get("first") ?? assert.fail();

  disk.rename("first", "renamed");
  disk.create("second", Uint8Array.of(2), 4);
  assert.notEqual(files.get("second"), buffer);

  disk.remove("renamed");
  disk.create("longer", Uint8Array.of(3), 8);
  disk.create("third", Uint8Array.of(4), 4);
  assert.equal(files.get("third"), buffer);
  assert.deepEqual([...new Uint8Array(buffer)], [4, 0, 0, 0]);
});
