// How a recovered cluster proves its origin.
import assert from "node:assert/strict";
import { test } from "node:test";
import { isRecoveredFrom, recoveredClusterId } from "../../src/backup/lineage.ts";

test("the ID of a recovered cluster is new each time, and matches only its backup", () => {
  const ids = Array.from({ length: 64 }, () => recoveredClusterId({ backupId: "a" }).toString(16));
  assert.notEqual(ids[0], ids[1]);
  for (const id of ids) assert.ok(isRecoveredFrom({ backupId: "a" }, id), id);
  assert.equal(isRecoveredFrom({ backupId: "b" }, ids[0] ?? ""), false);
  assert.equal(isRecoveredFrom({ backupId: "a" }, "1"), false);
});
