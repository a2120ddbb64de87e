// Proposals that wait: batches per turn, outcomes by position, repeats, bounds, time-outs.

import assert from "node:assert/strict";
import test from "node:test";
import { MemberId, Revision } from "../../../src/base/brand.ts";
import {
  type EtcdError,
  errCanceled,
  errStopped,
  errTimeout,
  errTimeoutLeaderFail,
} from "../../../src/base/errors.ts";
import { firstSequence, voidAfter } from "../../../src/member/ordering/stamps.ts";
import type { ProposalCompletion } from "../../../src/member/service.ts";
import {
  batchBytesMax,
  completeAll,
  forwardBytesPerTick,
  Pending,
  type ProposeBatches,
  proposalBytesMax,
} from "../../../src/member/turn/pending.ts";
import { BatchTimes } from "../../../src/server/tracing/batchTimes.ts";
import { batchOrigin, CommandKind, forEachCommand } from "../../../src/state/apply/command.ts";
import type { Outcome } from "../../../src/state/apply/outcome.ts";

class Caller implements ProposalCompletion {
  outcome: Outcome | undefined;
  error: EtcdError | undefined;

  onOutcome(outcome: Outcome): void {
    assert.equal(this.outcome ?? this.error, undefined, "answered once");
    this.outcome = outcome;
  }

  onRejected(error: EtcdError): void {
    assert.equal(this.outcome ?? this.error, undefined, "answered once");
    this.error = error;
  }
}

const self = MemberId(7n);
const body = (text: string): Uint8Array => Buffer.from(text);
const put = (revision: number): Outcome => ({
  kind: "put",
  revision: Revision(revision),
  prevRow: undefined,
});

/** Batches go to a leader elsewhere: their outcome is not known yet. */
const into =
  (proposed: Uint8Array[]): ProposeBatches =>
  (datas) => {
    proposed.push(...datas);
    return false;
  };

const waitTicksMax = 70;
const resendTicksMin = 20;

const options = {
  self,
  incarnation: 3,
  tickMs: 100,
  waitTicksMax,
  resendTicksMin,
  propose: () => false,
};

function setUp(): { pending: Pending; proposed: Uint8Array[] } {
  const proposed: Uint8Array[] = [];
  const pending = new Pending({ ...options, propose: into(proposed) });
  return { pending, proposed };
}

function at<T>(items: readonly T[], index: number): T {
  const item = items[index];
  assert.ok(item !== undefined, `nothing at ${index}`);
  return item;
}

test("the commands of one turn form one batch and receive their outcomes by position", () => {
  const { pending, proposed } = setUp();
  const callers = [new Caller(), new Caller()];

  pending.add(CommandKind.put, body("a"), at(callers, 0));
  pending.add(CommandKind.txn, body("bc"), at(callers, 1));
  pending.proposeTurn();
  assert.equal(proposed.length, 1);

  const data = at(proposed, 0);
  assert.deepEqual(batchOrigin(data), {
    member: self,
    incarnation: 3,
    sequence: firstSequence + 1,
  });
  const seen: string[] = [];
  forEachCommand(data, (kind, from, to) =>
    seen.push(`${kind}:${Buffer.from(data.subarray(from, to))}`),
  );
  assert.deepEqual(seen, [`${CommandKind.put}:a`, `${CommandKind.txn}:bc`]);

  assert.equal(pending.onCommitted(data, 1), true);
  completeAll(pending.take(data) ?? [], [put(2), put(3)]);
  assert.deepEqual(
    callers.map((caller) => caller.outcome),
    [put(2), put(3)],
  );
  assert.equal(pending.commands, 0);
  assert.equal(pending.take(data), undefined, "an outcome is given once");
});

test("a batch of another member or an earlier incarnation completes no pending command", () => {
  const { pending, proposed } = setUp();
  pending.add(CommandKind.put, body("a"), new Caller());
  pending.proposeTurn();

  for (const other of [
    new Pending({ ...options, self: MemberId(8n) }),
    new Pending({ ...options, incarnation: 4 }),
  ]) {
    other.add(CommandKind.put, body("x"), new Caller());
    other.proposeTurn();
    assert.equal(other.onCommitted(at(proposed, 0), 1), false);
  }
});

test("a large turn is cut into several entries, in order", () => {
  const { pending, proposed } = setUp();
  const big = new Uint8Array(batchBytesMax / 2 + 1);
  for (let i = 0; i < 3; i++) pending.add(CommandKind.put, big, new Caller());

  pending.proposeTurn();
  assert.deepEqual(
    proposed.map((data) => batchOrigin(data).sequence - firstSequence),
    [1, 2, 3],
  );
});

