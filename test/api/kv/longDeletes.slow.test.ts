// Deletions of many keys as the KV service answers them when their rows are wanted: read behind the
// deletion, with the bytes that one response at once would have.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Headers } from "../../../src/api/header.ts";
import { KvService } from "../../../src/api/kv/kv.ts";
import {
  EtcdError,
  errCanceled,
  errTimeoutLeaderFail,
  StatusCode,
} from "../../../src/base/errors.ts";
import {
  encodeDeleteRangeResponse,
  encodeTxnResponse,
} from "../../../src/protocol/proto/encodeResponses.ts";
import { Writer } from "../../../src/protocol/proto/writer.ts";
import { collectHeldRows, type Outcome, sumRowBytes } from "../../../src/state/apply/outcome.ts";
import { defaultReadBounds } from "../../../src/state/read/readBounds.ts";
import { command, Machine, op, rangeOf, show } from "../../state/apply/support.ts";
import { callUnary } from "../../support/lentMessages.ts";
import { FakeCall, FakeMember } from "../fakeMember.ts";

const keyCount = 1_000;
const valueBytes = 2_000;
const largeValues = { count: 10, bytes: 400_000 };

const atOnce = {
  longDeletes: { keysMin: 1e9, keysPerStep: 64, batchRowsMax: 64 },
  readBounds: { ...defaultReadBounds, singleStepKeysMax: 1e9, singleStepBytesMax: 1e9 },
};

/** A machine with many keys, and one that does not take the same deletion for a long one. */
function machines(): readonly [Machine, Machine] {
  const long = new Machine({
    longDeletes: { keysMin: 10, keysPerStep: 64, batchRowsMax: 64 },
    readBounds: { ...defaultReadBounds, singleStepKeysMax: 10 },
  });
  const short = new Machine(atOnce);
  for (const machine of [long, short]) {
    for (let i = 0; i < keyCount; i++) machine.apply(command.put(`k${i}`, "v".repeat(valueBytes)));
  }
  return [long, short];
}

/** What the service does with an outcome, and the read that it asks for. */
function served(outcome: Outcome) {
  const member = new FakeMember();
  const kv = new KvService(member, new Headers(member), new Writer());
  const call = new FakeCall();
  callUnary(kv.deleteRange, call, command.delete("k", "l", true).body);
  member.proposed[0]?.completion.onOutcome(outcome);
  const [read] = member.longReads;
  assert.ok(read);
  return { member, call, read };
}

test("a large deletion returns the deleted keys in several parts", () => {
  const [long, short] = machines();
  const { member, call, read } = served(long.do(command.delete("k", "l", true)));

  let steps = 0;
  do {
    assert.equal(call.responses.length, 0, "nothing before all is read");
    // Other requests continue meanwhile.
    long.apply(command.put(`k${steps}`, "later"));
    long.applier.store.settle();
    read.onReady();
    steps++;
  } while (read.hasMore === true);

  const want = short.do(command.delete("k", "l", true));
  assert.ok(want.kind === "deleteRange" && want.held === undefined);
  const header = new Headers(member).at(want.revision);
  const bytes = encodeDeleteRangeResponse(new Writer(), header, want);
  const [response] = call.responses;
  assert.ok(response instanceof Buffer && response.equals(bytes));
  assert.ok(steps > 3 && call.partBytesMax < response.length / 2, `${steps} steps`);
});

test("a large txn responds in parts, and its ranges see only the changes that precede them", () => {
  const [long, short] = machines();
  const txn = command.txn(
    [],
    [
      op.range("k", "z", { keysOnly: true }),
      op.put("x"),
      op.delete("k1", "", true),
      op.range("k", "z", { sortOrder: 2, limit: 20 }),
      op.delete("k", "k5", true),
      op.txn([], [op.range("k", "z"), op.range("x"), op.delete("k5", "l", true)]),
      op.range("k", "z", { revision: 500, countOnly: true }),
      op.put("y"),
    ],
  );

  const { member, call, read } = served(long.do(txn));

  long.apply(command.put("k7", "later"));
  long.apply(command.compact(long.applier.revision));
  while (long.applier.store.settle());
  while (long.applier.unflushedRows > 0) long.flush();
  while (long.applier.store.sweep(1_000));

  do read.onReady();
  while (read.hasMore === true);

  const want = short.do(txn);
  assert.ok(want.kind === "txn");
  const bytes = encodeTxnResponse(new Writer(), new Headers(member).at(want.revision), want);
  const [response] = call.responses;
  assert.ok(response instanceof Buffer && response.equals(bytes));
  assert.ok(call.partBytesMax < response.length / 4);
});

