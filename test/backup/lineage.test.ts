// How a recovered cluster proves its origin.
import assert from "node:assert/strict";
import { test } from "node:test";
import { detectClusterOrigin, recoveredClusterId } from "../../src/backup/lineage.ts";

test("the ID of a recovered cluster is new each time, and matches only its backup", () => {
  const ids = Array.from({ length: 64 }, () => recoveredClusterId({ backupId: "a" }).toString(16));
  assert.notEqual(ids[0], ids[1]);
  for (const id of ids) assert.equal(detectClusterOrigin({ backupId: "a" }, id), "recovery", id);
  assert.equal(detectClusterOrigin({ backupId: "b" }, ids[0] ?? ""), undefined);
  assert.equal(detectClusterOrigin({ backupId: "a" }, "1"), undefined);
});

test("the ID of a drill differs from that of a recovery", () => {
  const id = recoveredClusterId({ backupId: "a" }, "drill").toString(16);
  assert.equal(detectClusterOrigin({ backupId: "a" }, id), "drill");
});
