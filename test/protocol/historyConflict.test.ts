// The description of histories that all accept writes.
import assert from "node:assert/strict";
import { test } from "node:test";
import { describeConflict, type ServingHistory } from "../../src/protocol/historyConflict.ts";

function sideOf(historyId: string, members: string, ...names: readonly string[]): ServingHistory {
  const running = names.map((name) => ({ name, url: `http://${name}` }));
  return { historyId, members, running, origin: undefined, revision: undefined };
}

test("each side has the members that any report knows to run on it, and the rest is unknown", () => {
  const former = "m1, m2, m3, m4, m5";
  const reports = [
    sideOf("a", "m1", "m1"),
    sideOf("b", former, "m4", "m3"),
    sideOf("b", former, "m2", "m3"),
  ];

  assert.equal(
    describeConflict(reports),
    "Different histories of this cluster accept writes, and do not share them: one with m1 (history a) at http://m1, and one with m2, m3, m4 (history b) at http://m2, http://m3, http://m4. It is unknown on which side, if any, these members run: m5.",
  );
});

test("the member list of an earlier release is not presented as a side", () => {
  const reports = [sideOf("a", "m1", "m1"), sideOf("b", "m1, m2, m3")];

  assert.match(
    describeConflict(reports) ?? "",
    /one with unknown members \(history b\)\. It is unknown .* run: m2, m3\.$/,
  );
});
