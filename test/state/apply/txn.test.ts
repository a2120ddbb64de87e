// Txn, rule by rule (src/docs/reference/semantics.md, Txn).
import assert from "node:assert/strict";
import { test } from "node:test";
import { LeaseId } from "../../../src/base/brand.ts";
import { errCompacted, errFutureRevision } from "../../../src/base/errors.ts";
import { quotaRequest } from "../../../src/protocol/proto/configCodec.ts";
import {
  type Compare,
  CompareResult,
  CompareTarget,
  type TxnRequest,
} from "../../../src/protocol/proto/kv.ts";
import { Writer } from "../../../src/protocol/proto/writer.ts";
import { CommandKind } from "../../../src/state/apply/command.ts";
import type { TxnOutcome } from "../../../src/state/apply/outcome.ts";
import { readTxn } from "../../../src/state/apply/txn.ts";
import { ResponseBytes } from "../../../src/state/mvcc/queries/responseBytes.ts";
import { bytes } from "../mvcc/support.ts";
import { command, compareOf, leasesOf, Machine, op, rangeOf, show, txnOf } from "./support.ts";

const { equal, greater, less, notEqual } = CompareResult;
const { version, create, mod, value, lease } = CompareTarget;

/** 2: a=1; 3: b=2 with lease 7; 4: a=3; 5: c=2; deleted at 6. */
function filled(): Machine {
  const machine = new Machine({ leases: leasesOf(7n) });
  machine.apply(
    command.put("a", "1"),
    command.put("b", "2", { lease: 7n }),
    command.put("a", "3"),
    command.put("c", "2"),
    command.delete("c"),
  );
  return machine;
}

const read = (machine: Machine, txn: TxnRequest, bytesMax = Number.POSITIVE_INFINITY): TxnOutcome =>
  readTxn(machine.applier.store, txn, new ResponseBytes(bytesMax));

const holds = (machine: Machine, guards: readonly Compare[]): boolean =>
  read(machine, txnOf(guards, [])).succeeded;

const number = (kind: "version" | "create" | "mod", n: number) => ({ kind, value: n }) as const;
const text = (t: string) => ({ kind: "value", value: bytes(t) }) as const;
const id = (n: bigint) => ({ kind: "lease", value: LeaseId(n) }) as const;

const guards: readonly { guard: Compare; want: boolean; reason: string }[] = [
  {
    guard: compareOf("a", { target: version, result: equal, operand: number("version", 2) }),
    want: true,
    reason: "version",
  },
  {
    guard: compareOf("a", { target: create, result: equal, operand: number("create", 2) }),
    want: true,
    reason: "create",
  },
  {
    guard: compareOf("a", { target: mod, result: equal, operand: number("mod", 4) }),
    want: true,
    reason: "mod",
  },
  {
    guard: compareOf("a", { target: mod, result: less, operand: number("mod", 4) }),
    want: false,
    reason: "4 < 4",
  },
  {
    guard: compareOf("a", { target: mod, result: less, operand: number("mod", 5) }),
    want: true,
    reason: "4 < 5",
  },
  {
    guard: compareOf("a", { target: mod, result: greater, operand: number("mod", 3) }),
    want: true,
    reason: "4 > 3",
  },
  {
    guard: compareOf("a", { target: mod, result: notEqual, operand: number("mod", 3) }),
    want: true,
    reason: "4 ≠ 3",
  },
  {
    guard: compareOf("a", { target: mod, result: notEqual, operand: number("mod", 4) }),
    want: false,
    reason: "4 ≠ 4",
  },
  {
    guard: compareOf("a", { target: value, result: equal, operand: text("3") }),
    want: true,
    reason: "value",
  },
  {
    guard: compareOf("a", { target: value, result: less, operand: text("30") }),
    want: true,
    reason: "prefix is less",
  },
  {
    guard: compareOf("a", { target: value, result: greater, operand: text("3") }),
    want: false,
    reason: "not greater",
  },
  {
    guard: compareOf("b", { target: lease, result: equal, operand: id(7n) }),
    want: true,
    reason: "lease",
  },
  {
    guard: compareOf("b", { target: lease, result: greater, operand: id(-1n) }),
    want: true,
    reason: "leases are signed",
  },
  {
    guard: compareOf("a", { target: lease, result: equal, operand: id(0n) }),
    want: true,
    reason: "no lease is 0",
  },
  {
    guard: compareOf("a", { target: mod, result: equal, operand: number("version", 4) }),
    want: false,
    reason: "operand of another target is 0",
  },
  {
    guard: compareOf("a", { target: mod, result: greater }),
    want: true,
    reason: "no operand is 0",
  },
  {
    guard: compareOf("a", { target: value, result: greater }),
    want: true,
    reason: "no operand is empty",
  },
  {
    guard: compareOf("a", { target: mod, result: 9, operand: number("mod", 99) }),
    want: true,
    reason: "unknown results hold",
  },
  {
    guard: compareOf("a", { target: 9, result: equal, operand: number("mod", 99) }),
    want: true,
    reason: "unknown targets are equal",
  },
  { guard: compareOf("a", { target: 9, result: less }), want: false, reason: "and not less" },
  {
    guard: compareOf("x", { target: version, result: equal, operand: number("version", 0) }),
    want: true,
    reason: "missing: 0",
  },
  {
    guard: compareOf("x", { target: mod, result: less, operand: number("mod", 5) }),
    want: true,
    reason: "missing: 0 < 5",
  },
  {
    guard: compareOf("x", { target: lease, result: equal }),
    want: true,
    reason: "missing: no lease",
  },
  {
    guard: compareOf("c", { target: version, result: equal }),
    want: true,
    reason: "deleted is missing",
  },
  {
    guard: compareOf("x", { target: value, result: equal }),
    want: false,
    reason: "missing has no value",
  },
  {
    guard: compareOf("x", { target: value, result: notEqual, operand: text("1") }),
    want: false,
    reason: "not even another",
  },
  { guard: compareOf("x", { target: value, result: 9 }), want: false, reason: "whatever is asked" },
  {
    guard: compareOf("a", { end: "c", target: version, result: greater }),
    want: true,
    reason: "all of a range",
  },
  {
    guard: compareOf("a", { end: "c", target: value, result: equal, operand: text("2") }),
    want: false,
    reason: "not all",
  },
  {
    guard: compareOf("b", { end: "\0", target: value, result: equal, operand: text("2") }),
    want: true,
    reason: "open end",
  },
  {
    guard: compareOf("x", { end: "z", target: version, result: equal }),
    want: true,
    reason: "empty range: attributes 0",
  },
  {
    guard: compareOf("x", { end: "z", target: value, result: notEqual }),
    want: false,
    reason: "empty range: no value",
  },
];

