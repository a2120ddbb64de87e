// The lineage that a member derives from its origins.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Term } from "../../../src/base/brand.ts";
import { Prng } from "../../../src/base/prng.ts";
import {
  initialHistoryId,
  originIdText,
  renewedHistoryId,
} from "../../../src/state/apply/originRecords/historyId.ts";
import {
  ancestorOrigins,
  drillOrigins,
  lineageAmong,
} from "../../../src/state/apply/originRecords/lineage.ts";

const random = new Prng(1);
const history = initialHistoryId(Term(1), random);
const historyId = originIdText(history);
const ancestor = "00000000000000a1";

test("a cluster that began empty has only its own history", () => {
  assert.deepEqual(lineageAmong([history], false), [historyId]);
});

test("a forced cluster keeps its former history and its ancestors", () => {
  const forced = renewedHistoryId(Term(2), random);
  const origins = [...ancestorOrigins([ancestor]), history, forced];

  assert.deepEqual(lineageAmong(origins, true), [originIdText(forced), historyId, ancestor]);
});

test("a cluster that was restored from a file without a lineage has none", () => {
  assert.deepEqual(lineageAmong([history], true), []);
});

test("a drill has only its own history", () => {
  assert.deepEqual(lineageAmong([...drillOrigins, history], true), [historyId]);
});

test("after many restores, a lineage has the latest histories and the first one", () => {
  let lineage = [historyId];
  for (let i = 0; i < 40; i++) {
    const next = initialHistoryId(Term(1), random);
    const [previous] = lineage;
    lineage = lineageAmong([...ancestorOrigins(lineage), next], true);
    assert.deepEqual(lineage.slice(0, 2), [originIdText(next), previous]);
  }

  assert.equal(lineage.length, 16);
  assert.equal(lineage.at(-1), historyId);
});
