// Cluster, Maintenance and health over a fake member.

import assert from "node:assert/strict";
import { test } from "node:test";
import type { StreamCall } from "../../src/api/call.ts";
import { bindMethods } from "../../src/api/methods.ts";
import { MemberId, noMember, Revision } from "../../src/base/brand.ts";
import {
  EtcdError,
  errCompacted,
  errDowngradeAction,
  errDowngradeTarget,
  errDowngradeVersionFormat,
  errLearnerRejects,
  errNoDowngrade,
  errStopped,
  errTooManyAlarms,
  errUnknownAlarm,
  errUnknownService,
  StatusCode,
} from "../../src/base/errors.ts";
import { methodProperties } from "../../src/protocol/methods.ts";
import { methodDescriptors } from "../../src/protocol/proto/descriptors.ts";
import { detailsRequest, healthDetails } from "../../src/protocol/proto/healthCodec.ts";
import { Writer } from "../../src/protocol/proto/writer.ts";
import { CommandKind } from "../../src/state/apply/command.ts";
import { callUnary, sendToStream } from "../support/lentMessages.ts";
import { decodeMessage, encodeMessage } from "../support/messages.ts";
import { FakeCall, FakeMember } from "./fakeMember.ts";

const ids = { cluster_id: "17293822569102704641", member_id: "9223372036854775810" };
const headerNow = { ...ids, revision: "9", raft_term: "7" };

test("MemberList: members are sorted by ID, and the header has no revision", () => {
  const member = new FakeMember();
  member.list = [
    {
      id: MemberId(0xffff_ffff_ffff_ffffn),
      name: "",
      peerUrls: ["http://b:2380"],
      clientUrls: [],
      isLearner: true,
    },
    {
      id: MemberId(5n),
      name: "one",
      peerUrls: ["http://a:2380", "http://a:2381"],
      clientUrls: ["http://a:2379"],
      isLearner: false,
    },
  ];

  const call = run(member, "/etcdserverpb.Cluster/MemberList", new Uint8Array(0));

  assert.deepEqual(responseOf(call, "MemberListResponse"), {
    header: { ...ids, raft_term: "7" },
    members: [
      {
        ID: "5",
        name: "one",
        peerURLs: ["http://a:2380", "http://a:2381"],
        clientURLs: ["http://a:2379"],
      },
      { ID: "18446744073709551615", peerURLs: ["http://b:2380"], isLearner: true },
    ],
  });
});

test("MemberList: a linearizable request waits for the read index", () => {
  const message = encodeMessage("MemberListRequest", { linearizable: true });
  const member = new FakeMember();

  const call = run(member, "/etcdserverpb.Cluster/MemberList", message);
  assert.deepEqual(call.responses, []);

  member.reads[0]?.onReady();
  assert.deepEqual(responseOf(call, "MemberListResponse"), { header: { ...ids, raft_term: "7" } });

  const rejected = run(member, "/etcdserverpb.Cluster/MemberList", message);
  member.reads[1]?.onRejected(errStopped);
  assert.deepEqual(rejected.responses, [errStopped]);
});

test("MemberList: a request for details gets those of the health check, as an empty list", () => {
  const path = "/etcdserverpb.Cluster/MemberList";
  const probe = detailsRequest.encode(new Writer(), { service: "", wantsDetails: true });
  const member = new FakeMember();
  const status = member.status();
  member.status = () => ({ ...status, isDiskFull: true, historyId: "a1" });

  const call = run(member, path, probe);

  assert.deepEqual(responseOf(call, "MemberListResponse"), {});
  assert.deepEqual(healthDetails.decode(call.responses[0] as Uint8Array), {
    status: 0,
    isDiskFull: true,
    clusterId: member.clusterId,
    memberId: status.id,
    historyId: "a1",
    lineage: member.lineage(),
  });
});

