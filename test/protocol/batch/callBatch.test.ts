// Batches of calls and responses are plain msgpack; anything else is rejected.
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { pack, unpackMultiple } from "msgpackr";
import type { StatusCode } from "../../../src/base/errors.ts";
import {
  BatchWriter,
  type CallVisitor,
  type ResponseVisitor,
  readCalls,
  readResponses,
} from "../../../src/protocol/batch/callBatch.ts";

const copied = (value: unknown): unknown =>
  value instanceof Uint8Array ? Buffer.from(value).toString("hex") : value;

/** Notes every record as its name and fields. */
function recorder(): { readonly seen: unknown[]; readonly visitor: CallVisitor & ResponseVisitor } {
  const seen: unknown[] = [];
  const note =
    (name: string) =>
    (...fields: readonly unknown[]): void =>
      void seen.push([name, ...fields.map(copied)]);
  const visitor = {
    onDefine: note("define"),
    onCall: note("call"),
    onCancel: note("cancel"),
    onHeader: note("header"),
    onOpen: note("open"),
    onMessage: note("message"),
    onHalfClose: note("end"),
    onCredit: note("credit"),
    onPart: note("part"),
    onResponse: note("response"),
    onFailure: note("failure"),
    onLeader: note("leader"),
    onEnd: note("end"),
  };
  return { seen, visitor };
}

const message = Uint8Array.of(1, 2, 3);
const u32 = 0xffff_ffff;

const calls = [
  { write: (w: BatchWriter) => w.define(3, "/a.B/ü"), want: [1, 3, "/a.B/ü"], name: "define" },
  {
    write: (w: BatchWriter) => w.call({ id: u32, method: 200, timeoutMs: 30_000 }, message),
    want: [2, u32, 200, 30_000, message],
    name: "call",
  },
  { write: (w: BatchWriter) => w.cancel(127), want: [3, 127], name: "cancel" },
  { write: (w: BatchWriter) => w.header("token", "x"), want: [7, "token", "x"], name: "header" },
  {
    write: (w: BatchWriter) => w.open({ id: 128, method: 1, creditBytes: 1 << 20, flags: 1 }),
    want: [16, 128, 1, 1 << 20, 1],
    name: "open",
  },
  { write: (w: BatchWriter) => w.message(9, message), want: [17, 9, message], name: "message" },
  { write: (w: BatchWriter) => w.end(9), want: [18, 9], name: "end" },
  { write: (w: BatchWriter) => w.credit(9, 65_536), want: [19, 9, 65_536], name: "credit" },
];

const responses = [
  { write: (w: BatchWriter) => w.part(70_000, message), want: [8, 70_000, message], name: "part" },
  {
    write: (w: BatchWriter) => w.response(70_000, message),
    want: [4, 70_000, message],
    name: "response",
  },
  {
    write: (w: BatchWriter) => w.failure(1, { code: 14 as StatusCode, message: "gone ✗" }),
    want: [5, 1, 14, "gone ✗"],
    name: "failure",
  },
  {
    write: (w: BatchWriter) => w.leader({ leader: 2n ** 64n - 1n, term: 2 ** 40, self: 2n ** 33n }),
    want: [6, 2n ** 64n - 1n, 2n ** 40n, 2n ** 33n],
    name: "leader",
  },
  {
    write: (w: BatchWriter) => w.message(9, new Uint8Array()),
    want: [17, 9, new Uint8Array()],
    name: "message",
  },
  { write: (w: BatchWriter) => w.end(9), want: [18, 9], name: "end" },
];

const plain = (values: unknown): unknown => {
  if (Array.isArray(values)) return values.map(plain);
  if (values instanceof Uint8Array) return Buffer.from(values).toString("hex");
  return typeof values === "bigint" && values < 2n ** 53n ? Number(values) : values;
};

