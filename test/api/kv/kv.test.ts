// The KV handlers on a fake member: routing, proposed bytes and responses.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Headers } from "../../../src/api/header.ts";
import { KvService } from "../../../src/api/kv/kv.ts";
import { bindMethods } from "../../../src/api/methods.ts";
import { noLease, Revision, Term } from "../../../src/base/brand.ts";
import {
  EtcdError,
  errCanceled,
  errCompacted,
  errDuplicateKey,
  errEmptyKey,
  errFutureRevision,
  errKeyNotFound,
  errNoLeader,
  errRequestTooLarge,
  errStopped,
  errTimeout,
  errTooManyOps,
  StatusCode,
} from "../../../src/base/errors.ts";
import type { ReadCompletion } from "../../../src/member/service.ts";
import { Writer } from "../../../src/protocol/proto/writer.ts";
import { CommandKind } from "../../../src/state/apply/command.ts";
import type { Outcome } from "../../../src/state/apply/outcome.ts";
import { callUnary } from "../../support/lentMessages.ts";
import { decodeMessage, encodeMessage } from "../../support/messages.ts";
import { encodeKeyValue } from "../../support/rows.ts";
import { emptyRange, emptyTxn, FakeCall, FakeMember } from "../fakeMember.ts";

const utf8 = (text: string): Buffer => Buffer.from(text);
const header = { cluster_id: "17293822569102704641", member_id: "9223372036854775810" };
const key = utf8("k");

const row = encodeKeyValue({
  key,
  createRevision: 2,
  modRevision: 3,
  version: 2,
  value: utf8("old"),
  lease: noLease,
});

const pair = {
  key,
  create_revision: "2",
  mod_revision: "3",
  version: "2",
  value: utf8("old"),
};

test("a write is proposed with the request's original bytes, including unknown fields", () => {
  const rows = [
    { method: "Put", kind: CommandKind.put, message: encodeMessage("PutRequest", { key }) },
    {
      method: "DeleteRange",
      kind: CommandKind.deleteRange,
      message: encodeMessage("DeleteRangeRequest", { key }),
    },
    { method: "Txn", kind: CommandKind.txn, message: encodeMessage("TxnRequest", putTxn()) },
    { method: "Compact", kind: CommandKind.compact, message: new Uint8Array(0) },
  ];

  for (const { method, kind, message } of rows) {
    const unknownField = Buffer.from("c03e05", "hex");
    const bytes = Buffer.concat([message, unknownField]);

    const { member, call } = run(method, bytes);

    const [proposed] = member.proposed;
    assert.equal(proposed?.kind, kind, method);
    assert.deepEqual(proposed.body, bytes, method);
    assert.deepEqual(call.responses, [], `${method} waits for the outcome`);
  }
});

test("a write's response contains its outcome and the current header", () => {
  const rows: readonly { method: string; outcome: Outcome; want: object }[] = [
    {
      method: "Put",
      outcome: { kind: "put", revision: Revision(12), prevRow: undefined },
      want: { header: { ...header, revision: "12", raft_term: "8" } },
    },
    {
      method: "Put",
      outcome: { kind: "put", revision: Revision(12), prevRow: row },
      want: { header: { ...header, revision: "12", raft_term: "8" }, prev_kv: pair },
    },
    {
      method: "DeleteRange",
      outcome: { kind: "deleteRange", revision: Revision(13), deleted: 1, prevRows: [row] },
      want: {
        header: { ...header, revision: "13", raft_term: "8" },
        deleted: "1",
        prev_kvs: [pair],
      },
    },
    {
      method: "Txn",
      outcome: {
        kind: "txn",
        revision: Revision(14),
        succeeded: true,
        results: [{ kind: "put", revision: Revision(14), prevRow: undefined }],
      },
      want: {
        header: { ...header, revision: "14", raft_term: "8" },
        succeeded: true,
        responses: [{ response_put: { header: { revision: "14" } } }],
      },
    },
  ];

  for (const { method, outcome, want } of rows) {
    const { member, call } = run(method, requestOf(method));
    // The term may change while the command is pending: the response has the latest.
    member.term = Term(8);
    member.proposed[0]?.completion.onOutcome(outcome);
    assert.deepEqual(responseOf(call, `${method}Response`), want, method);
  }
});

test("a rejected proposal returns its error unchanged", () => {
  for (const method of ["Put", "DeleteRange", "Txn", "Compact"]) {
    const applied = run(method, requestOf(method));
    const error = errFutureRevision;
    applied.member.proposed[0]?.completion.onOutcome({ kind: "rejected", error });
    assert.deepEqual(applied.call.responses, [errFutureRevision], method);

    const lost = run(method, requestOf(method));
    lost.member.proposed[0]?.completion.onRejected(errTimeout);
    assert.deepEqual(lost.call.responses, [errTimeout], method);
  }
});