test("Status: is served locally, and reports a missing leader", () => {
  const member = new FakeMember();
  const want = {
    header: headerNow,
    version: "3.7.4",
    dbSize: "4096",
    leader: "3",
    raftIndex: "41",
    raftTerm: "7",
    raftAppliedIndex: "40",
    dbSizeInUse: "1024",
    storageVersion: "3.5.0",
    downgradeInfo: {},
  };
  const path = "/etcdserverpb.Maintenance/Status";

  assert.deepEqual(responseOf(run(member, path, new Uint8Array(0)), "StatusResponse"), want);

  member.leader = noMember;
  const { leader, ...others } = want;
  assert.equal(leader, "3");
  assert.deepEqual(responseOf(run(member, path, new Uint8Array(0)), "StatusResponse"), {
    ...others,
    errors: ["etcdserver: no leader"],
  });
});

test("Alarm: a query is a linearizable read, or a local one on a full disk", () => {
  for (const isDiskFull of [false, true]) {
    const member = new FakeMember();
    const status = member.status();
    member.status = () => ({ ...status, isDiskFull });
    member.raised = [1, 2].map((kind) => ({ memberId: 5n, kind }));
    const message = encodeMessage("AlarmRequest", { alarm: 2 });

    const call = run(member, "/etcdserverpb.Maintenance/Alarm", message);
    assert.equal(member.proposed.length, 0);
    assert.equal(member.reads.length, isDiskFull ? 0 : 1);

    member.reads[0]?.onReady();
    const alarms = [{ memberID: "5", alarm: 2 }];
    assert.deepEqual(responseOf(call, "AlarmResponse"), { header: headerNow, alarms });
  }
});

test("Alarm: a change is proposed, and its response lists the alarms", () => {
  const path = "/etcdserverpb.Maintenance/Alarm";
  for (const fields of [{ action: 1, alarm: 2, memberID: "5" }, { action: 2 }]) {
    const member = new FakeMember();
    const message = encodeMessage("AlarmRequest", fields);

    const call = run(member, path, message);
    const [proposed] = member.proposed;
    assert.ok(proposed !== undefined);
    assert.equal(proposed.kind, CommandKind.alarm);
    assert.deepEqual(proposed.body, Buffer.from(message));

    const alarms = [
      { memberId: 0n, kind: 1 },
      { memberId: 2n ** 64n - 1n, kind: 2 },
    ];
    proposed.completion.onOutcome({ kind: "alarm", revision: Revision(11), alarms });
    assert.deepEqual(responseOf(call, "AlarmResponse"), {
      header: { ...headerNow, revision: "11" },
      alarms: [{ alarm: 1 }, { memberID: "18446744073709551615", alarm: 2 }],
    });
  }
});

test("Alarm: an unknown action or type, which crashes etcd 3.5, is rejected", () => {
  for (const fields of [{ action: 7 }, { action: 1, alarm: 3 }, { alarm: -1 }]) {
    const member = new FakeMember();
    const message = encodeMessage("AlarmRequest", fields);

    const call = run(member, "/etcdserverpb.Maintenance/Alarm", message);

    assert.deepEqual(call.responses, [errUnknownAlarm]);
    assert.deepEqual(member.proposed, []);
  }
});

test("Alarm: a rejected proposal or command returns its error", () => {
  const member = new FakeMember();
  const message = encodeMessage("AlarmRequest", { action: 1, alarm: 1 });
  const calls = [0, 1].map(() => run(member, "/etcdserverpb.Maintenance/Alarm", message));

  member.proposed[0]?.completion.onOutcome({ kind: "rejected", error: errTooManyAlarms });
  member.proposed[1]?.completion.onRejected(errStopped);

  assert.deepEqual(
    calls.map(({ responses }) => responses),
    [[errTooManyAlarms], [errStopped]],
  );
});

test("Status: alarms are listed in protobuf text format, with a trailing space", () => {
  const member = new FakeMember();
  member.raised = [
    { memberId: 0n, kind: 1 },
    { memberId: 2n ** 63n, kind: 2 },
  ];

  const call = run(member, "/etcdserverpb.Maintenance/Status", new Uint8Array(0));

  const { errors } = responseOf(call, "StatusResponse") as { errors?: unknown };
  assert.deepEqual(errors, ["alarm:NOSPACE ", "memberID:9223372036854775808 alarm:CORRUPT "]);
});

