// RangeStream: all messages together are the response of Range at one revision, read as the client
// takes them.

import assert from "node:assert/strict";
import { test } from "node:test";
import type { StreamCall } from "../../../src/api/call.ts";
import { Headers } from "../../../src/api/header.ts";
import { KvService } from "../../../src/api/kv/kv.ts";
import { type EtcdError, StatusCode } from "../../../src/base/errors.ts";
import { SortOrder, SortTarget } from "../../../src/protocol/proto/kv.ts";
import { Writer } from "../../../src/protocol/proto/writer.ts";
import { streamSortBytesMax } from "../../../src/state/read/rangeStreamReader.ts";
import { defaultReadBounds } from "../../../src/state/read/readBounds.ts";
import { StoreHarness } from "../../state/mvcc/support.ts";
import { sendToStream } from "../../support/lentMessages.ts";
import { decodeMessage, encodeMessage } from "../../support/messages.ts";
import { FakeMember } from "../fakeMember.ts";

interface Part {
  readonly header?: { readonly revision: string };
  readonly kvs?: readonly {
    readonly key: Buffer;
    readonly value?: Buffer;
    readonly lease?: string;
  }[];
  readonly more?: boolean;
  readonly count?: string;
}

class FakeCall implements StreamCall {
  readonly parts: Part[] = [];
  readonly cancelled = false;
  readonly backlogBytes = 0;
  isFull = false;
  ending: EtcdError | "ok" | undefined;

  metadata(): undefined {}

  writeInParts = (): boolean => assert.fail("no message is long");

  write(message: Uint8Array): boolean {
    const response = decodeMessage("RangeStreamResponse", Buffer.from(message));
    this.parts.push((response as { range_response: Part }).range_response);
    return !this.isFull;
  }

  end(): void {
    this.ending = "ok";
  }

  fail(error: EtcdError): void {
    this.ending = error;
  }
}

const all = { key: Buffer.from("k"), range_end: Buffer.from("l") };

function ask(harness: StoreHarness, request: object, member = new FakeMember()) {
  member.store = harness.store;
  const kv = new KvService(member, new Headers(member), new Writer());
  const call = new FakeCall();
  const stream = kv.rangeStream(call);
  sendToStream(stream, encodeMessage("RangeRequest", request));
  stream.onHalfClose();

  /** One turn of the member. */
  const turn = (): boolean => {
    const read = member.reads.shift() ?? member.longReads.shift();
    if (read === undefined) return false;
    read.onReady();
    assert.notEqual(read.hasMore, true, "a stream does not stay at the head of a queue");
    return true;
  };

  const finish = (): FakeCall => {
    while (turn());
    return call;
  };

  return { call, stream, turn, finish };
}

const keysOf = ({ parts }: FakeCall): readonly string[] =>
  parts.flatMap(({ kvs = [] }) => kvs.map(({ key }) => `${key}`));

function filled(count: number): StoreHarness {
  const harness = new StoreHarness();
  for (let i = 0; i < count; i++) harness.put(`k${String(i).padStart(6, "0")}`);
  return harness;
}

test("a range stream reads one revision despite concurrent writes, and only its last part has a header", () => {
  const count = 2 * defaultReadBounds.step.rows + 5;
  const harness = filled(count);
  const began = harness.store.revision;
  const { call, turn, finish } = ask(harness, all);

  turn();
  for (let i = 0; i < count; i += 2) harness.delete(`k${String(i).padStart(6, "0")}`);
  harness.put("k999999");
  finish();

  assert.equal(call.ending, "ok");
  assert.ok(call.parts.length > 2);
  const keys = keysOf(call);
  assert.equal(keys.length, count);
  assert.deepEqual(keys, keys.toSorted());

  const last = call.parts.at(-1);
  assert.equal(last?.header?.revision, `${began}`);
  assert.equal(last?.count, `${count}`);
  for (const part of call.parts.slice(0, -1)) assert.deepEqual(Object.keys(part), ["kvs"]);
});

test("a range stream with a sort target but no order is sorted across its parts", () => {
  const harness = new StoreHarness();
  const length = 2 * defaultReadBounds.step.rows + 5;
  const written = Array.from({ length }, (_, i) => `k${999_999 - i}`);
  for (const key of written) harness.put(key);

  const call = ask(harness, { ...all, sort_target: SortTarget.mod }).finish();
  assert.equal(call.ending, "ok");
  assert.ok(call.parts.length > 2);
  assert.deepEqual(keysOf(call), written);
});

test("a range stream that is too large to sort is rejected before its first row", () => {
  const harness = new StoreHarness();
  for (const key of ["k1", "k2", "k3"]) harness.put(key, "v".repeat(streamSortBytesMax / 2));

  const { ending, parts } = ask(harness, { ...all, sort_target: SortTarget.value }).finish();
  assert.match(`${ending}`, /custom sort orders$/);
  assert.deepEqual(parts, []);
});