test("txn compares evaluate the attributes of a key", () => {
  const machine = filled();
  for (const { guard, want, reason } of guards) assert.equal(holds(machine, [guard]), want, reason);
});

test("a txn succeeds only if all compares hold, or if it has none", () => {
  const machine = filled();
  const yes = compareOf("a", { target: version, result: greater });
  const no = compareOf("a", { target: version, result: equal });

  assert.equal(holds(machine, []), true);
  assert.equal(holds(machine, [yes, yes]), true);
  assert.equal(holds(machine, [yes, no]), false);
  assert.equal(show(machine.do(command.txn([no], [op.put("x")], []))), "@6 else {}");
});

const absent = (key: string) => compareOf(key, { target: version, result: equal });

test("a txn runs the selected branch with the correct headers and sees its own writes", () => {
  const rows = [
    {
      txn: command.txn([], [op.range("a"), op.put("a", "9"), op.range("a"), op.delete("x")]),
      want: "@7 then {@6 [a=3 2/4/2] of 1; @7 put; @7 [a=9 2/7/3] of 1; @7 deleted 0}",
      reason: "its own writes, and begin before the first of them",
    },
    {
      txn: command.txn(
        [],
        [op.put("a", "9", { prevKv: true }), op.range("a", "", { revision: 6 })],
      ),
      want: "@7 then {@7 put was a=3 2/4/2; @7 [a=3 2/4/2] of 1}",
      reason: "an explicit revision reads the past",
    },
    {
      txn: command.txn([], [op.delete("x"), op.range("z")]),
      want: "@6 then {@6 deleted 0; @6 [] of 0}",
      reason: "no change, no revision",
    },
    {
      txn: command.txn([], [op.delete("a", "c", true), op.delete("a", "c"), op.range("a", "z")]),
      want: "@7 then {@7 deleted 2 a=3 2/4/2, b=2 3/3/1 lease 7; @7 deleted 0; @7 [] of 0}",
      reason: "deletes may overlap",
    },
    {
      txn: command.txn([], [op.txn([absent("a")], [op.put("t")], [op.range("a")]), op.put("u")]),
      want: "@7 then {@0 else {@6 [a=3 2/4/2] of 1}; @7 put}",
      reason: "nested headers are empty",
    },
    {
      txn: command.txn([], [op.put("n", "1"), op.txn([absent("n")], [op.put("m", "2")])]),
      want: "@7 then {@7 put; @0 then {@7 put}}",
      reason: "nested guards look at the state before the txn",
    },
    {
      txn: command.txn(
        [],
        [op.txn([], [op.put("n")]), op.txn([], [op.delete("n", "", true)]), op.range("n")],
      ),
      want: "@7 then {@0 then {@7 put}; @0 then {@7 deleted 1 n= 7/7/1}; @7 [] of 0}",
      reason: "put, then deleted by a sibling",
    },
    { txn: command.txn([], []), want: "@6 then {}", reason: "an empty txn" },
  ];

  for (const { txn, want, reason } of rows) assert.equal(show(filled().do(txn)), want, reason);
});

