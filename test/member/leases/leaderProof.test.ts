// How long a quorum round allows a leader to renew leases without another one.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Term } from "../../../src/base/brand.ts";
import { LeaderProof } from "../../../src/member/leases/leaderProof.ts";

test("a proof counts from the start of its round, only in its term, and is renewed at half time", () => {
  let nowMs = 120;
  const proof = new LeaderProof({
    clock: { nowMs: () => nowMs },
    graceMs: 100,
    requestTurn: () => {},
  });
  proof.onConfirmed(Term(2), 100);
  assert.equal(proof.holds(Term(3)), false);
  for (const [ms, holds, isDue] of [
    [150, true, false],
    [151, true, true],
    [200, true, true],
    [201, false, true],
  ] as const) {
    nowMs = ms;
    assert.deepEqual([proof.holds(Term(2)), proof.isDue], [holds, isDue], `${ms}`);
  }
  proof.onRoundStarted();
  assert.equal(proof.isDue, false);
  proof.onRoundEnded();
  assert.equal(proof.isDue, true);
  proof.onConfirmed(Term(2), nowMs);
  proof.end();
  assert.deepEqual([proof.holds(Term(2)), proof.isDue], [false, false]);
});