test("a cancelled or oversized response stops reading and releases the history", () => {
  for (const [change, code] of [
    [{ cancelled: true }, errCanceled.code],
    [{ responseBytesMax: (keyCount * valueBytes) / 2 }, StatusCode.resourceExhausted],
  ] as const) {
    const [machine] = machines();
    const { call, read } = served(machine.do(command.delete("k", "l", true)));
    read.onReady();

    Object.assign(call, change);
    do read.onReady();
    while (read.hasMore === true);
    const [response] = call.responses;
    assert.ok(response instanceof EtcdError && response.code === code);

    while (machine.applier.store.settle());
    while (machine.applier.unflushedRows > 0) machine.flush();
    machine.apply(command.compact(machine.applier.revision));
    assert.equal(machine.applier.store.sweep(1), true);
  }
});

test("a write reports an unknown outcome if a snapshot replaces the store while its rows are read", () => {
  for (const ops of [[op.delete("k", "l", true)], [op.range("k", "l"), op.put("x")]]) {
    const machine = filled(new Machine(), largeValues);
    const { call, read } = served(machine.do(command.txn([], ops)));

    read.onReady();
    assert.equal(call.responses.length, 0);

    machine.applier.store.replaced();
    read.onReady();
    assert.ok(call.responses[0] === errTimeoutLeaderFail);
    assert.equal(read.hasMore, false);
  }
});

const digits = [..."0123456789"];

function filled(machine: Machine, { count, bytes }: { count: number; bytes: number }): Machine {
  const puts = Array.from({ length: count }, (_, i) => op.put(`k${i}`, `${i}`.padEnd(bytes)));
  machine.do(command.txn([], puts));
  return machine;
}

test("a write with large values or many operations reads a bounded amount in each step", () => {
  const many = { count: 8_000, bytes: 100 };
  for (const [{ count, bytes }, ops] of [
    [largeValues, [op.delete("k", "l", true)]],
    [largeValues, [op.range("k", "l"), op.put("k3")]],
    [largeValues, digits.flatMap((i) => [op.range(`k${i}`), op.delete(`k${i}`, "", true)])],
    [largeValues, [...digits, "new"].map((i) => op.put(`k${i}`, "", { prevKv: true }))],
    [many, digits.map((i) => op.range(`k${i}`, `k${i}a`))],
    [many, digits.map((i) => op.delete(`k${i}`, `k${i}a`, true))],
  ] as const) {
    const machine = filled(new Machine(), { count, bytes });

    const outcome = machine.do(command.txn([], ops));
    assert.ok(outcome.kind === "txn" && sumRowBytes(outcome) < (count * bytes) / 3);
    const { member, call, read } = served(outcome);

    machine.do(command.delete("k", "l"));
    machine.do(command.compact(machine.applier.revision));
    while (machine.applier.store.settle());
    while (machine.applier.unflushedRows > 0) machine.flush();
    while (machine.applier.store.sweep(1_000));
    machine.flush();

    do read.onReady();
    while (read.hasMore === true);

    const want = filled(new Machine(atOnce), { count, bytes }).do(command.txn([], ops));
    assert.ok(want.kind === "txn");
    const whole = encodeTxnResponse(new Writer(), new Headers(member).at(want.revision), want);
    const [response] = call.responses;
    assert.ok(response instanceof Buffer && response.equals(whole));
  }
});

test("the writes of a batch share the bytes that are read at once, unless their rows are small", () => {
  for (const write of [
    (key: string) => command.put(key, "", { prevKv: true }),
    (key: string) => command.delete(key, "", true),
    (key: string) => command.txn([], [op.range(key), op.put(key)]),
  ]) {
    const batch = (count: number) => Array.from({ length: count }, (_, i) => write(`k${i}`));

    const outcomes = filled(new Machine(), largeValues).apply(...batch(10));
    assert.equal(outcomes.filter((each) => collectHeldRows(each) === undefined).length, 3);

    const wanted = filled(new Machine(atOnce), largeValues).apply(...batch(10));
    assert.ok(outcomes.map(show).join() === wanted.map(show).join());

    const small = filled(new Machine(), { count: 1_000, bytes: 3_000 }).apply(...batch(1_000));
    assert.ok(small.every((each) => collectHeldRows(each) === undefined));
  }
});

test("many small deletions in one txn are treated as one large deletion", () => {
  const machine = filled(new Machine(), { count: 4_000, bytes: 1 });

  machine.do(
    command.txn(
      [],
      digits.map((i) => op.delete(`k${i}`, `k${i}a`)),
    ),
  );

  assert.ok(machine.applier.store.settle(), "tombstones are left for later turns");
});

test("values omitted from a response count towards the step budget only if they are read", () => {
  const machine = filled(new Machine(), largeValues);
  const { applier } = machine;
  const current = rangeOf("k", "l", { keysOnly: true });
  assert.ok(!("step" in applier.beginRange(current, 1e9)), "the index has every field");

  // Only the rows have the leases of replaced versions.
  const earlier = { ...current, revision: applier.store.revision };
  filled(machine, largeValues);
  assert.ok("step" in applier.beginRange(earlier, 1e9));
});
