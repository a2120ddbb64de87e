// What a member holds back, and for how long: near peers answer before it is noticed, far ones are
// not waited for.
import assert from "node:assert/strict";
import { test } from "node:test";
import { MemberId, Term } from "../../../src/base/brand.ts";
import { Pending } from "../../../src/member/turn/pending.ts";
import { holdMsMax, holdMsMin, Rounds } from "../../../src/member/turn/rounds.ts";
import { defaultSpacingBounds, Spacing } from "../../../src/member/turn/spacing.ts";
import { CommandKind } from "../../../src/state/apply/command.ts";

const self = MemberId(1n);
const caller = { onOutcome: () => {}, onRejected: () => {} };

function setUp() {
  const raft = {
    isCommitting: false,
    uncommittedBytes: 0,
    role: "follower" as const,
    step: () => void forwarded++,
    setDeferring: () => {},
    releaseDeferred: () => {},
    allowHolding: () => {},
    peerCount: 0,
  };
  let forwarded = 0;
  let nowMs = 0;
  const proposed: number[] = [];
  const wakes: number[] = [];

  const pending = new Pending({
    self,
    incarnation: 1,
    tickMs: 100,
    waitTicksMax: 70,
    resendTicksMin: 20,
    propose: (datas) => {
      proposed.push(datas.length);
      raft.isCommitting = true;
      return true;
    },
  });
  const clock = { nowMs: () => nowMs };
  const rounds = new Rounds({
    raft,
    pending,
    deferMs: 0,
    spacing: new Spacing({ clock, bounds: defaultSpacingBounds, threadTimes: undefined }),
    clock,
    wakeIn: (ms) => void wakes.push(ms),
  });

  return {
    raft,
    pending,
    rounds,
    proposed,
    wakes,
    forwards: () => forwarded,
    /** Commands of 100 bytes. */
    add: (count: number) => {
      for (let i = 0; i < count; i++) pending.add(CommandKind.put, new Uint8Array(100), caller);
    },
    pass: (ms: number) => {
      nowMs += ms;
    },
    turn: () => {
      const before = proposed.length;
      rounds.begin();
      rounds.wakeWhenDue();
      return proposed.length > before;
    },
  };
}

test("a leader delays proposals while a round is recent, and small proposals slightly longer", () => {
  const { raft, rounds, add, pass, turn, wakes } = setUp();
  add(10);
  assert.ok(turn(), "nothing is on its way: it leaves at once");

  raft.uncommittedBytes = 1_000;
  add(9);
  assert.ok(!turn(), "a near peer would answer soon");
  assert.deepEqual(wakes, [holdMsMin], "and if not, it is looked at again");

  pass(holdMsMin);
  assert.ok(rounds.isDue);
  assert.ok(turn(), "nobody waits for a far one");

  raft.uncommittedBytes = 1_900;
  pass(holdMsMin);
  add(2);
  assert.ok(!turn(), "too little for a round of its own");

  pass(wakes.at(-1) ?? 0);
  assert.ok(rounds.isDue, "but not for long");

  raft.uncommittedBytes = 0;
  raft.isCommitting = false;
  assert.ok(rounds.isDue, "all is committed");
});

test("delayed proposals, including forwarded ones, are all released after the longest hold", () => {
  const { raft, rounds, add, pass, turn, forwards } = setUp();
  add(10);
  turn();
  raft.uncommittedBytes = 1_000;
  const forward = (bytes: number) =>
    rounds.addForward({
      kind: "forward",
      from: MemberId(2n),
      to: self,
      term: Term(0),
      datas: [new Uint8Array(bytes)],
    });

  forward(400);
  pass(holdMsMin);
  turn();
  assert.equal(forwards(), 0);

  forward(100);
  turn();
  assert.equal(forwards(), 2);

  forward(1);
  pass(holdMsMax);
  turn();
  assert.equal(forwards(), 3);
});

test("a follower holds a third batch, and further ones ever longer", () => {
  const { raft, add, pass, turn, proposed } = setUp();
  const asFollower = (): boolean => {
    const went = turn();
    raft.isCommitting = false;
    return went;
  };

  for (let i = 0; i < 2; i++) {
    add(1);
    assert.ok(asFollower());
  }

  add(50);
  assert.ok(!asFollower(), "two are enough while answers are near");

  for (let ms = 0; ms < 400; ms++) {
    pass(1);
    if (asFollower()) add(50);
  }
  // With n batches in progress, the next waits for about 2n ms.
  assert.ok(Math.abs(proposed.length - Math.sqrt(400)) <= 3, `${proposed.length} batches`);
});