test("an invalid request is neither proposed nor read", () => {
  const large = Buffer.alloc(1_572_864);
  const rows = [
    { method: "Put", fields: {}, want: errEmptyKey, reason: "no key" },
    { method: "Put", fields: { key, value: large }, want: errRequestTooLarge, reason: "too large" },
    { method: "Put", fields: { value: large }, want: errEmptyKey, reason: "size comes last" },
    { method: "DeleteRange", fields: {}, want: errEmptyKey, reason: "no key" },
    {
      method: "DeleteRange",
      fields: { key: large },
      want: errRequestTooLarge,
      reason: "too large",
    },
    { method: "Range", fields: {}, want: errEmptyKey, reason: "no key" },
    { method: "Range", fields: { serializable: true }, want: errEmptyKey, reason: "no key" },
    { method: "Txn", fields: { success: [{}] }, want: errKeyNotFound, reason: "an empty op" },
    { method: "Txn", fields: putTxn(large), want: errRequestTooLarge, reason: "too large" },
    {
      method: "Txn",
      fields: { success: [{ request_put: { key } }, { request_put: { key } }] },
      want: errDuplicateKey,
      reason: "put twice",
    },
    {
      method: "Txn",
      fields: { success: [{ request_range: {} }] },
      want: errEmptyKey,
      reason: "reads are checked too",
    },
  ];

  for (const { method, fields, want, reason } of rows) {
    const { member, call } = run(method, encodeMessage(`${method}Request`, fields));
    assert.deepEqual(call.responses, [want], `${method}: ${reason}`);
    assert.equal(member.proposed.length + member.reads.length + member.ranges.length, 0, method);
  }
});

test("a compaction padded with unknown fields is too large like any other request", () => {
  for (const physical of ["1000", "1001"]) {
    const padding = Buffer.concat([
      Buffer.from(`${physical}d23e80d45f`, "hex"),
      Buffer.alloc(1_567_232),
    ]);

    const { member, call } = run("Compact", Buffer.concat([padding, padding.subarray(2)]));

    assert.deepEqual(call.responses, [errRequestTooLarge]);
    assert.equal(member.proposed.length, 0);
  }
});

test("every KV method rejects a malformed request with INTERNAL", () => {
  for (const method of ["Range", "Put", "DeleteRange", "Txn", "Compact"]) {
    const { call } = run(method, Buffer.from("0a05", "hex"));
    const [error] = call.responses;
    assert.ok(error instanceof EtcdError, method);
    assert.equal(error.code, StatusCode.internal);
    assert.match(error.message, /^grpc: error unmarshalling request: /);
  }
});

test("a deeply nested txn is rejected for having too many operations", () => {
  let message: Buffer = Buffer.alloc(0);
  for (let depth = 0; depth < 2000; depth++) message = within(0x12, within(0x22, message));
  assert.deepEqual(run("Txn", message).call.responses, [errTooManyOps]);
});

test("the number of operations in a txn is limited by the member's setting", () => {
  const requests = { txnOpsMax: 2, requestBytesMax: 1000 };
  for (const { count, rejections } of [
    { count: 2, rejections: [] },
    { count: 3, rejections: [errTooManyOps] },
  ]) {
    const member = new FakeMember();
    const call = new FakeCall();
    const success = Array.from({ length: count }, (_, i) => ({
      request_put: { key: utf8(`${i}`) },
    }));
    const service = new KvService(member, new Headers(member), new Writer(), requests);

    callUnary(service.txn, call, encodeMessage("TxnRequest", { success }));

    assert.deepEqual(call.responses, rejections, `${count} operations`);
  }
});

test("a serializable range is served immediately, and a linearizable one after the read index", () => {
  const message = encodeMessage("RangeRequest", { key, range_end: utf8("z"), limit: 3 });
  const local = run("Range", encodeMessage("RangeRequest", { key, serializable: true }));
  assert.equal(local.member.reads.length, 0);
  assert.equal(local.call.responses.length, 1);

  const { member, call } = run("Range", message);
  assert.deepEqual(call.responses, []);

  // The bytes of the request were the caller's only within the call.
  message.fill(0xff);
  member.rangeResult = () => ({ ...emptyRange, rows: [row], more: true, count: 5 });
  member.reads[0]?.onReady();

  assert.deepEqual(responseOf(call, "RangeResponse"), {
    header: { ...header, revision: "9", raft_term: "7" },
    kvs: [pair],
    more: true,
    count: "5",
  });
  const [request] = member.ranges;
  assert.deepEqual(Buffer.from(request?.key ?? []), key);
  assert.deepEqual(Buffer.from(request?.rangeEnd ?? []), utf8("z"));
  assert.equal(request?.limit, 3);
});

