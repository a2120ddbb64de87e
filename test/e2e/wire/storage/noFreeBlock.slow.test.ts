// Members start, serve reads and are forced on a disk that has no free block.
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import type { Child } from "../../../../bench/harness/child.ts";
import { MemberProcess } from "../../../../bench/harness/memberProcess.ts";
import { freePorts } from "../../../../bench/harness/ports.ts";
import { ProcessCluster } from "../../../../bench/harness/processCluster.ts";
import { onEachEngine } from "../../../storage/lmdb/storeFixture.ts";
import { KvClient } from "../../../support/clients/kvClient.ts";
import { onEngines } from "../../../support/servers/onEngines.ts";
import { fails, succeeds } from "../../../support/servers/setupHost.ts";
import { SmallDisk } from "../../../support/smallDisk.ts";
import { retryTransient } from "../../../support/turns.ts";

onEachEngine(
  "a force on a full disk serves reads, and completes once there is space",
  async (engine, t) => {
    const disk = SmallDisk.mount(t, engine === "lmdb" ? "ext4" : "tmpfs", 64);
    if (disk === undefined) return;
    await using cluster = await ProcessCluster.start({
      member: (at) => ({
        ...onEngines([engine])(at),
        ...(at === 0 && { dataDir: join(disk.path, "m1") }),
      }),
    });
    const survivor = cluster.member(0);
    const withClient = async (use: (client: KvClient) => Promise<unknown>): Promise<void> => {
      const client = new KvClient(survivor.endpoint);
      await use(client).finally(() => client.close());
    };

    // The survivor has this value only in its log.
    const value = "x".repeat(300_000);
    await withClient((client) => client.revision());
    disk.fill();
    // The survivor rejects writes already if a batch of its start has found the disk full.
    const peer = new KvClient(cluster.member(1).endpoint);
    t.after(() => peer.close());
    await retryTransient(() => peer.put("key", value), "the cluster accepts the value");
    await withClient((client) => retryTransient(() => client.get("key"), "the survivor has it"));
    const defrag = survivor.spawn([
      ...survivor.executable,
      "defrag",
      `--endpoints=${survivor.endpoint}`,
    ]);
    await fails(defrag, /cannot defragment: no space left on the disk/);
    await cluster.kill9();

    // A start without the flag continues the force.
    for (const flags of [["--force-new-cluster"], []]) {
      await survivor.kill();
      disk.fill();
      await survivor.run([...survivor.serverFlags, ...flags]);
      await withClient(async (client) => {
        assert.equal((await client.get("key"))?.value, value);
        await assert.rejects(client.put("other", "1"), /database space exceeded/);
      });
    }

    disk.free();
    await survivor.says(/m1 is serving again/);
    await withClient(async (client) => {
      assert.equal((await client.get("key"))?.value, value);
      assert.ok((await client.put("other", "2")) > 1e9, "the revision is raised");
    });
  },
);

test("a member of init starts without a free block, and defrag names the space", async (t) => {
  const disk = SmallDisk.mount(t, "ext4", 64);
  if (disk === undefined) return;
  await using member = new MemberProcess({ dataDir: join(disk.path, "data") });
  const [clientPort, peerPort] = await freePorts(2);
  const dataDir = `--data-dir=${member.dataDir}`;
  const ports = [`--client-port=${clientPort}`, `--peer-port=${peerPort}`];
  const walDir = `--wal-dir=${join(disk.path, "log")}`;
  const init = ["init", dataDir, walDir, "--advertise=127.0.0.1", ...ports];
  const run = (...args: string[]): Child => member.spawn([...member.executable, ...args]);

  await member.run(init);
  await succeeds(run("put", "key", "value", dataDir));
  await member.kill();

  disk.fill();
  await fails(run("defrag", dataDir), /no space left on the disk for the store: defragmenting it/);
  await member.run(init);
  await member.says(/using the member's previous certificates/);
  assert.match(await succeeds(run("get", "key", dataDir)), /value/);
});
