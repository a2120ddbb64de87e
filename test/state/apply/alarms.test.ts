// Alarms: what they stand before, and what a restart keeps. Expected responses were observed at
// etcd 3.5.30.
import assert from "node:assert/strict";
import { test } from "node:test";
import { LeaseId, Term } from "../../../src/base/brand.ts";
import { AlarmAction, AlarmKind } from "../../../src/protocol/proto/maintenanceCodec.ts";
import { type AlarmRecord, alarmsMax } from "../../../src/state/apply/alarms.ts";
import { type Command, command, Machine, op, show } from "./support.ts";

const { activate, deactivate, get } = AlarmAction;
const { none, noSpace, corrupt } = AlarmKind;
const alarm = (action: number, kind: number, memberId: string | number = 5): Command =>
  command.alarm({ action, alarm: kind, memberID: `${memberId}` });

function ask(machine: Machine, one: Command): string {
  const outcome = machine.do(one);
  return outcome.kind === "alarm" ? text(outcome.alarms) : show(outcome);
}

const text = (alarms: readonly AlarmRecord[]): string =>
  alarms.map(({ memberId, kind }) => `${memberId}:${kind}`).join(" ");

test("alarms are raised, listed by type, and cleared by member and type", () => {
  const machine = new Machine();
  const rows = [
    { one: alarm(activate, noSpace), want: "5:1" },
    { one: alarm(activate, noSpace), want: "5:1" },
    { one: alarm(activate, corrupt), want: "5:2" },
    { one: alarm(activate, noSpace, 0), want: "0:1" },
    { one: alarm(activate, noSpace, "18446744073709551615"), want: "18446744073709551615:1" },
    { one: alarm(activate, none), want: "" },
    { one: alarm(get, none), want: "0:1 5:1 18446744073709551615:1 5:2" },
    { one: alarm(get, corrupt, 7), want: "5:2" },
    { one: alarm(deactivate, noSpace, 7), want: "" },
    { one: alarm(deactivate, noSpace, 0), want: "0:1" },
    { one: alarm(deactivate, noSpace, 0), want: "" },
    { one: alarm(deactivate, none), want: "" },
    { one: alarm(get, none), want: "5:1 18446744073709551615:1 5:2" },
    { one: alarm(7, noSpace), want: "rejected 3 etcdserver: unknown alarm or action" },
    { one: alarm(activate, 3), want: "rejected 3 etcdserver: unknown alarm or action" },
  ];

  for (const { one, want } of rows) assert.equal(ask(machine, one), want);
  assert.equal(machine.applier.revision, 1, "an alarm is no revision");
});

const full = "rejected 8 etcdserver: mvcc: database space exceeded";
const broken = "rejected 15 etcdserver: corrupt cluster";
const within = op.txn([], [op.put("e")]);

const commands: readonly { label: string; one: Command; NOSPACE: string; CORRUPT: string }[] = [
  { label: "put", one: command.put("a"), NOSPACE: full, CORRUPT: broken },
  {
    label: "put under no lease",
    one: command.put("a", "", { lease: 99n }),
    NOSPACE: full,
    CORRUPT: broken,
  },
  { label: "txn that puts", one: command.txn([], [op.put("a")]), NOSPACE: full, CORRUPT: broken },
  {
    label: "txn that would put",
    one: command.txn([], [], [op.put("a")]),
    NOSPACE: full,
    CORRUPT: broken,
  },
  {
    label: "txn that deletes",
    one: command.txn([], [op.delete("z")]),
    NOSPACE: "@3 then {@3 deleted 0}",
    CORRUPT: broken,
  },
  {
    label: "txn in a txn",
    one: command.txn([], [within]),
    NOSPACE: "@4 then {@0 then {@4 put}}",
    CORRUPT: broken,
  },
  { label: "delete", one: command.delete("a"), NOSPACE: "@5 deleted 1", CORRUPT: broken },
  { label: "grant", one: command.grant(9n, 10), NOSPACE: full, CORRUPT: broken },
  { label: "revoke", one: command.revoke(8n), NOSPACE: "@6 leaseRevoke", CORRUPT: broken },
  {
    label: "revoke of none",
    one: command.revoke(99n),
    NOSPACE: "rejected 5 etcdserver: requested lease not found",
    CORRUPT: broken,
  },
  { label: "compaction", one: command.compact(2), NOSPACE: "@6 compacted", CORRUPT: broken },
];

for (const [name, kind] of [
  ["NOSPACE", noSpace],
  ["CORRUPT", corrupt],
] as const) {
  test(`${name} blocks commands until its last alarm is cleared, also across restarts`, () => {
    const machine = new Machine();
    machine.apply(command.put("a"), command.grant(8n, 10), command.put("l", "", { lease: 8n }));
    machine.apply(alarm(activate, kind), alarm(activate, kind, 6));
    machine.flush();
    machine.restart();

    for (const row of commands) assert.equal(show(machine.do(row.one)), row[name], row.label);

    machine.do(alarm(deactivate, kind));
    assert.equal(show(machine.do(command.put("b"))), commands[0]?.[name], "one is left");

    machine.do(alarm(deactivate, kind, 6));
    assert.match(show(machine.do(command.put("b"))), /^@\d put$/);

    machine.flush();
    machine.restart();
    assert.deepEqual(machine.applier.alarms.list(), []);
    assert.match(show(machine.do(command.put("b"))), /^@\d put$/);
  });
}

test("CORRUPT takes precedence over NOSPACE, and each is cleared separately", () => {
  const machine = new Machine();
  machine.apply(alarm(activate, noSpace), alarm(activate, corrupt));
  assert.equal(show(machine.do(command.put("a"))), broken);

  machine.do(alarm(deactivate, corrupt));
  assert.equal(show(machine.do(command.put("a"))), full);

  machine.do(alarm(deactivate, noSpace));
  assert.equal(show(machine.do(command.put("a"))), "@2 put");
});

test("leases do not expire during a CORRUPT alarm, but do after it is cleared", () => {
  const machine = new Machine();
  machine.apply(command.grant(8n, 10), command.put("l", "", { lease: 8n }));
  const expiry = (): Command =>
    command.expire({ term: Term(1), seen: machine.applier.applied, ids: [LeaseId(8n)] });

  machine.do(alarm(activate, corrupt));
  assert.equal(show(machine.do(expiry())), broken);
  assert.equal(machine.applier.lessor.exists(LeaseId(8n)), true);

  machine.do(alarm(activate, noSpace));
  machine.do(alarm(deactivate, corrupt));
  assert.equal(show(machine.do(expiry())), "@3 duty done");
  assert.equal(machine.applier.lessor.exists(LeaseId(8n)), false);
});

test("the number of alarms is limited", () => {
  const machine = new Machine();
  machine.apply(...Array.from({ length: alarmsMax }, (_, i) => alarm(activate, noSpace, i)));
  const rejection = "rejected 8 etcdserver: too many alarms";

  assert.equal(ask(machine, alarm(activate, corrupt, 0)), rejection);
  assert.equal(ask(machine, alarm(activate, noSpace, 0)), "0:1", "one that is on");
  assert.equal(machine.applier.alarms.list().length, alarmsMax);

  assert.equal(ask(machine, alarm(deactivate, noSpace, 7)), "7:1");
  assert.equal(ask(machine, alarm(activate, corrupt, 0)), "0:2");
});
