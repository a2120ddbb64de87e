// A leader's expiries and checkpoints whose proposals time out.
import assert from "node:assert/strict";
import { test } from "node:test";
import { errTimeout } from "../../../src/base/errors.ts";
import { defaultTiming } from "../../../src/member/events.ts";
import { LeaseTerm } from "../../../src/member/leases/leaseTerm.ts";
import { CommandKind } from "../../../src/state/apply/command.ts";
import { followerOf, grant, lease, started, tickMs } from "./support.ts";

/** A leader's term with one lease, whose proposals are never applied. */
function stalledTerm(ttlSec: number, checkpointPeriodSec: number) {
  const cluster = started();
  const { service, internals } = followerOf(cluster);
  grant(cluster.leader(), lease, ttlSec);
  cluster.settle();

  let nowMs = 0;
  const proposals: { kind: CommandKind; timeOut(): void }[] = [];
  const term = new LeaseTerm({
    term: service.term,
    lessor: internals.applier.lessor,
    clock: { nowMs: () => nowMs },
    timing: defaultTiming,
    checkpointPeriodSec,
    applied: () => internals.applier.applied,
    propose: (kind, _body, completion) =>
      void proposals.push({ kind, timeOut: () => completion.onRejected(errTimeout) }),
    onSettled() {},
    onExpired: undefined,
  });

  const nextProposal = () => {
    for (let ticks = 0; ticks < 100 && proposals.length === 0; ticks++) {
      nowMs += tickMs;
      term.tick();
    }
    return proposals.shift() ?? assert.fail("nothing was proposed");
  };
  return { term, nextProposal };
}

for (const { name, kind, ttlSec, periodSec } of [
  { name: "an expiry", kind: CommandKind.leaseExpire, ttlSec: 2, periodSec: 300 },
  { name: "a checkpoint", kind: CommandKind.leaseCheckpoint, ttlSec: 60, periodSec: 2 },
] as const) {
  test(`${name} that has timed out is repeated, and blocks renewals since it may still be applied`, () => {
    const { term, nextProposal } = stalledTerm(ttlSec, periodSec);

    for (let i = 0; i < 3; i++) {
      const proposal = nextProposal();
      assert.equal(proposal.kind, kind);
      proposal.timeOut();
    }

    assert.equal(term.renew(lease), "wait");
  });
}