test("a read that is rejected before or after the read index returns the error", () => {
  const early = run("Range", encodeMessage("RangeRequest", { key }));
  early.member.reads[0]?.onRejected(errStopped);
  assert.deepEqual(early.call.responses, [errStopped]);

  for (const method of ["Range", "Txn"]) {
    const read = { key, revision: 5 };
    const late = run(
      method,
      method === "Range" ? encodeMessage("RangeRequest", read) : readTxn(read),
    );
    late.member.rangeResult = reject;
    late.member.txnResult = reject;

    late.member.reads[0]?.onReady();
    assert.deepEqual(late.call.responses, [errCompacted], method);
  }
});

test("a cancelled request is not read", () => {
  const { member, call } = run("Range", encodeMessage("RangeRequest", { key }));
  call.cancelled = true;
  member.reads[0]?.onReady();
  assert.deepEqual(call.responses, [errCanceled]);
  assert.equal(member.ranges.length, 0);
});

test("an internal error is not converted into a rejection", () => {
  const { member } = run("Range", encodeMessage("RangeRequest", { key }));
  member.rangeResult = () => {
    throw new TypeError("ours");
  };

  assert.throws(() => member.reads[0]?.onReady(), TypeError);
});

test("a txn without writes is served as a read, and is linearizable unless all its ranges are serializable", () => {
  const range = (serializable: boolean) => ({ request_range: { key, serializable } });
  const nested = { request_txn: { success: [range(true)] } };
  const compare = [{ key, version: 0 }];
  const rows = [
    { txn: {}, want: "local", reason: "nothing to do" },
    { txn: { compare }, want: "local", reason: "etcd takes compares alone for serializable" },
    { txn: { success: [range(true)], failure: [range(true)] }, want: "local", reason: "all are" },
    {
      txn: { success: [range(true)], failure: [range(false)] },
      want: "read",
      reason: "one is not",
    },
    { txn: { success: [range(false)] }, want: "read", reason: "linearizable" },
    { txn: { success: [nested] }, want: "write", reason: "a nested txn never counts as a read" },
    { txn: { failure: [{ request_put: { key } }] }, want: "write", reason: "also if not taken" },
    { txn: { success: [{ request_delete_range: { key } }] }, want: "write", reason: "a delete" },
  ];

  for (const { txn, want, reason } of rows) {
    const { member } = run("Txn", encodeMessage("TxnRequest", txn));
    const got = {
      local: member.txns.length,
      read: member.reads.length,
      write: member.proposed.length,
    };
    assert.deepEqual(got, { local: 0, read: 0, write: 0, [want]: 1 }, reason);
  }
});

test("a linearizable read-only txn is served from the state after the read index", () => {
  const message = readTxn({ key });
  const { member, call } = run("Txn", message);
  message.fill(0xff);
  member.txnResult = () => ({
    kind: "txn",
    revision: Revision(9),
    succeeded: true,
    results: [{ ...emptyRange, rows: [row], count: 1 }],
  });

  member.reads[0]?.onReady();

  assert.deepEqual(responseOf(call, "TxnResponse"), {
    header: { ...header, revision: "9", raft_term: "7" },
    succeeded: true,
    responses: [{ response_range: { header: { revision: "9" }, kvs: [pair], count: "1" } }],
  });
  assert.equal(member.txns[0]?.success.length, 1);
});

test("a write txn's response is not encoded if it exceeds the client's size limit", () => {
  const reported = { ...emptyRange, rows: [row], count: 1 };
  const nested = { ...emptyTxn, results: [reported] };
  const outcome: Outcome = { ...emptyTxn, results: [reported, nested] };
  const serve = (responseBytesMax: number) => {
    const { member, call } = run("Txn", requestOf("Txn"));
    call.responseBytesMax = responseBytesMax;
    member.proposed[0]?.completion.onOutcome(outcome);
    return call.responses[0];
  };

  assert.ok(Buffer.isBuffer(serve(2 * row.length)));

  const rejected = serve(2 * row.length - 1);
  assert.ok(rejected instanceof EtcdError && rejected.code === StatusCode.resourceExhausted);
});

test("a read that waits long for a quorum is reported as slow, whether it succeeds or fails", () => {
  const message = encodeMessage("RangeRequest", { key });
  const facts = { prefix: "read-only range ", request: 'key:"k"' };
  const rows = [
    { waitMs: 100, end: (read: ReadCompletion) => read.onReady(), want: [] },
    {
      waitMs: 7_000,
      end: (read: ReadCompletion) => read.onReady(),
      want: [{ tookMs: 7_000, ...facts, response: "range_response_count:0 size:28" }],
    },
    {
      waitMs: 7_000,
      end: (read: ReadCompletion) => read.onRejected(errTimeout),
      want: [{ tookMs: 7_000, ...facts, response: "", error: errTimeout.message }],
    },
  ];

  for (const { waitMs, end, want } of rows) {
    const { member } = run("Range", message);
    member.clockMs += waitMs;
    const [read] = member.reads;
    if (read !== undefined) end(read);

    assert.deepEqual(member.slowReads, want);
  }
});

