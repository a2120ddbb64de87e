// A prefix with a quota cannot fill a store on disk, whatever it leaves in the pages.
import assert from "node:assert/strict";
import { test } from "node:test";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { op } from "../../src/client/kv/txn.ts";
import { Cluster } from "../../src/cluster/cluster.ts";

test("a prefix that mixes lasting and rewritten keys causes no NOSPACE after compactions", async () => {
  await using cluster = await Cluster.start({
    members: 1,
    dataDir: tempDir(),
    config: { "storage-quota": "3MB" },
    prefixQuotas: { "/a/": { bytes: "2500kB" } },
  });
  const client = cluster.client();

  const value = "x".repeat(1_100);
  let keyCount = 0;
  const write = (): Promise<unknown> => {
    const keys = Array.from({ length: 10 }, (_, i) => [`lasting${keyCount++}`, `a${i}`, `b${i}`]);
    const puts = keys.flat().map((key) => op.put(`/a/${key}`, value));
    return client
      .txn()
      .then(...puts)
      .commit();
  };
  const fill = async (): Promise<void> => {
    for (;;) await write();
  };

  for (let round = 0; round < 6; round++) {
    await assert.rejects(fill(), /"\/a\/"/, `round ${round}`);
    const { header } = await client.put("/b/key", value);
    await client.compact(header.revision, { physical: true });
  }
});
