// Compares that were checked before their txn: the result is that of the plain compare, whatever
// happens meanwhile, and applying them reads little.

import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { Headers } from "../../../src/api/header.ts";
import { KvService } from "../../../src/api/kv/kv.ts";
import { errCanceled, errKeyNotFound } from "../../../src/base/errors.ts";
import {
  type CompareResults,
  compareResultsBytesMax,
  withCompareResults,
} from "../../../src/protocol/proto/compareResults.ts";
import { CompareResult, CompareTarget, type TxnRequest } from "../../../src/protocol/proto/kv.ts";
import { Writer } from "../../../src/protocol/proto/writer.ts";
import { changedRowsMax } from "../../../src/state/apply/checkedCompares.ts";
import { CommandKind } from "../../../src/state/apply/command.ts";
import { LongCompares } from "../../../src/state/read/longCompares.ts";
import { FakeCall, FakeMember } from "../../api/fakeMember.ts";
import { callUnary } from "../../support/lentMessages.ts";
import { scaled } from "../../support/scale.ts";
import {
  type Command,
  command,
  compareOf,
  leasesOf,
  Machine,
  op,
  show,
  txnOf,
} from "../apply/support.ts";
import { bytes } from "../mvcc/support.ts";

const seed = process.env.QUORLET_SEED;
const commandOf = ({ compare, success, failure }: TxnRequest) =>
  command.txn(compare, success, failure);
const checked = (request: TxnRequest, findings: CompareResults): Command => ({
  kind: CommandKind.txn,
  body: withCompareResults(commandOf(request).body, findings),
});

const keys = [..."abcdefghijk\xff"];
const key = fc.constantFrom(...keys);
const end = fc.constantFrom("", "\0", "\0", "d", "k");
const value = fc.constantFrom("1", "1", "1", "2");
const operands = [
  { kind: "version", value: 2 },
  { kind: "create", value: 0 },
  { kind: "mod", value: 15 },
  { kind: "value", value: bytes("1") },
] as const;
const guard = fc
  .tuple(fc.oneof(fc.constant("a"), key), end, fc.nat(5), fc.nat(3))
  .map(([from, end, target, result]) =>
    compareOf(from, { end, target, result, operand: operands[target] }),
  );
const nested = fc.array(
  guard.map((one) => op.txn([one], [])),
  { maxLength: 4 },
);
const txn = fc.tuple(fc.array(guard, { maxLength: 2 }), nested, nested).map((all) => txnOf(...all));
const put = fc
  .tuple(key, value, fc.constantFrom(0n, 0n, 7n))
  .map(([k, v, lease]) => op.put(k, v, { lease }));
const write = fc.oneof(
  put,
  put,
  fc.tuple(key, end).map((range) => op.delete(...range)),
);
const writes = fc.array(write, { maxLength: 3 }).map((ops) => command.txn([], ops));
const repair = value.map((v) =>
  command.txn(
    [],
    keys.slice(0, 10).map((k) => op.put(k, v)),
  ),
);
const act = fc.oneof(writes, writes, repair, fc.constantFrom("compact", "flush", "restart"));

function perform(machine: Machine, what: Command | "compact" | "flush" | "restart"): void {
  if (what === "flush") {
    machine.flush();
  } else if (what === "restart") {
    machine.restart();
  } else if (what !== "compact") {
    machine.do(what);
  } else {
    machine.do(command.compact(machine.applier.revision));
    while (machine.applier.store.settle());
    while (machine.applier.unflushedRows > 0) machine.flush();
    while (machine.applier.store.sweep(100));
    machine.flush();
  }
}

test("precomputed compare results never change the result of a txn", async () => {
  const acts = fc.array(act, { maxLength: 8 });
  const property = fc.property(txn, acts, acts, (request, during, after) => {
    const longDeletes = { keysMin: 2, keysPerStep: 2, batchRowsMax: 3 };
    const machine = new Machine({ longDeletes, recentBytesMax: 0, leases: leasesOf(7n) });
    machine.apply(...keys.map((one) => command.put(one, "1")));

    const compares = new LongCompares(request);
    let findings: CompareResults | undefined;
    for (let i = 0; findings === undefined; i++) {
      perform(machine, during[i] ?? "flush");
      findings = compares.step(machine.applier.store, { keys: 5, rows: 4, bytes: 1_000 });
    }

    for (const what of ["flush" as const, ...after]) {
      perform(machine, what);
      assert.equal(
        show(machine.do(checked(request, findings))),
        show(machine.do(commandOf(request))),
      );
    }
  });

  await fc.assert(property, { numRuns: scaled(300), ...(seed && { seed: Number(seed) }) });
});