test("pending batches are proposed in order, in groups that fit into a message", () => {
  const pieces: (readonly Uint8Array[])[] = [];
  const propose: ProposeBatches = (datas) => {
    pieces.push(datas);
    return false;
  };
  const pending = new Pending({ ...options, propose });
  const big = new Uint8Array(batchBytesMax - 64);
  const count = (3 * proposalBytesMax) / batchBytesMax;
  for (let i = 0; i < count; i++) pending.add(CommandKind.put, big, new Caller());

  for (const send of ["proposeTurn", "onLeader"] as const) {
    pieces.length = 0;
    pending[send]();
    for (const piece of pieces) {
      const bytes = piece.reduce((sum, data) => sum + data.length, 0);
      assert.ok(bytes <= proposalBytesMax, `${send}: ${bytes} bytes at once`);
    }
    assert.deepEqual(
      pieces.flat().map((data) => batchOrigin(data).sequence - firstSequence),
      Array.from({ length: count }, (_, i) => i + 1),
      send,
    );
  }
});

test("other commands in flight do not extend the timeout of a command", () => {
  const { pending } = setUp();
  const callers = Array.from({ length: 5 }, () => new Caller());
  const endedAt = new Map<Caller, number>();

  for (let tick = 0; tick < 200; tick++) {
    const caller = callers[tick];
    if (caller) pending.add(CommandKind.put, body("a"), caller);
    pending.proposeTurn();
    pending.tick();
    for (const each of callers) {
      if (each.error && !endedAt.has(each)) endedAt.set(each, tick + 1);
    }
  }

  assert.deepEqual(
    callers.map((caller) => endedAt.get(caller)),
    callers.map((_, addedAt) => addedAt + waitTicksMax),
  );
  assert.equal(pending.commands, 0);
});

test("all pending batches are resent to a new leader, unchanged and in order", () => {
  const { pending, proposed } = setUp();
  for (const text of ["a", "b"]) {
    pending.add(CommandKind.put, body(text), new Caller());
    pending.proposeTurn();
  }
  const first = proposed.splice(0);

  pending.onLeader();
  assert.deepEqual(proposed, first);
});

test("an unacknowledged batch is resent with backoff until it times out", () => {
  const { pending, proposed } = setUp();
  const caller = new Caller();
  pending.add(CommandKind.put, body("a"), caller);
  pending.proposeTurn();

  const sentAt: number[] = [];
  for (let tick = 1; tick <= waitTicksMax; tick++) {
    const before = proposed.length;
    pending.tick();
    if (proposed.length > before) sentAt.push(tick);
  }

  assert.deepEqual(sentAt, [resendTicksMin, 3 * resendTicksMin]);
  assert.equal(caller.error, errTimeout);
  assert.equal(pending.commands, 0);
});

test("a batch that is sent to a new leader does not wait longer for its next attempt", () => {
  const { pending, proposed } = setUp();
  pending.add(CommandKind.put, body("a"), new Caller());
  pending.proposeTurn();

  pending.onLeader();
  for (let tick = 1; tick <= resendTicksMin; tick++) pending.tick();

  assert.equal(proposed.length, 3);
});

test("a batch in the leader's own log is resent only after a leader change", () => {
  const proposed: Uint8Array[] = [];
  const appendToOwnLog: ProposeBatches = (datas) => {
    proposed.push(...datas);
    return true;
  };
  const pending = new Pending({ ...options, propose: appendToOwnLog });
  pending.add(CommandKind.put, body("a"), new Caller());
  pending.proposeTurn();

  for (let tick = 1; tick < waitTicksMax; tick++) pending.tick();
  assert.equal(proposed.length, 1);

  pending.onLeader();
  assert.equal(proposed.length, 2);
});

test("a leader repeats a batch that it has refused in each tick, until it accepts it", () => {
  let attempts = 0;
  const pending = new Pending({ ...options, isLeader: () => true, propose: () => ++attempts > 2 });
  pending.add(CommandKind.put, body("a"), new Caller());
  pending.proposeTurn();

  pending.tick();
  pending.tick();
  assert.equal(attempts, 3);

  for (let tick = 3; tick < 70; tick++) pending.tick();
  assert.equal(attempts, 3);
});

