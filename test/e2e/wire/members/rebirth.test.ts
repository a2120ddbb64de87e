// A voter may lose its disk before its log ID is committed, and all its peers may restart before it
// returns. It still must not vote again.
import assert from "node:assert/strict";
import { readdirSync, rmSync } from "node:fs";
import { test } from "node:test";
import type { Child } from "../../../../bench/harness/child.ts";
import { ProcessCluster } from "../../../../bench/harness/processCluster.ts";
import { logIdsFileName } from "../../../../src/storage/directory/logIdsFile.ts";
import { onEngines } from "../../../support/servers/onEngines.ts";
import { retryTransient } from "../../../support/turns.ts";

test("a voter with a replaced log is detected from the stored log ID", async () => {
  // Two members of five cannot commit, so no log contains a log ID.
  await using cluster = await ProcessCluster.unstarted({ members: 5, member: onEngines() });
  const start = (name: string): Child => cluster.member(name).launch();
  const first = [start("m1"), start("m2")];
  await retryTransient(async () => {
    const files = readdirSync(cluster.member("m1").dataDir, { recursive: true, encoding: "utf8" });
    assert.ok(files.some((file) => file.endsWith(logIdsFileName)));
  }, "m1 stores the log ID of m2");

  await Promise.all(first.map((child) => child.kill9()));
  rmSync(cluster.member("m2").dataDir, { recursive: true });
  start("m1");
  const emptied = start("m2");

  assert.equal(await emptied.ended({ timeoutMs: 60_000 }), "ended with 78");
  assert.match(emptied.output, /knows this member with a different data directory/);
});
