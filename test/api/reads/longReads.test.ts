// Ranges over many keys as the KV service answers them: step by step, in parts, with the bytes that
// one answer at once would have.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Headers } from "../../../src/api/header.ts";
import { KvService } from "../../../src/api/kv/kv.ts";
import { LogIndex, Term } from "../../../src/base/brand.ts";
import { EtcdError, errCanceled, StatusCode } from "../../../src/base/errors.ts";
import { decodeTxnRequest } from "../../../src/protocol/proto/decodeRequests.ts";
import { encodeRangeRequest } from "../../../src/protocol/proto/encodeRequests.ts";
import {
  encodeRangeResponse,
  encodeTxnResponse,
} from "../../../src/protocol/proto/encodeResponses.ts";
import { Malformed } from "../../../src/protocol/proto/reader.ts";
import { Writer } from "../../../src/protocol/proto/writer.ts";
import { readTxn } from "../../../src/state/apply/txn.ts";
import { ResponseBytes } from "../../../src/state/mvcc/queries/responseBytes.ts";
import { range } from "../../../src/state/read/range.ts";
import { defaultReadBounds } from "../../../src/state/read/readBounds.ts";
import { query, StoreHarness } from "../../state/mvcc/support.ts";
import { callUnary } from "../../support/lentMessages.ts";
import { encodeMessage } from "../../support/messages.ts";
import { FakeCall, FakeMember } from "../fakeMember.ts";

const valueBytes = 300;
const { singleStepKeysMax, step } = defaultReadBounds;
const keyCount = 2 * singleStepKeysMax;
const request = { ...query({ from: "k", to: "l" }), serializable: false };
const message = encodeRangeRequest(new Writer(), request).slice();

const serializableRange = { request_range: { key: Buffer.from("k7"), serializable: true } };

function served() {
  const harness = new StoreHarness();
  for (let i = 0; i < keyCount; i++) harness.put(`k${i}`, "v".repeat(valueBytes));
  const member = new FakeMember();
  member.store = harness.store;
  const headers = new Headers(member);
  const kv = new KvService(member, headers, new Writer());

  const call = new FakeCall();
  callUnary(kv.range, call, message);
  const [read] = member.reads;
  assert.ok(read);

  const expected = (): Buffer => {
    const response = range(harness.store, request);
    return Buffer.from(encodeRangeResponse(new Writer(), headers.at(response.revision), response));
  };
  return { member, kv, call, read, expected };
}

test("a large range is sent in parts that concatenate to the complete response", () => {
  const { call, read, expected } = served();

  let steps = 0;
  do {
    assert.equal(call.responses.length, 0, "nothing before all is read");
    read.onReady();
    steps++;
  } while (read.hasMore === true);

  const [response] = call.responses;
  assert.ok(response instanceof Buffer && response.equals(expected()));
  assert.ok(steps > 2, `${steps} steps`);
  assert.ok(
    call.partBytesMax > 0 && call.partBytesMax < response.length / 2,
    "no part is most of it",
  );
});

test("backpressure from the client delays the start of a read, and makes a finished one start again", () => {
  const { member, kv, call, read, expected } = served();
  const progress = () => ({ hasMore: read.hasMore, waiterCount: call.capacityWaiters.length });

  call.hasSpace = false;
  read.onReady();
  assert.deepEqual(progress(), { hasMore: false, waiterCount: 1 });

  call.hasSpace = true;
  // It turns out to be a long one, and stands in line with those.
  call.capacityWaiters.pop()?.onCapacity();
  assert.deepEqual(member.longReads, [read]);

  call.hasSpace = false;
  read.onReady();
  assert.deepEqual(progress(), { hasMore: false, waiterCount: 1 }, "its turn, and no room again");

  call.hasSpace = true;
  call.capacityWaiters.pop()?.onCapacity();
  assert.deepEqual(member.longReads, [read, read]);

  read.onReady();
  call.hasSpace = false;
  while (read.hasMore === true) read.onReady();
  assert.deepEqual(
    { responseCount: call.responses.length, waiterCount: call.capacityWaiters.length },
    { responseCount: 0, waiterCount: 1 },
  );

  call.hasSpace = true;
  call.capacityWaiters.pop()?.onCapacity();
  while (call.responses.length === 0) read.onReady();
  assert.ok(call.responses[0] instanceof Buffer && call.responses[0].equals(expected()));

  // A txn that need not ask others waits with a copy of its request.
  const txn = new FakeCall();
  txn.hasSpace = false;
  const asked = Buffer.from(encodeMessage("TxnRequest", { success: [serializableRange] }));
  callUnary(kv.txn, txn, asked);
  txn.hasSpace = true;
  txn.capacityWaiters.pop()?.onCapacity();
  assert.ok(txn.responses[0] instanceof Buffer && txn.responses[0].includes("k7"));
});