test("a large batch is resent only after the time that a slow link needs for it", () => {
  const { pending, proposed } = setUp();
  const slowTicks = 30;
  pending.add(CommandKind.put, new Uint8Array(slowTicks * forwardBytesPerTick), new Caller());
  pending.proposeTurn();

  for (let tick = 1; tick < resendTicksMin + slowTicks; tick++) pending.tick();
  assert.equal(proposed.length, 1);

  pending.tick();
  assert.equal(proposed.length, 2);
});

test("the timeout error reports an election that occurred during the wait", () => {
  const { pending } = setUp();
  const caller = new Caller();
  pending.add(CommandKind.put, body("a"), caller);
  pending.proposeTurn();

  pending.onLeader();
  for (let tick = 1; tick <= waitTicksMax; tick++) pending.tick();

  assert.equal(caller.error, errTimeoutLeaderFail);
});

test("an overtaken batch is proposed again with a new sequence number while its callers wait", () => {
  const { pending, proposed } = setUp();
  const caller = new Caller();
  pending.add(CommandKind.put, body("a"), caller);
  pending.proposeTurn();
  const first = at(proposed, 0);

  pending.renew(first);
  pending.proposeTurn();
  const second = at(proposed, 1);
  assert.equal(batchOrigin(second).sequence, firstSequence + 2);
  assert.equal(pending.take(first), undefined);

  completeAll(pending.take(second) ?? [], [put(9)]);
  assert.deepEqual(caller.outcome, put(9));
});

test("an overtaken batch is proposed again without its cancelled commands", () => {
  const { pending, proposed } = setUp();
  const cancelled = Object.assign(new Caller(), { call: { cancelled: false } });
  const kept = new Caller();
  pending.add(CommandKind.put, body("a"), cancelled);
  pending.add(CommandKind.put, body("b"), kept);
  pending.proposeTurn();

  cancelled.call.cancelled = true;
  pending.renew(at(proposed, 0));
  pending.proposeTurn();
  const renewed = at(proposed, 1);
  const bodies: string[] = [];
  forEachCommand(renewed, (_, from, to) => bodies.push(`${renewed.subarray(from, to)}`));
  completeAll(pending.take(renewed) ?? [], [put(9)]);

  assert.deepEqual(bodies, ["b"]);
  assert.deepEqual(cancelled.error, errCanceled);
  assert.deepEqual(kept.outcome, put(9));
  assert.equal(pending.commands, 0);
  assert.equal(pending.inFlightBytes, 0);
});

test("stopping rejects both proposed and queued commands", () => {
  const { pending } = setUp();
  const callers = [new Caller(), new Caller()];
  pending.add(CommandKind.put, body("a"), at(callers, 0));
  pending.proposeTurn();
  pending.add(CommandKind.put, body("b"), at(callers, 1));

  pending.rejectAll(errStopped);

  assert.deepEqual(
    callers.map((caller) => caller.error),
    [errStopped, errStopped],
  );
});

test("a snapshot fails only the batches that it may contain, and reports their possible effect", () => {
  const { pending } = setUp();
  const affected: number[] = [];
  const callers = [1, 2].map((sequence) => {
    const call = { cancelled: false, onPossibleEffect: () => void affected.push(sequence) };
    const caller = Object.assign(new Caller(), { call });
    pending.add(CommandKind.put, body("a"), caller);
    pending.proposeTurn();
    return caller;
  });

  pending.onStateReplaced({ incarnation: 2, sequence: 9 });
  pending.onStateReplaced({ incarnation: 3, sequence: firstSequence + 1 });

  assert.deepEqual(
    callers.map(({ error }) => error),
    [errTimeoutLeaderFail, undefined],
  );
  assert.deepEqual(affected, [1]);
});

test("a former leader repeats a batch that was lost on its way to the new one", () => {
  let attempts = 0;
  // Only the first attempt reaches a leader's log: the member's own.
  const pending = new Pending({ ...options, propose: () => ++attempts === 1 });
  pending.add(CommandKind.put, body("a"), new Caller());
  pending.proposeTurn();

  pending.onLeader();
  for (let tick = 1; tick <= resendTicksMin; tick++) pending.tick();

  assert.equal(attempts, 3);
});

test("a command of an overtaken batch keeps its own timeout", () => {
  const { pending, proposed } = setUp();
  const early = new Caller();
  const late = new Caller();
  for (let tick = 1; tick < waitTicksMax; tick++) pending.tick();
  const windowCost = 0;
  const earlyArrivalTick = 0;
  pending.add(CommandKind.put, body("a"), early, windowCost, earlyArrivalTick);
  pending.add(CommandKind.put, body("b"), late);
  pending.proposeTurn();

  pending.tick();
  pending.renew(at(proposed, 0));
  pending.proposeTurn();
  pending.tick();

  assert.deepEqual(
    { early: early.error, late: late.error },
    { early: errTimeout, late: undefined },
  );
});