test("a standard msgpack library decodes a batch", () => {
  for (const rows of [calls, responses]) {
    const writer = new BatchWriter();
    for (const { write } of rows) write(writer);

    assert.deepEqual(plain(unpackMultiple(writer.finish())), plain(rows.map(({ want }) => want)));
    assert.ok(writer.isEmpty);
  }
});

test("a batch encoded by a standard msgpack library is decoded", () => {
  for (const [rows, read] of [
    [calls, readCalls],
    [responses, readResponses],
  ] as const) {
    const ours = recorder();
    const theirs = recorder();
    const writer = new BatchWriter();
    for (const { write } of rows) write(writer);

    assert.equal(read(writer.finish(), ours.visitor), true);
    assert.deepEqual(
      ours.seen.map((record) => (record as unknown[])[0]),
      rows.map(({ name }) => name),
    );

    const foreign = Buffer.concat(rows.map(({ want }) => pack(want)));
    assert.equal(read(foreign, theirs.visitor), true);
    assert.deepEqual(theirs.seen, ours.seen);
  }
});

test("a large message is transferred intact and does not enlarge the next batch", () => {
  const writer = new BatchWriter();
  const large = new Uint8Array(3 << 20).fill(7);
  writer.response(1, large);

  const { seen, visitor } = recorder();
  assert.ok(readResponses(writer.finish(), visitor));
  assert.deepEqual(seen, [["response", 1, Buffer.from(large).toString("hex")]]);

  writer.end(1);
  assert.equal(writer.finish().buffer.byteLength, 3);
});

test("a malformed batch is rejected without reading past its end or allocating its claimed size", () => {
  const rows = [
    { hex: "c1", reason: "a byte that msgpack does not use" },
    { hex: "94", reason: "nothing after the head" },
    { hex: "930401", reason: "a record cut off" },
    { hex: "930401c6ffffffff", reason: "4 GiB in nine bytes" },
    { hex: "930401c7ff0001", reason: "an extension for bytes" },
    { hex: "d470 01", reason: "extension 0x70" },
    { hex: "d572400193a161a162", reason: "a record definition" },
    { hex: "dd00000003 04 01 c400", reason: "a long array head" },
    { hex: "ddffffffff", reason: "an array of 4 G" },
    { hex: "92".repeat(100_000), reason: "a hundred thousand levels" },
    { hex: "9304ff c400", reason: "a negative id" },
    { hex: "9304cb3ff0000000000000 c400", reason: "a float as id" },
    { hex: "9304cf0000000100000000 c400", reason: "an id above 32 bits" },
    { hex: "930401a161", reason: "text for bytes" },
    { hex: "940401c40000", reason: "a field too many" },
    { hex: "9263 01", reason: "an unknown kind" },
    { hex: "930401c40000", reason: "a trailing byte" },
    { hex: "8104c0", reason: "a map" },
  ];

  for (const { hex, reason } of rows) {
    const bytes = Buffer.from(hex.replaceAll(" ", ""), "hex");
    assert.equal(readResponses(bytes, recorder().visitor), false, reason);
    assert.equal(readCalls(bytes, recorder().visitor), false, reason);
  }
});

test("the batch readers tolerate random bytes", async () => {
  const check = (bytes: Uint8Array): void => {
    for (const read of [readCalls, readResponses]) {
      const { seen, visitor } = recorder();
      read(bytes, visitor);
      assert.ok(seen.length <= bytes.length);
    }
  };
  await fc.assert(fc.property(fc.uint8Array({ maxLength: 200 }), check), { numRuns: 500 });

  const record = fc.tuple(
    fc.integer({ min: 0x91, max: 0x96 }),
    fc.integer({ min: 0, max: 20 }),
    fc.uint8Array(),
  );
  await fc.assert(
    fc.property(fc.array(record), (records) =>
      check(Buffer.concat(records.map(([head, kind, rest]) => Buffer.from([head, kind, ...rest])))),
    ),
    { numRuns: 500 },
  );
});
