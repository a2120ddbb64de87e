// When a member considers its disk slow.
import assert from "node:assert/strict";
import { test } from "node:test";
import { LogIndex, noMember, Term } from "../../src/base/brand.ts";
import { Durability } from "../../src/raft/durability.ts";

const state = { index: LogIndex(0), term: Term(1), vote: noMember };

test("a write that completes together with a slow one does not make the disk count as fast", () => {
  const durability = new Durability(state);
  const writes = [0, 3].map((tick) => durability.begin({ ...state, tick }));
  for (const write of writes) durability.complete(write, 3);
  assert.equal(durability.isSlow(3), true);
});

test("a disk counts as fast after one fast write, even if writes always overlap", () => {
  const durability = new Durability(state);
  const begin = (tick: number): number => durability.begin({ ...state, tick });

  const slow = begin(0);
  const overlapping = begin(3);
  durability.complete(slow, 3);
  const fast = begin(3);
  durability.complete(overlapping, 3);
  begin(3);
  assert.equal(durability.isSlow(3), true);

  durability.complete(fast, 4);
  assert.equal(durability.isSlow(4), false);
});