test("a member that was resumed from an old image continues after its last applied batch", () => {
  const { pending, proposed } = setUp();
  pending.add(CommandKind.put, body("a"), new Caller());
  pending.proposeTurn();

  pending.renew(at(proposed, 0), { incarnation: 5, sequence: firstSequence + 8 });
  pending.proposeTurn();

  assert.deepEqual(batchOrigin(at(proposed, 1)), {
    member: self,
    incarnation: 5,
    sequence: firstSequence + 9,
  });
});

/** A caller whose client can cancel. */
class ClientCaller extends Caller {
  readonly call = { cancelled: false };
  outlivesCall = false;
}

function addPuts(pending: Pending, texts: readonly string[]): readonly ClientCaller[] {
  return texts.map((text) => {
    const caller = new ClientCaller();
    pending.add(CommandKind.put, body(text), caller);
    return caller;
  });
}

function bodiesOf(data: Uint8Array): readonly string[] {
  const bodies: string[] = [];
  forEachCommand(data, (_, from, to) => {
    bodies.push(Buffer.from(data.subarray(from, to)).toString());
  });
  return bodies;
}

for (const copy of [0, 1, 2]) {
  test(`a repeated batch lacks its cancelled commands, and copy ${copy} can be applied`, () => {
    const { pending, proposed } = setUp();
    const texts = ["a", "b", "c"];
    const callers = addPuts(pending, texts);
    pending.proposeTurn();

    for (const position of [1, 0]) {
      at(callers, position).call.cancelled = true;
      pending.onLeader();
    }
    assert.deepEqual(proposed.map(bodiesOf), [texts, ["a", "c"], ["c"]]);
    assert.deepEqual(batchOrigin(at(proposed, 2)), batchOrigin(at(proposed, 0)));

    const applied = at(proposed, copy);
    const expected = callers.filter((_, i) => bodiesOf(applied).includes(at(texts, i)));
    assert.deepEqual(pending.take(Buffer.from(applied)), expected);
    for (const caller of callers) {
      assert.equal(caller.error, expected.includes(caller) ? undefined : errCanceled);
    }
    assert.equal(pending.commands, 0);
  });
}

test("a void renews the awaited commands and cancelled revocations, also of the open batch", () => {
  const { pending, proposed } = setUp();
  const sent = addPuts(pending, ["awaited", "cancelled", "revocation"]);
  pending.proposeTurn();
  const open = addPuts(pending, ["open and awaited", "open and cancelled"]);

  for (const caller of [at(sent, 1), at(sent, 2), at(open, 1)]) caller.call.cancelled = true;
  at(sent, 2).outlivesCall = true;
  const voidStamp = voidAfter({ incarnation: 3, sequence: firstSequence });
  pending.onLastBatch(voidStamp);
  pending.proposeTurn();

  const renewed = proposed.slice(1);
  assert.deepEqual(renewed.map(bodiesOf), [["awaited", "revocation"], ["open and awaited"]]);
  assert.equal(batchOrigin(at(renewed, 0)).sequence, voidStamp.sequence + 1);
});

test("after a start, the commands of clients wait until an empty batch is applied", () => {
  const proposed: Uint8Array[] = [];
  const pending = new Pending({ ...options, isStartLogged: false, propose: into(proposed) });
  const callers = addPuts(pending, ["awaited", "cancelled"]);

  pending.proposeTurn();
  pending.onLastBatch({ incarnation: 2, sequence: firstSequence + 9 });
  pending.onLeader();
  assert.deepEqual(proposed.map(bodiesOf), [[], []]);

  at(callers, 1).call.cancelled = true;
  pending.onLastBatch(batchOrigin(at(proposed, 0)));
  pending.proposeTurn();
  assert.deepEqual(proposed.map(bodiesOf), [[], [], ["awaited"]]);
});

test("tracing has the times of the first batch after a start, whose stamp is renewed", () => {
  const proposed: Uint8Array[] = [];
  const pending = new Pending({ ...options, isStartLogged: false, propose: into(proposed) });
  const times = new BatchTimes({ nowMs: () => 5 }, { id: self, incarnation: options.incarnation });
  pending.observer = times;
  addPuts(pending, ["first"]);

  pending.proposeTurn();
  pending.onLastBatch(batchOrigin(at(proposed, 0)));
  pending.proposeTurn();
  pending.take(at(proposed, 1));
  assert.equal(times.answering?.appliedMs, 5);
});