test("HashKV: returns the member's hash or error", () => {
  const path = "/etcdserverpb.Maintenance/HashKV";
  const member = new FakeMember();

  const calls = [3, 0, -3].map((revision) =>
    run(member, path, encodeMessage("HashKVRequest", { revision })),
  );
  assert.deepEqual(
    member.hashes.map((each) => each.revision),
    [3, 0, 0],
  );

  member.hashes[0]?.completion.onResult({
    hash: 0xffff_fff1,
    revision: Revision(11),
    hashRevision: Revision(3),
    compactRevision: -1,
  });
  member.hashes[1]?.completion.onRejected(errCompacted);

  const [hashed, rejected] = calls;
  assert.ok(hashed !== undefined && rejected !== undefined);
  assert.deepEqual(responseOf(hashed, "HashKVResponse"), {
    header: { ...headerNow, revision: "11" },
    hash: 0xffff_fff1,
    compact_revision: "-1",
    hash_revision: "3",
  });
  assert.deepEqual(rejected.responses, [errCompacted]);
});

test("Defragment: responds without a header after the store is rebuilt, and is rejected by a learner", () => {
  const path = "/etcdserverpb.Maintenance/Defragment";
  const member = new FakeMember();

  const [done, rejected] = [1, 2].map(() => run(member, path, new Uint8Array(0)));
  member.defragments[0]?.onResult();
  member.defragments[1]?.onRejected(errStopped);
  assert.deepEqual(done?.responses, [Buffer.alloc(0)]);
  assert.deepEqual(rejected?.responses, [errStopped]);

  member.isLearner = true;
  assert.deepEqual(run(member, path, new Uint8Array(0)).responses, [errLearnerRejects]);
});

test("Hash: returns the hash of HashKV without its revisions", () => {
  const member = new FakeMember();
  const call = run(member, "/etcdserverpb.Maintenance/Hash", new Uint8Array(0));
  const [asked] = member.hashes;
  assert.equal(asked?.revision, 0);

  const revision = Revision(11);
  const hashRevision = Revision(11);
  asked?.completion.onResult({ hash: 17, revision, hashRevision, compactRevision: -1 });

  const header = { ...headerNow, revision: "11" };
  assert.deepEqual(responseOf(call, "HashResponse"), { header, hash: 17 });
});

test("Downgrade: a request is either rejected as in etcd or proposed", () => {
  const ask = (fields: object): { readonly member: FakeMember; readonly call: FakeCall } => {
    const member = new FakeMember();
    const message = encodeMessage("DowngradeRequest", fields);
    return { member, call: run(member, "/etcdserverpb.Maintenance/Downgrade", message) };
  };

  const rows = [
    { fields: { version: "3.5.0" }, want: errDowngradeTarget },
    { fields: { version: "3.6-rc.0" }, want: errDowngradeVersionFormat },
    { fields: { action: 1, version: "3.4" }, want: errDowngradeTarget },
    { fields: { action: 7, version: "3.6" }, want: errDowngradeAction },
  ];
  for (const { fields, want } of rows) {
    assert.deepEqual(ask(fields).call.responses, [want], JSON.stringify(fields));
  }

  for (const fields of [
    { version: "3.6" },
    { action: 1, version: "03.6.7-rc.0+x" },
    { action: 2 },
  ]) {
    const { member, call } = ask(fields);
    const [proposed] = member.proposed;
    assert.equal(proposed?.kind, CommandKind.downgrade);

    proposed.completion.onOutcome({ kind: "downgrade", revision: Revision(9) });
    assert.deepEqual(responseOf(call, "DowngradeResponse"), {
      header: headerNow,
      version: "3.7",
    });
  }

  const { member, call } = ask({ action: 2 });
  member.proposed[0]?.completion.onOutcome({ kind: "rejected", error: errNoDowngrade });
  assert.deepEqual(responseOf(call, "DowngradeResponse"), { header: headerNow, version: "3.7" });
});