test("a compaction responds immediately, or after old revisions are removed if it is physical", () => {
  const compacted: Outcome = { kind: "compact", revision: Revision(9) };
  const rejected = (error: EtcdError): Outcome => ({ kind: "rejected", error });
  const rows = [
    { physical: false, outcome: compacted, waits: false, reason: "logical" },
    { physical: true, outcome: compacted, waits: true, reason: "physical" },
    { physical: true, outcome: rejected(errCompacted), waits: true, reason: "one may still run" },
    {
      physical: true,
      outcome: rejected(errFutureRevision),
      waits: false,
      reason: "nothing to wait for",
    },
    { physical: false, outcome: rejected(errCompacted), waits: false, reason: "refused" },
  ];

  for (const { physical, outcome, waits, reason } of rows) {
    const message = encodeMessage("CompactionRequest", { revision: 5, physical });
    const { member, call } = run("Compact", message);
    member.proposed[0]?.completion.onOutcome(outcome);
    assert.equal(call.responses.length, waits ? 0 : 1, reason);

    // Writes continue meanwhile; the header has the revision at the time of the response.
    if (waits) member.state.revision = Revision(20);
    for (const done of member.compactions) done();
    assert.equal(call.responses.length, 1, reason);

    if (outcome.kind === "rejected") {
      assert.equal(call.responses[0], outcome.error, reason);
    } else {
      const revision = waits ? "20" : "9";
      const want = { header: { ...header, revision, raft_term: "7" } };
      assert.deepEqual(responseOf(call, "CompactionResponse"), want, reason);
    }
  }
});

test("a response above the send limit is rejected, and the next response is sent", () => {
  const member = new FakeMember();
  const kv = new KvService(member, new Headers(member), new Writer(10_000));
  const message = encodeMessage("RangeRequest", { key, serializable: true });

  for (const rows of [1000, 1]) {
    const call = new FakeCall();
    member.rangeResult = () => ({ ...emptyRange, rows: Array(rows).fill(row) });
    callUnary(kv.range, call, message);

    const [response] = call.responses;
    if (rows === 1) assert.deepEqual(responseOf(call, "RangeResponse").kvs, [pair]);
    else assert.ok(response instanceof EtcdError && response.code === StatusCode.resourceExhausted);
  }
});

test("a request with hasleader: true fails immediately if there is no leader", () => {
  const message = encodeMessage("RangeRequest", { key, serializable: true });
  const rows = [
    { headers: { hasleader: "true" }, leader: 0n, want: true, reason: "asked for, none there" },
    { headers: { hasleader: "true" }, leader: 3n, want: false, reason: "asked for, there" },
    { headers: { hasleader: "false" }, leader: 0n, want: false, reason: "not asked for" },
    { headers: {}, leader: 0n, want: false, reason: "not asked for" },
  ] as const;

  for (const { headers, leader, want, reason } of rows) {
    const member = new FakeMember();
    Object.assign(member, { leader });
    const call = new FakeCall(headers);

    callUnary(bindMethods(member).unary.get("/etcdserverpb.KV/Range"), call, message);

    assert.equal(call.responses[0] === errNoLeader, want, reason);
  }
});

function run(method: string, message: Uint8Array): { member: FakeMember; call: FakeCall } {
  const member = new FakeMember();
  const call = new FakeCall();
  const unary = bindMethods(member).unary.get(`/etcdserverpb.KV/${method}`);
  assert.ok(unary !== undefined, method);
  callUnary(unary, call, message);
  return { member, call };
}

function requestOf(method: string): Uint8Array {
  if (method === "Txn") return encodeMessage("TxnRequest", putTxn());
  if (method === "Compact") return encodeMessage("CompactionRequest", { revision: 5 });
  return encodeMessage(`${method}Request`, { key });
}

function putTxn(value: Uint8Array = utf8("v")): object {
  return { success: [{ request_put: { key, value } }] };
}

function readTxn(range: object): Uint8Array {
  return encodeMessage("TxnRequest", { success: [{ request_range: range }] });
}

function responseOf(call: FakeCall, type: string): Record<string, unknown> {
  const [response, ...more] = call.responses;
  assert.deepEqual(more, [], "one answer only");
  assert.ok(Buffer.isBuffer(response), String(response));
  return decodeMessage(type, response);
}

const reject = (): never => {
  throw errCompacted;
};

function within(tag: number, inner: Buffer): Buffer {
  const prefix = [tag];
  let length = inner.length;
  for (; length >= 0x80; length >>>= 7) prefix.push((length & 0x7f) | 0x80);
  return Buffer.concat([Buffer.from([...prefix, length]), inner]);
}
