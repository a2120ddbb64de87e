// Which members of a restored cluster hold its data from their first start.
import assert from "node:assert/strict";
import { test } from "node:test";
import type { MemberContext } from "../../src/member/context.ts";
import { type CatchUpStep, InitialCatchUp } from "../../src/member/initialCatchUp.ts";
import type { DiskSpace } from "../../src/member/space/diskSpace.ts";

/** The step of a member that has applied its whole log, in which it has this record. */
function findStep(record: { name: string; logId: number }): CatchUpStep | undefined {
  const id = 1n;
  const members = new Map([[id, record]]);
  const context = {
    identity: { id, attributes: { logId: 7 } },
    hasLostStore: false,
    raft: { log: { commit: 5, last: 5, term: () => 1 } },
    state: { current: { applied: 5, appliedTerm: 1, restored: {}, historyId: "h", members } },
  };
  return new InitialCatchUp(context as unknown as MemberContext, { isFull: false } as DiskSpace)
    .step;
}

test("a member that a restore has named serves before it has published its log", () => {
  assert.equal(findStep({ name: "m1", logId: 0 }), undefined);
});

test("a member that is added to a restored cluster waits until it has published its log", () => {
  assert.equal(findStep({ name: "", logId: 0 }), "join");
  assert.equal(findStep({ name: "m4", logId: 7 }), undefined);
});
