// A whole cluster with its logs on another disk: a folder for each member, found again without
// being named.

import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { Cluster } from "../../src/cluster/cluster.ts";
import { stableTiming as timing } from "../support/timing.ts";

const folder = tempDir();

test("each member keeps its log in its own directory under walDir and remembers the location", async () => {
  const dataDir = join(folder, "data");
  const walDir = join(folder, "fast");

  const first = await Cluster.start({ timing, members: 3, dataDir, walDir });
  const client = first.client();
  await client.put("kept", "yes");
  await first.close();

  const names = first.members.map(({ id }) => `member-${id.toString(16).padStart(16, "0")}`);
  assert.deepEqual(readdirSync(walDir).sort(), names.sort());
  for (const name of names) assert.ok(!readdirSync(join(dataDir, name)).includes("log"), name);

  const second = await Cluster.start({ timing, dataDir });
  assert.equal((await second.client().get("kept"))?.text(), "yes");
  await second.close();
});

test("walDir is rejected without dataDir", async () => {
  await assert.rejects(Cluster.start({ walDir: folder }), /walDir requires dataDir/);
});