test("Auth: the disabled status and empty user list are returned after a quorum read", () => {
  const member = new FakeMember();

  const call = run(member, "/etcdserverpb.Auth/AuthStatus", new Uint8Array(0));
  assert.deepEqual(call.responses, []);

  member.reads[0]?.onReady();
  assert.deepEqual(responseOf(call, "AuthStatusResponse"), {
    header: headerNow,
    authRevision: "1",
  });

  const rejected = run(member, "/etcdserverpb.Auth/UserList", new Uint8Array(0));
  member.reads[1]?.onRejected(errStopped);
  assert.deepEqual(rejected.responses, [errStopped]);
});

test("health: Check and List report the serving status", () => {
  const member = new FakeMember();
  const check = (service: string): FakeCall =>
    run(member, "/grpc.health.v1.Health/Check", encodeMessage("HealthCheckRequest", { service }));

  assert.deepEqual(responseOf(check(""), "HealthCheckResponse"), { status: 1 });
  assert.deepEqual(check("etcdserverpb.KV").responses, [errUnknownService]);

  const list = run(member, "/grpc.health.v1.Health/List", new Uint8Array(0));
  // The bytes of etcd 3.5.30.
  assert.equal(
    list.responses.map((each) => Buffer.isBuffer(each) && each.toString("hex"))[0],
    "0a060a0012020801",
  );
});

test("health: Watch sends the status once and stays open", () => {
  const rows = [
    { service: "", want: "0801", reason: "serving" },
    { service: "other", want: "0803", reason: "unknown, yet no error" },
  ];
  for (const { service, want, reason } of rows) {
    const call = new FakeStream();
    const handler = bindMethods(new FakeMember()).stream.get("/grpc.health.v1.Health/Watch")?.(
      call,
    );
    const message = encodeMessage("HealthCheckRequest", { service });

    sendToStream(handler, message);
    sendToStream(handler, message);
    handler?.onHalfClose();

    assert.deepEqual(call.written, [want], reason);
    assert.equal(call.ended, false, reason);
    handler?.onCancel();
  }
});

test("every service method rejects a malformed request with INTERNAL", () => {
  const { unary } = bindMethods(new FakeMember());
  for (const [path, method] of unary) {
    if (path.endsWith("/List")) continue;
    const call = new FakeCall();
    callUnary(method, call, Buffer.from("0b", "hex"));

    const [error] = call.responses;
    assert.ok(error instanceof EtcdError, path);
    assert.equal(error.code, StatusCode.internal, path);
  }
});

test("every method in the protobuf definitions has a row in the table of methods", () => {
  const missing = [...methodDescriptors().keys()].filter((path) => !methodProperties.has(path));
  assert.deepEqual(missing, []);
});

test("a handler without a row in the table of methods cannot be bound", () => {
  const handlers = { unary: new Map([["/quorlet.Inspect/New", () => {}]]), stream: new Map() };
  assert.throws(
    () => bindMethods(new FakeMember()).bindMore(() => handlers),
    /Inspect\/New is missing from the table of methods/,
  );
});

class FakeStream implements StreamCall {
  readonly cancelled = false;
  readonly backlogBytes = 0;
  readonly written: string[] = [];
  ended = false;

  metadata(): undefined {
    return undefined;
  }

  writeInParts = (): boolean => assert.fail("no message is long");

  write(message: Uint8Array): boolean {
    this.written.push(Buffer.from(message).toString("hex"));
    return true;
  }

  end(): void {
    this.ended = true;
  }

  fail(error: EtcdError): void {
    this.written.push(error.message);
  }
}

function run(member: FakeMember, path: string, message: Uint8Array): FakeCall {
  const method = bindMethods(member).unary.get(path);
  assert.ok(method !== undefined, path);
  const call = new FakeCall();
  callUnary(method, call, message);
  return call;
}

function responseOf(call: FakeCall, type: string): object {
  const [response, ...more] = call.responses;
  assert.deepEqual(more, [], "one answer only");
  assert.ok(Buffer.isBuffer(response), String(response));
  return decodeMessage(type, response);
}