test("a range that exceeds the client's size limit is rejected before it is fully read", () => {
  const { call, read } = served();
  call.responseBytesMax = (keyCount * valueBytes) / 2;

  let steps = 0;
  do {
    read.onReady();
    steps++;
  } while (read.hasMore === true);

  const [response] = call.responses;
  assert.ok(response instanceof EtcdError && response.code === StatusCode.resourceExhausted);
  assert.ok(steps <= 1 + keyCount / 2 / step.rows, `${steps} steps`);
});

test("a large range stops reading when its request is cancelled", () => {
  const { call, read } = served();

  read.onReady();
  read.onReady();
  assert.equal(read.hasMore, true);

  call.cancelled = true;
  read.onReady();
  assert.equal(read.hasMore, false);
  assert.deepEqual(call.responses, [errCanceled]);
});

test("small ranges and read-only txns respect the client's size limit", () => {
  const { member, kv } = served();
  const few = { ...request, limit: 8 };
  const range = encodeRangeRequest(new Writer(), few).slice();
  const key = { key: few.key, range_end: few.rangeEnd, limit: 4 };
  const txn = encodeMessage("TxnRequest", {
    success: [{ request_range: key }, { request_range: key }],
  });

  const serve = (responseBytesMax: number) => {
    const asked = new FakeCall();
    const guarded = new FakeCall();
    for (const call of [asked, guarded]) call.responseBytesMax = responseBytesMax;
    member.reads.length = 0;
    callUnary(kv.range, asked, range);
    callUnary(kv.txn, guarded, txn);
    for (const read of member.reads) read.onReady();
    return [asked, guarded].map(({ responses: [response] }) =>
      response instanceof EtcdError ? response.code : response !== undefined,
    );
  };

  assert.deepEqual(serve(8 * 2 * valueBytes), [true, true]);

  const { resourceExhausted } = StatusCode;
  assert.deepEqual(serve(8 * valueBytes), [resourceExhausted, resourceExhausted]);
});

test("a large historical or sorted range is sent in parts that concatenate to the complete response", () => {
  const { member, kv } = served();
  const { store } = member;
  assert.ok(store);

  for (const fields of [{ revision: store.revision - 1 }, { sortOrder: 2 }]) {
    const asked = { ...request, ...fields };
    const call = new FakeCall();
    callUnary(kv.range, call, encodeRangeRequest(new Writer(), asked).slice());
    const read = member.reads.pop();
    assert.ok(read);

    do read.onReady();
    while (read.hasMore === true);

    const reported = range(store, asked);
    const header = new Headers(member).at(reported.revision);
    const want = Buffer.from(encodeRangeResponse(new Writer(), header, reported));
    const [response] = call.responses;
    assert.ok(response instanceof Buffer && response.equals(want));
    assert.ok(call.partBytesMax > 0 && call.partBytesMax < response.length * 0.75);
  }
});

test("a txn over many keys is sent in parts that concatenate to the complete response", () => {
  const { member, kv } = served();
  const { store } = member;
  assert.ok(store);
  const all = { key: request.key, range_end: request.rangeEnd };
  const asked = encodeMessage("TxnRequest", {
    compare: [{ ...all, target: 2, result: 1, mod_revision: 1 }],
    success: [{ request_range: all }, { request_range: { key: Buffer.from("k7") } }],
  });
  const whole = new FakeCall();
  const broken = new FakeCall();
  for (const call of [whole, broken]) callUnary(kv.txn, call, asked);
  const [read, other] = member.reads.slice(-2);
  assert.ok(read && other);

  for (let i = 0; i < 3; i++) other.onReady();
  broken.cancelled = true;
  other.onReady();
  assert.deepEqual(broken.responses, [errCanceled]);

  do read.onReady();
  while (read.hasMore === true);

  const decoded = decodeTxnRequest(asked);
  assert.ok(!(decoded instanceof Malformed));
  const reported = readTxn(store, decoded, new ResponseBytes(Number.POSITIVE_INFINITY));
  const header = new Headers(member).at(reported.revision);
  const [response] = whole.responses;
  assert.ok(response instanceof Buffer);
  assert.ok(response.equals(encodeTxnResponse(new Writer(), header, reported)));
  assert.ok(whole.partBytesMax < response.length / 2);

  store.compact(store.revision);
  while (store.sweep(100));
  assert.equal(store.takeBatch({ index: LogIndex(9), term: Term(1) })?.deletes.length, 0);
  store.flushed();
  assert.ok(store.compactionSettled, "neither holds its revision any more");
});
