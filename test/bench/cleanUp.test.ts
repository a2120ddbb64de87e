// The harness's own clean-up must not disturb the next measurement.
import assert from "node:assert/strict";
import fs from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { ProcessCluster } from "../../bench/harness/processCluster.ts";
import { tempDir } from "../../bench/harness/tempDir.ts";

const skip = process.platform === "win32" && "Windows cannot sync a directory";

test("closing a cluster syncs the removal of its data", { skip }, async (t) => {
  const parentDir = tempDir();
  const cluster = await ProcessCluster.unstarted({ members: 1, parentDir });
  fs.writeFileSync(join(cluster.folder, "data"), "data");

  const syncs: object[] = [];
  t.mock.method(fs, "fsyncSync", (fd: number) => {
    syncs.push({ inode: fs.fstatSync(fd).ino, names: fs.readdirSync(parentDir) });
  });
  await cluster[Symbol.asyncDispose]();

  assert.deepEqual(syncs, [{ inode: fs.statSync(parentDir).ino, names: [] }]);
});
