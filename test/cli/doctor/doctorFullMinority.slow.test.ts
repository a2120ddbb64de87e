// One of three members fills its disk, and the steps that doctor prints let it catch up.
import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { ProcessCluster } from "../../../bench/harness/processCluster.ts";
import { KvClient } from "../../support/clients/kvClient.ts";
import { SmallDisk } from "../../support/smallDisk.ts";
import { retryTransient } from "../../support/turns.ts";
import { ownCtl, runPrinted } from "../testEnvironment.ts";

const diskMib = 56;
const value = "x".repeat(1 << 20);

test("doctor's steps bring back a minority whose disk has filled", async (t) => {
  const disk = SmallDisk.mount(t, "tmpfs", diskMib);
  if (disk === undefined) return;
  await using cluster = await ProcessCluster.start({
    member: (at) => (at === 2 ? { dataDir: join(disk.path, "m3") } : {}),
  });
  const small = cluster.member(2);
  const client = new KvClient(cluster.member(0).endpoint);
  const smallClient = new KvClient(small.endpoint);
  t.after(() => client.close());
  t.after(() => smallClient.close());

  const awaitReport = (expected: RegExp): Promise<string> =>
    retryTransient(async () => {
      // Doctor waits this long for the member that is behind.
      const args = ["doctor", `--endpoints=${cluster.endpoints}`, "--command-timeout=2s"];
      const { stdout } = await ownCtl({ tool: "quorlet", args });
      const report = stdout.replaceAll(/\s+/g, " ");
      assert.match(report, expected);
      return report;
    }, `doctor reports ${expected}`);

  for (let puts = 0; puts <= diskMib; puts++) {
    await retryTransient(() => client.put("key", value), "the majority accepts a write");
  }

  const first = await awaitReport(/first shrink the cluster's data/);
  assert.doesNotMatch(first, /data\.mdb/);
  await runPrinted(/"(quorlet compaction .*?)"/.exec(first)?.[1]);

  const second = await awaitReport(/stop m3, delete only the file/);
  const [, file = ""] = /delete only the file (\S+)/.exec(second) ?? [];
  await small.stop();
  rmSync(join(small.dataDir, "member", file));
  await small.run();

  await retryTransient(() => client.put("key", "last"), "the cluster accepts a write");
  const stored = await retryTransient(() => smallClient.get("key"), "m3 serves reads");
  assert.equal(stored?.value, "last");
  assert.doesNotMatch(await awaitReport(/survive 1 more/), /full disk\.|behind/);
});
