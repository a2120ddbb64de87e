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

  for (const { ms, holds, isDue } of [
    { ms: 150, holds: true, isDue: false },
    { ms: 151, holds: true, isDue: true },
    { ms: 200, holds: true, isDue: true },
    { ms: 201, holds: false, isDue: true },
  ]) {
    nowMs = ms;
    assert.deepEqual(
      { holds: proof.holds(Term(2)), isDue: proof.isDue },
      { holds, isDue },
      `${ms}`,
    );
  }

  proof.onRoundStarted();
  assert.equal(proof.isDue, false);

  proof.onRoundEnded();
  assert.equal(proof.isDue, true);

  proof.onConfirmed(Term(2), nowMs);
  proof.end();
  assert.deepEqual(
    { holds: proof.holds(Term(2)), isDue: proof.isDue },
    { holds: false, isDue: false },
  );
});
