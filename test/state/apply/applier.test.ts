// The applier, command by command: outcomes, revisions, repeats, rejections, what a batch holds.
import assert from "node:assert/strict";
import { test } from "node:test";
import { AssertionFailure } from "../../../src/base/assert.ts";
import { LogIndex, MemberId, Term } from "../../../src/base/brand.ts";
import {
  type EtcdError,
  errCorrupt,
  errNoSpace,
  errPermissionDenied,
  StatusCode,
} from "../../../src/base/errors.ts";
import { type Entry, EntryKind } from "../../../src/raft/types.ts";
import type { CommandKind } from "../../../src/state/apply/command.ts";
import {
  firstRejection,
  type Gate,
  type Gates,
  orderedGates,
} from "../../../src/state/apply/gates.ts";
import {
  batchOf,
  type Command,
  command,
  leasesOf,
  Machine,
  op,
  rangeOf,
  show,
  showRow,
} from "./support.ts";

const all = (machine: Machine): string =>
  machine.applier.range(rangeOf("\0", "\0")).rows.map(showRow).join(", ");

test("each successful command that changes keys creates one revision", () => {
  const machine = new Machine();

  const outcomes = machine.apply(
    command.put("a", "1"),
    command.put("a", "1"),
    command.delete("x"),
    command.txn([], [op.put("b", "1"), op.put("c", "1"), op.delete("a")]),
    command.txn([], [op.range("a")]),
    command.delete("a", "z"),
    command.compact(3),
    command.put("d", "1"),
  );

  assert.deepEqual(outcomes.map(show), [
    "@2 put",
    "@3 put",
    "@3 deleted 0",
    "@4 then {@4 put; @4 put; @4 deleted 1}",
    "@4 then {@4 [] of 0}",
    "@5 deleted 2",
    "@5 compacted",
    "@6 put",
  ]);
  assert.equal(all(machine), "d=1 6/6/1");
});

test("a put returns the previous key-value and can keep the existing value or lease", () => {
  const machine = new Machine({ leases: leasesOf(7n, -8n) });
  const rows: readonly { put: Command; want: string; reason: string }[] = [
    { put: command.put("a", "1", { prevKv: true }), want: "@2 put", reason: "no pair before" },
    {
      put: command.put("a", "2", { prevKv: true }),
      want: "@3 put was a=1 2/2/1",
      reason: "the pair before",
    },
    { put: command.put("a", "3", { lease: 7n }), want: "@4 put", reason: "a known lease" },
    {
      put: command.put("a", "4", { lease: 9n }),
      want: "rejected 5 etcdserver: requested lease not found",
      reason: "an unknown lease, and nothing is written",
    },
    {
      put: command.put("a", "", { ignoreValue: true, lease: -8n, prevKv: true }),
      want: "@5 put was a=3 2/4/3 lease 7",
      reason: "keeps the value and moves the key to another lease",
    },
    {
      put: command.put("a", "5", { ignoreLease: true, prevKv: true }),
      want: "@6 put was a=3 2/5/4 lease -8",
      reason: "keeps the lease",
    },
    {
      put: command.put("a", "", { ignoreValue: true, ignoreLease: true, prevKv: true }),
      want: "@7 put was a=5 2/6/5 lease -8",
      reason: "keeps both: a touch",
    },
    {
      put: command.put("a", "6", { prevKv: true }),
      want: "@8 put was a=5 2/7/6 lease -8",
      reason: "detaches",
    },
    {
      put: command.put("x", "", { ignoreValue: true }),
      want: "rejected 3 etcdserver: key not found",
      reason: "nothing to keep",
    },
    {
      put: command.put("x", "", { ignoreValue: true, lease: 9n }),
      want: "rejected 5 etcdserver: requested lease not found",
      reason: "the lease is looked at before the key",
    },
  ];

  for (const { put, want, reason } of rows) assert.equal(show(machine.do(put)), want, reason);
  assert.equal(all(machine), "a=6 2/8/7");
});

test("a delete returns the count and the previous key-values in key order", () => {
  const machine = new Machine();
  for (const key of ["b", "a", "c"]) machine.do(command.put(key, key));
  const rows: readonly (readonly [Command, string])[] = [
    [command.delete("b", "", true), "@5 deleted 1 b=b 2/2/1"],
    [command.delete("b", "", true), "@5 deleted 0"],
    [command.delete("c", "a", true), "@5 deleted 0"],
    [command.delete("a", "\0", true), "@6 deleted 2 a=a 3/3/1, c=c 4/4/1"],
  ];

  for (const [one, want] of rows) assert.equal(show(machine.do(one)), want);
});

test("a malformed command is rejected deterministically, and the rest of its batch is applied", () => {
  const broken = Buffer.from([0x0a, 0x7f, 0x01]);
  for (const kind of [1, 2, 3, 4] as const) {
    const machine = new Machine();
    const outcomes = machine.apply(command.put("a"), { kind, body: broken }, command.put("b"));
    assert.deepEqual(
      outcomes.map((outcome) => (outcome.kind === "rejected" ? outcome.error.code : show(outcome))),
      ["@2 put", StatusCode.internal, "@3 put"],
      `kind ${kind}`,
    );
  }

  const unknown = { kind: 99 as CommandKind, body: Buffer.alloc(0) };
  const [outcome] = new Machine().apply(unknown);
  assert.equal(outcome?.kind, "rejected");
});