test("a range stream's limit applies across all parts, and its count covers the entire range", () => {
  const harness = filled(1_500);

  const { parts } = ask(harness, { ...all, limit: 700 }).finish();
  assert.equal(parts.flatMap(({ kvs = [] }) => kvs).length, 700);
  assert.equal(parts.at(-1)?.more, true);
  assert.equal(parts.at(-1)?.count, "1500");

  const counted = ask(harness, { ...all, count_only: true }).finish().parts;
  assert.deepEqual(
    counted.map(({ count, kvs }) => ({ count, kvs })),
    [{ count: "1500", kvs: undefined }],
  );

  const none = ask(harness, { key: Buffer.from("x") }).finish().parts;
  assert.equal(none.length, 1);
  assert.equal(none[0]?.header?.revision, `${harness.store.revision}`);

  const one = ask(harness, { key: Buffer.from("k000001"), keys_only: true }).finish().parts;
  assert.deepEqual(
    one[0]?.kvs?.map(({ value }) => value),
    [undefined],
  );
});

test("the last key of a range stream is in the message with the header, whatever ends a step", () => {
  const { keys, rows, bytes } = defaultReadBounds.step;
  const small = filled(3 * keys);
  const large = new StoreHarness();
  for (let i = 0; i < 5; i++) large.put(`k${i}`, "v".repeat(bytes));
  const deleted = filled(3 * keys);
  for (let i = 10; i < 3 * keys; i++) deleted.delete(`k${String(i).padStart(6, "0")}`);

  const cases = [
    {
      harness: small,
      count: 3 * keys,
      limits: [0, 1, rows - 1, rows, rows + 1, 2 * rows, 3 * keys],
    },
    { harness: large, count: 5, limits: [0, 1, 2, 5, 6] },
    { harness: deleted, count: 10, limits: [0, 9, 10, 11] },
  ];

  for (const { harness, count, limits } of cases) {
    // A range at an earlier revision counts the keys beyond its limit in further steps.
    const earlier = harness.store.revision;
    harness.put("other");

    for (const request of limits.flatMap((limit) => [{ limit }, { limit, revision: earlier }])) {
      const call = ask(harness, { ...all, ...request }).finish();

      const expected = Math.min(request.limit || count, count);
      const last = call.parts.at(-1);
      assert.deepEqual(
        {
          distinctKeys: new Set(keysOf(call)).size,
          revision: last?.header?.revision,
          count: last?.count,
          more: last?.more === true,
        },
        {
          distinctKeys: expected,
          revision: `${harness.store.revision}`,
          count: `${count}`,
          more: expected < count,
        },
      );

      const sizes = call.parts.map(({ kvs = [] }) => kvs.length);
      const sizeMax = harness === large ? 1 : rows;
      assert.ok(
        sizes.every((size) => size > 0 && size <= sizeMax),
        `${JSON.stringify(request)} of ${count} keys: ${sizes}`,
      );
    }
  }
});

test("a range stream pauses while the client is not reading", () => {
  const harness = filled(3_000);
  const { call, stream, turn, finish } = ask(harness, all);

  call.isFull = true;
  turn();
  assert.ok(!turn(), "it waits");
  assert.equal(call.parts.length, 1);

  call.isFull = false;
  stream.onDrain();
  finish();
  assert.equal(keysOf(call).length, 3_000);

  const left = ask(harness, all);
  left.turn();
  left.stream.onCancel();
  left.finish();
  assert.equal(left.call.parts.length, 1);
  assert.equal(left.call.ending, undefined);
});

test("a range stream fails when its revision is compacted", () => {
  const harness = filled(3_000);
  const { turn, finish } = ask(harness, all);
  turn();

  harness.put("k");
  harness.put("k");
  harness.store.compact(harness.store.revision);
  const { ending } = finish();

  assert.ok(typeof ending === "object");
  assert.equal(ending.code, StatusCode.outOfRange);
  assert.equal(ending.message, "etcdserver: mvcc: required revision has been compacted");
});

test("invalid range streams are rejected with the codes and precedence of etcd 3.7", () => {
  const { invalidArgument, unimplemented, outOfRange, failedPrecondition } = StatusCode;
  const { ascend, descend } = SortOrder;
  const unknownOption = 7;
  const rows: readonly [request: object, code: StatusCode, text: RegExp][] = [
    [{ sort_order: unknownOption }, invalidArgument, /key is not provided/],
    [{ ...all, sort_order: unknownOption }, invalidArgument, /invalid sort option/],
    [{ ...all, sort_target: unknownOption }, invalidArgument, /invalid sort option/],
    [{ ...all, sort_order: descend, min_mod_revision: 1 }, unimplemented, /custom sort orders$/],
    [
      { ...all, sort_order: ascend, sort_target: SortTarget.value },
      unimplemented,
      /custom sort orders$/,
    ],
    [{ ...all, max_create_revision: -1 }, unimplemented, /revision filters$/],
    [{ ...all, revision: 1_000 }, outOfRange, /future revision/],
  ];

  for (const [request, code, text] of rows) {
    const { ending } = ask(filled(3), request).finish();
    assert.ok(typeof ending === "object", `${text}`);
    assert.equal(ending.code, code, `${text}`);
    assert.match(ending.message, text);
  }

  assert.equal(ask(filled(3), { ...all, sort_order: 1 }).finish().ending, "ok");
  assert.equal(keysOf(ask(filled(3), { ...all, sort_target: 4 }).finish()).length, 3);

  const learner = new FakeMember();
  learner.isLearner = true;
  const { ending } = ask(filled(3), { ...all, serializable: true }, learner).finish();
  assert.ok(typeof ending === "object");
  assert.equal(ending.code, failedPrecondition);
});
