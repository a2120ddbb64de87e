// `etcdctl defrag` on a store of which most was deleted and compacted: the file shrinks, what was
// left stays.
import assert from "node:assert/strict";
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { tempDir } from "../../../../bench/harness/tempDir.ts";
import { connect } from "../../../../src/client/connect.ts";
import { Cluster } from "../../../../src/cluster/cluster.ts";
import { onEachEngine } from "../../../storage/lmdb/storeFixture.ts";
import { etcdctl, findEtcdctls, noEtcdctlReason } from "../../../support/clients/etcdctl.ts";

const binary = findEtcdctls().at(0);
const keyCount = 1_000;
/** Enough for ten times the size of an empty store, also with pages of 16 KiB. */
const valueBytes = 6_000;

onEachEngine(
  "etcdctl defrag releases the space that a compaction freed",
  async (storeEngine, t) => {
    if (binary === undefined) return t.skip(noEtcdctlReason);
    const dataDir = tempDir();
    const storeBytes = (): number => {
      const path = readdirSync(dataDir, { recursive: true, encoding: "utf8" }).find((name) =>
        name.endsWith("store/data.mdb"),
      );
      return statSync(join(dataDir, path ?? assert.fail("there is a store"))).size;
    };

    {
      await using cluster = await Cluster.start({ members: 1, dataDir, storeEngine });
      const { endpoints } = cluster;
      const run = async (...args: readonly string[]): Promise<string> => {
        const response = await etcdctl({
          binary,
          endpoints,
          args: ["--command-timeout=60s", ...args],
        });
        assert.equal(response.code, 0, response.stderr);
        return response.stdout;
      };
      const status = async (): Promise<Record<"dbSize" | "dbSizeInUse", number>> =>
        JSON.parse(await run("endpoint", "status", "-w", "json"))[0].Status;

      const client = connect(`ws://${endpoints[0]}`);
      const value = new Uint8Array(valueBytes).fill(7);
      await Promise.all(Array.from({ length: keyCount }, (_, i) => client.put(`gone/${i}`, value)));
      await client.put("left", "here");
      await client.delete({ prefix: "gone/" });
      client.close();
      await run("compaction", `${keyCount + 3}`, "--physical");
      const before = { ...(await status()), file: storeBytes() };
      assert.ok(before.file > keyCount * valueBytes, `${before.file} bytes`);

      assert.match(await run("defrag"), /^Finished defragmenting etcd member\[.*\]\n$/);

      const after = { ...(await status()), file: storeBytes() };
      assert.ok(after.file < before.file / 10, `${before.file} to ${after.file} bytes`);
      assert.ok(after.dbSize <= after.file && after.dbSizeInUse <= after.dbSize);
      assert.equal(await run("get", "left"), "left\nhere\n");
    }

    await using again = await Cluster.start({ members: 1, dataDir, storeEngine });
    const client = connect(`ws://${again.endpoints[0]}`);
    assert.equal((await client.get("left"))?.text(), "here");
    assert.equal((await client.getAll({ prefix: "gone/" })).pairs.length, 0);
    client.close();
  },
);