test("a batch is applied once, however often it is proposed", () => {
  const machine = new Machine();
  type From = Readonly<{ member: bigint; incarnation: number; sequence: number }>;
  const batch = ({ member, incarnation, sequence }: From) =>
    batchOf([command.put("n", `${member}.${incarnation}.${sequence}`)], {
      member: MemberId(member),
      incarnation,
      sequence,
    });
  const rows = [
    { from: { member: 1n, incarnation: 1, sequence: 1 }, applied: true, reason: "the first" },
    { from: { member: 1n, incarnation: 1, sequence: 1 }, applied: false, reason: "the same again" },
    { from: { member: 1n, incarnation: 1, sequence: 3 }, applied: true, reason: "a newer one" },
    {
      from: { member: 1n, incarnation: 1, sequence: 2 },
      applied: false,
      reason: "one that was overtaken",
    },
    {
      from: { member: 2n, incarnation: 1, sequence: 1 },
      applied: true,
      reason: "another member counts for itself",
    },
    {
      from: { member: 1n, incarnation: 2, sequence: 1 },
      applied: true,
      reason: "a new incarnation starts again",
    },
    {
      from: { member: 1n, incarnation: 1, sequence: 4 },
      applied: false,
      reason: "a late batch of the old incarnation",
    },
  ] as const;

  for (const restarts of [false, true]) {
    for (const { from, applied, reason } of restarts ? [] : rows) {
      const before = machine.applier.revision;
      const outcomes = machine.applyEntry(batch(from));
      assert.equal(outcomes !== undefined, applied, reason);
      assert.equal(machine.applier.revision, before + (applied ? 1 : 0), reason);
    }

    machine.flush();
    machine.restart();
    for (const { from, reason } of rows) {
      assert.equal(machine.applyEntry(batch(from)), undefined, `after a restart: ${reason}`);
    }
  }
});

test("batch origins that were not flushed are recovered from the log", () => {
  const machine = new Machine();
  const data = batchOf([command.put("a")], { member: MemberId(9n), incarnation: 4, sequence: 7 });
  machine.applyEntry(data);
  machine.submit();

  machine.restart();
  assert.equal(machine.applyEntry(data), undefined);
  assert.equal(machine.applier.revision, 2);
});

test("already applied entries are ignored, and a gap is an internal error", () => {
  const machine = new Machine();
  machine.do(command.put("a"));
  const [entry] = machine.log;
  assert.ok(entry);

  assert.equal(machine.applier.apply(entry, true), undefined);
  assert.equal(machine.applier.revision, 2);

  const later: Entry = { ...entry, index: LogIndex(3) };
  assert.throws(() => machine.applier.apply(later, true), AssertionFailure);
});

test("entries that are not commands only move the applied index", () => {
  const { applier } = new Machine();
  const barrier = { index: LogIndex(1), kind: EntryKind.barrier, data: Buffer.alloc(0) };

  applier.skip({ ...barrier, term: Term(3) });
  applier.apply(
    { ...barrier, term: Term(4), index: LogIndex(2), kind: EntryKind.membership },
    true,
  );

  assert.equal(applier.applied, 2);
  assert.equal(applier.appliedTerm, 4);
  assert.equal(applier.revision, 1);
});

test("a command without a waiting caller produces no outcome, but the same state", () => {
  const commands = [
    command.put("a", "1", { prevKv: true }),
    command.txn([], [op.put("b", "2", { prevKv: true }), op.range("a"), op.delete("a", "", true)]),
    command.delete("b", "", true),
    command.put("a", "3"),
  ];
  const requested = new Machine();
  const unasked = new Machine();
  const data = batchOf(commands, { member: MemberId(1n), incarnation: 1, sequence: 1 });

  assert.equal(requested.applyEntry(data, true)?.length, 4);
  assert.equal(unasked.applyEntry(data, false), undefined);
  assert.equal(all(unasked), all(requested));
  assert.equal(unasked.applier.store.stateHash(), requested.applier.store.stateHash());
});

test("a rejected command changes nothing", () => {
  const machine = new Machine();
  machine.do(command.put("a"));
  const hash = machine.applier.store.stateHash();

  machine.apply(
    command.put("x", "", { lease: 5n }),
    command.put("x", "", { ignoreValue: true }),
    command.txn([], [op.put("b"), op.put("c", "", { lease: 5n })]),
    command.txn([], [op.put("b"), op.range("a", "", { revision: 99 })]),
    command.compact(99),
  );

  assert.equal(machine.applier.revision, 2);
  assert.equal(machine.applier.store.stateHash(), hash);
});

test("the first gate that rejects decides, in the order of corruption, quota and permission", () => {
  const rejecting = (error: EtcdError): Gate => ({ rejection: () => error });
  const corrupt = rejecting(errCorrupt);
  const quota = rejecting(errNoSpace);
  const permission = rejecting(errPermissionDenied);
  const decide = (gates: Gates): EtcdError | undefined =>
    firstRejection(orderedGates(gates), { kind: "alarm", isReadOnly: false });

  assert.equal(decide({ permission, quota, corrupt }), errCorrupt);
  assert.equal(decide({ permission, quota }), errNoSpace);
  assert.equal(decide({ permission, quota: { rejection: () => undefined } }), errPermissionDenied);
});