const allOnes = compareOf("k", {
  end: "l",
  target: CompareTarget.value,
  result: CompareResult.equal,
  operand: operands[3],
});
const guardedPut = txnOf([allOnes], [op.put("done")]);

function fill(machine: Machine, prefix: string, count: number, text = "1"): Machine {
  machine.do(
    command.txn(
      [],
      Array.from({ length: count }, (_, i) => op.put(prefix + i, text)),
    ),
  );
  return machine;
}

function called({ applier }: Machine, { body }: Command) {
  const member = new FakeMember();
  member.store = applier.store;
  const call = new FakeCall();
  callUnary(new KvService(member, new Headers(member), new Writer()).txn, call, body);
  const finish = (): number => {
    const [read] = member.reads;
    let steps = 0;
    for (; read !== undefined && (steps === 0 || read.hasMore === true); steps++) read.onReady();
    return steps;
  };
  return { member, call, finish };
}

test("a long compare is checked in steps, and applying it reads only what has changed", (t) => {
  const machine = fill(fill(new Machine(), "k", 6_000), "x", changedRowsMax + 1);
  const { member, finish } = called(machine, commandOf(guardedPut));
  assert.ok(finish() > 20);
  const [proposed] = member.proposed;
  assert.ok(proposed);

  const rows = t.mock.method(machine.applier.store.read, "rowOf").mock;
  const walks = t.mock.method(machine.applier.store.read, "every").mock;
  const reads = () => ({ rows: rows.callCount(), walks: walks.callCount() });
  machine.apply(command.delete("x", "y"), command.put("k7", "1"));
  assert.match(show(machine.do(proposed)), /then/);
  assert.deepEqual(reads(), { rows: 1, walks: 0 }, "a long deletion is skipped");

  fill(machine, "x", changedRowsMax).do(command.put("k8", "2"));
  assert.match(show(machine.do(proposed)), /else/);
  assert.deepEqual(reads(), { rows: 3, walks: 1 }, "the index after many changes");

  machine.do(command.delete("k8"));
  assert.match(show(machine.do(proposed)), /then/);

  machine.do(command.delete("k", "l"));
  assert.match(show(machine.do(proposed)), /else/, "no key has no value");
});

test("a short compare is proposed at once and unchanged, unless its values are large", () => {
  const plain = commandOf(guardedPut);
  const short = called(fill(new Machine(), "k", 20), plain);
  assert.deepEqual(short.member.proposed[0]?.body, Buffer.from(plain.body));

  const { member, call, finish } = called(fill(new Machine(), "k", 20, "1".repeat(100_000)), plain);
  Object.assign(call, { cancelled: true });
  finish();
  assert.deepEqual(member.proposed, []);
  assert.deepEqual(call.responses, [errCanceled]);
});

test("a client cannot supply precomputed compare results", () => {
  const compares = [{ failed: [], isComplete: true }];
  const { member, call } = called(new Machine(), checked(guardedPut, { revision: 1, compares }));

  assert.deepEqual(member.proposed, []);
  assert.deepEqual(call.responses, [errKeyNotFound]);
});

test("an oversized precomputed compare result is omitted", () => {
  const long = "k".repeat(compareResultsBytesMax);
  const machine = fill(new Machine(), long, 1, "2");
  const compares = [{ failed: [bytes(`${long}0`)], isComplete: true }];
  const cut = checked(guardedPut, { revision: 2, compares });

  assert.ok(cut.body.length < 100);
  assert.match(show(machine.do(cut)), /else/);
});

test("a change in the revision after the compare results counts, however many changes follow", () => {
  const machine = fill(new Machine(), "k", 3);
  const compares = [{ failed: [], isComplete: true }];
  const proposed = checked(guardedPut, { revision: machine.applier.revision, compares });

  machine.do(command.put("k1", "2"));
  assert.match(show(machine.do(proposed)), /else/, "found in the history");

  fill(machine, "x", changedRowsMax + 1);
  assert.match(show(machine.do(proposed)), /else/, "found in the index");
});