test("an error in the selected branch fails the entire txn before any write", () => {
  const lost = "rejected 5 etcdserver: requested lease not found";
  const missing = "rejected 3 etcdserver: key not found";
  const future = `rejected 11 ${errFutureRevision.message}`;
  const compacted = `rejected 11 ${errCompacted.message}`;
  const bad = op.put("x", "", { lease: 9n });
  const rows = [
    { txn: command.txn([], [op.put("a"), bad]), want: lost, reason: "unknown lease" },
    {
      txn: command.txn([], [op.put("x", "", { ignoreValue: true })]),
      want: missing,
      reason: "key",
    },
    {
      txn: command.txn([], [op.put("n"), op.put("n2", "", { ignoreLease: true })]),
      want: missing,
      reason: "no pair to keep",
    },
    {
      txn: command.txn([], [op.put("n"), op.txn([], [op.put("n", "", { ignoreValue: true })])]),
      want: missing,
      reason: "what the txn itself puts does not count",
    },
    {
      txn: command.txn([], [op.put("x", "", { ignoreValue: true, lease: 9n })]),
      want: missing,
      reason: "within a txn the key is looked at before the lease",
    },
    {
      txn: command.txn([], [op.range("a", "", { revision: 99 }), bad]),
      want: lost,
      reason: "puts are looked at before ranges",
    },
    {
      txn: command.txn([], [op.put("a"), op.range("a", "", { revision: 7 })]),
      want: future,
      reason: "its own revision is the future",
    },
    {
      txn: command.txn([], [op.put("a"), op.range("a", "", { revision: 3 })]),
      want: compacted,
      reason: "below the floor",
    },
    {
      txn: command.txn([], [op.put("a"), op.range("a", "", { revision: -1 })]),
      want: compacted,
      reason: "negative is below the floor, in a txn",
    },
    { txn: command.txn([], [op.txn([], [bad])]), want: lost, reason: "nested" },
    {
      txn: command.txn([absent("a")], [bad], []),
      want: "@6 else {}",
      reason: "not the taken branch",
    },
  ];

  for (const { txn, want, reason } of rows) {
    const machine = filled();
    machine.do(command.compact(4));
    const hash = machine.applier.store.stateHash();

    assert.equal(show(machine.do(txn)), want, reason);
    assert.equal(machine.applier.store.stateHash(), hash, `${reason}: nothing was written`);
  }
});

test("an invalid txn that bypassed request validation does not stop the applier", () => {
  const rows = [
    {
      txn: command.txn(
        [],
        [op.delete("a"), op.put("a", "", { ignoreValue: true, ignoreLease: true })],
      ),
      want: "@7 then {@7 deleted 1; @7 put}",
    },
    { txn: command.txn([], [op.put("a"), op.put("a", "2")]), want: "@7 then {@7 put; @7 put}" },
    { txn: command.txn([], [{ kind: "none" }]), want: "@6 then {}" },
    {
      txn: command.txn([], [op.delete("b"), op.put("b", "n")]),
      want: "@7 then {@7 deleted 1; @7 put}",
    },
  ];

  for (const { txn, want } of rows) {
    const machine = filled();
    assert.equal(show(machine.do(txn)), want);

    machine.flush();
    const before = show(machine.applier.range(rangeOf("\0", "\0")));
    machine.restart();
    assert.equal(
      show(machine.applier.range(rangeOf("\0", "\0"))),
      before,
      "and survives a restart",
    );
  }
});

test("a read-only txn is served from the current state", () => {
  const machine = filled();
  const result = read(
    machine,
    txnOf([absent("a")], [], [op.range("a"), op.range("a", "", { revision: 2 })]),
  );
  assert.equal(show(result), "@6 else {@6 [a=3 2/4/2] of 1; @6 [a=1 2/2/1] of 1}");

  const future = txnOf([], [op.range("a", "", { revision: 7 })]);
  assert.throws(
    () => read(machine, future),
    (error) => error === errFutureRevision,
  );
});

test("a read-only txn is rejected if its ranges together exceed the size limit", () => {
  const machine = filled();
  const rowBytes = machine.applier.range(rangeOf("a")).rows[0]?.length ?? 0;
  const txn = txnOf([], [op.range("a"), op.range("a"), op.range("a", "b", { revision: 4 })]);
  const rejected = { code: 8, message: /^grpc: trying to send message larger than max / };

  assert.ok(read(machine, txn, 3 * rowBytes));
  assert.throws(() => read(machine, txn, 3 * rowBytes - 1), rejected);

  const guarded = command.txn([], [op.put("a", "5"), op.range("a"), op.range("a"), op.range("a")]);
  assert.ok(show(machine.do(guarded)).startsWith("@7 then"), "the log knows no door");
});

test("the quota of a prefix counts the puts and deletions of the selected branch, also nested ones", () => {
  const machine = new Machine();
  const body = quotaRequest.encode(new Writer(), { prefix: "q/", bytesMax: 0, keysMax: 1 });
  machine.apply({ kind: CommandKind.quota, body }, command.put("q/a"));
  const put = op.put("q/b");
  const deletion = op.delete("q/a");

  for (const ops of [[put], [op.txn([], [put])], [op.txn([], [put], [deletion])]]) {
    assert.match(show(machine.do(command.txn([], ops))), /quota exceeded for prefix/);
  }

  assert.match(show(machine.do(command.txn([], [], [put]))), /^@2 then/);
  assert.match(show(machine.do(command.txn([], [put, op.txn([], [deletion])]))), /^@3 then/);
});
