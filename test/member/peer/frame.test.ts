// Frames: what goes in comes out, and nothing hostile gets past the checks.
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { pack, Unpackr } from "msgpackr/pack";
import { LogIndex, MemberId, Term } from "../../../src/base/brand.ts";
import {
  decodeFrame,
  type FrameLimits,
  FrameWriter,
  isRaftFrame,
} from "../../../src/member/peer/frame.ts";
import type { Message } from "../../../src/raft/message.ts";
import { type Entry, EntryKind } from "../../../src/raft/types.ts";

const from = MemberId(0xffff_ffff_ffff_ffffn);
const to = MemberId(1n);
const large = Number.MAX_SAFE_INTEGER;

const counter = fc.oneof(fc.nat(300), fc.nat(2 ** 31 - 1), fc.maxSafeNat());
const term = counter.map(Term);
const index = counter.map(LogIndex);
const data = fc.uint8Array({ maxLength: 600 });
const ids = fc.array(fc.bigInt({ min: 0n, max: 2n ** 64n - 1n }).map(MemberId), { maxLength: 5 });
const kind = fc.constantFrom(EntryKind.normal, EntryKind.barrier, EntryKind.membership);

const entriesAfter = (prevIndex: LogIndex): fc.Arbitrary<Entry[]> =>
  fc
    .array(fc.record({ term: fc.nat(3).map(Term), kind, data }), { maxLength: 20 })
    .map((rows) => rows.map((row, i) => ({ ...row, index: LogIndex(prevIndex + 1 + i) })));

const append: fc.Arbitrary<Message> = fc
  .record({ prevIndex: fc.nat(2 ** 31).map(LogIndex), term, prevTerm: term, commit: index })
  .chain((head) =>
    entriesAfter(head.prevIndex).map((entries) => ({ kind: "append", from, to, ...head, entries })),
  );

const envelope = { from: fc.constant(from), to: fc.constant(to), term };
const bool = fc.boolean();
const anyMessage: fc.Arbitrary<Message> = fc.oneof(
  append,
  append.map((message) => ({ ...message, mayHold: true as const })),
  fc.record({
    kind: fc.constant("appendReply" as const),
    ...envelope,
    rejected: bool,
    index,
    hintIndex: index,
    hintTerm: term,
  }),
  fc.record({
    kind: fc.constant("heartbeat" as const),
    ...envelope,
    commit: index,
    readId: counter,
  }),
  fc.record({
    kind: fc.constant("heartbeatReply" as const),
    ...envelope,
    term: term.filter((value) => value > 0),
    readId: counter,
  }),
  fc.record({
    kind: fc.constant("vote" as const),
    ...envelope,
    pre: bool,
    lastIndex: index,
    lastTerm: term,
    transfer: bool,
  }),
  fc.record({ kind: fc.constant("voteReply" as const), ...envelope, pre: bool, granted: bool }),
  fc.record({
    kind: fc.constant("forward" as const),
    ...envelope,
    datas: fc.array(data, { maxLength: 8 }),
  }),
  fc.record({ kind: fc.constant("readIndex" as const), ...envelope, requestId: counter }),
  fc.record({
    kind: fc.constant("readIndexReply" as const),
    ...envelope,
    requestId: counter,
    index,
  }),
  fc.record({ kind: fc.constant("timeoutNow" as const), ...envelope }),
  fc.record({
    kind: fc.constant("snapshot" as const),
    ...envelope,
    meta: fc.record({
      index,
      term,
      membership: fc.record({ voters: ids, outgoing: ids, learners: ids }),
    }),
  }),
);

function frameOf(messages: readonly Message[], limits?: FrameLimits): Uint8Array {
  const writer = new FrameWriter(limits);
  for (const message of messages) assert.ok(writer.add(message));
  return writer.finish();
}

test("all message kinds round-trip through a frame, in order", async () => {
  await fc.assert(
    fc.property(fc.array(anyMessage, { maxLength: 6 }), (messages) => {
      const decoded = decodeFrame({ from, to, bytes: frameOf(messages) });
      assert.deepEqual(plain(decoded), plain({ kind: "messages", messages }));
    }),
    { numRuns: 300 },
  );
});

// Buffers and plain arrays of the same bytes are the same to us.
function plain(value: unknown): unknown {
  if (value instanceof Uint8Array) return `bytes ${Buffer.from(value).toString("hex")}`;
  if (Array.isArray(value)) return value.map(plain);
  if (typeof value !== "object" || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([name, field]) => [name, plain(field)]));
}

test("decoding a damaged frame never throws or returns more data than the frame contains", async () => {
  const change = fc.record({ at: fc.nat(), byte: fc.nat(255) });
  await fc.assert(
    fc.property(
      fc.array(anyMessage, { maxLength: 4 }),
      fc.array(change, { minLength: 1, maxLength: 4 }),
      fc.nat(),
      (messages, changes, cut) => {
        const bytes = frameOf(messages);
        for (const { at, byte } of changes) bytes[at % bytes.length] = byte;
        decodeFrame({ from, to, bytes });
        const short = decodeFrame({
          from,
          to,
          bytes: frameOf(messages).subarray(0, -1 - (cut % 5)),
        });
        assert.equal(short.kind, "bad");
      },
    ),
    { numRuns: 500 },
  );
});

/** A frame around any header bytes. */
function rawFrame(header: Uint8Array, options: { claimedBytes?: number; payload?: number[] } = {}) {
  const prefix = Buffer.from([1, 1, 0, 0, 0, 0]);
  prefix.writeUInt32LE(options.claimedBytes ?? header.length, 2);
  return Buffer.concat([prefix, header, Buffer.from(options.payload ?? [])]);
}

const packed = (...numbers: readonly unknown[]): Uint8Array => Buffer.from(pack(numbers));
const bytes = (...values: readonly number[]): Uint8Array => Buffer.from(values);

/** The first counter of a message. The second is its term. */
const wireKind = { append: 1, heartbeat: 3, voteReply: 6, timeoutNow: 10, snapshot: 11 } as const;

/** The header of a message that has no counters after its term. */
const timeoutNowHeader = (term: number): Uint8Array => packed(wireKind.timeoutNow, term);

/**
 * An array of 10,000 records whose field has a name of 20 kB, and one more byte. msgpackr would
 * convert all of it to JSON, for its error message.
 */
const repeatedRecord = (): Uint8Array =>
  Buffer.concat([
    bytes(0xdc, 0x27, 0x10, 0xd4, 0x72, 0x40),
    packed("a".repeat(20_000)),
    Buffer.alloc(20_000, bytes(0, 0x40)),
  ]);

test("a header with a value of any other msgpack type is rejected before it is decoded", (t) => {
  const unpack = t.mock.method(Unpackr.prototype, "unpack");
  const numberTags = [0xcb, 0xcc, 0xcd, 0xce];
  for (let tag = 0x80; tag <= 0xff; tag++) {
    if (numberTags.includes(tag)) continue;
    const frame = rawFrame(bytes(0x92, 10, tag, 0x72, 0xff, 0xff, 0xff));
    rejectAll([{ frame, reason: new RegExp(`type 0x${tag.toString(16)}`), what: `tag ${tag}` }]);
  }
  assert.equal(unpack.mock.callCount(), 0);

  assert.equal(decodeFrame({ from, to, bytes: rawFrame(timeoutNowHeader(1)) }).kind, "messages");
  assert.equal(unpack.mock.callCount(), 1, "msgpackr decodes a valid header");
});

test("earlier releases read the mark of `mayHold` as a reply of term 0, which they drop", () => {
  const head = { from, to, term: Term(2), prevIndex: LogIndex(5), prevTerm: Term(2) };
  const unmarked: Message = { kind: "append", ...head, commit: LogIndex(5), entries: [] };
  const reply: Message = { kind: "heartbeatReply", from, to, term: Term(0), readId: 0 };
  const marked = frameOf([{ ...unmarked, mayHold: true }]);
  assert.deepEqual(plain(marked), plain(frameOf([unmarked, reply])));
});

test("the bytes of a header are those of earlier releases", () => {
  const message = { ...heartbeat, term: Term(200), commit: LogIndex(2 ** 32), readId: 70_000 };
  const frame = Buffer.from("0101120000009403ccc8cb41f0000000000000ce00011170", "hex");
  assert.deepEqual(plain(frameOf([message])), plain(frame));
  assert.deepEqual(decodeFrame({ from, to, bytes: frame }), {
    kind: "messages",
    messages: [message],
  });
});

test("each malformed frame header is rejected with its own reason", () => {
  const float64 = (value: number): Uint8Array => {
    const number = Buffer.from([0x92, 3, 0xcb, 0, 0, 0, 0, 0, 0, 0, 0]);
    number.writeDoubleBE(value, 3);
    return number;
  };
  const rows = [
    { frame: bytes(), reason: /version/, what: "nothing" },
    { frame: bytes(1, 1, 0), reason: /version/, what: "less than a prefix" },
    { frame: bytes(2, 1, 1, 0, 0, 0, 0x90), reason: /version/, what: "another version" },
    { frame: bytes(1, 9, 1, 0, 0, 0, 0x90), reason: /version/, what: "an unknown frame kind" },
    { frame: bytes(1, 2, 1, 0, 0, 0, 0x90), reason: /version/, what: "a bulk frame" },
    {
      frame: rawFrame(bytes(0x90), { claimedBytes: 0xffff_ffff }),
      reason: /truncated/,
      what: "4 GiB",
    },
    { frame: rawFrame(bytes()), reason: /not an array/, what: "no header" },
    {
      frame: rawFrame(bytes(0xdd, 0xff, 0xff, 0xff, 0xff)),
      reason: /too many/,
      what: "2^32 numbers",
    },
    { frame: rawFrame(bytes(0xdd, 0, 1)), reason: /truncated/, what: "half an array head" },
    {
      frame: rawFrame(bytes(0xdc, 0xff, 0xff)),
      reason: /truncated/,
      what: "65,535 numbers in 3 bytes",
    },
    {
      frame: rawFrame(bytes(0xdb, 0xff, 0xff, 0xff, 0xff)),
      reason: /not an array/,
      what: "string",
    },
    {
      frame: rawFrame(bytes(0x91, 0xc6, 0xff, 0xff, 0xff, 0xff)),
      reason: /type 0xc6/,
      what: "bin 32",
    },
    { frame: rawFrame(bytes(0x91, 0xd4, 0x70, 0)), reason: /type 0xd4/, what: "extension 0x70" },
    { frame: rawFrame(bytes(0xd4, 0x72, 0x40)), reason: /not an array/, what: "record definition" },
    { frame: rawFrame(bytes(0x91, 0x82, 1, 1, 2, 2)), reason: /type 0x82/, what: "a map" },
    {
      frame: rawFrame(bytes(0x91, 0xcf, 0, 0, 0, 0, 0, 0, 0, 1)),
      reason: /0xcf/,
      what: "a bigint",
    },
    { frame: rawFrame(Buffer.alloc(100_000, 0x91)), reason: /type 0x91/, what: "depth 100,000" },
    {
      frame: rawFrame(bytes(0x93, 10, 1), { payload: [0xd4, 0x72, 0x40, 0x90] }),
      reason: /truncated/,
      what: "an array that continues in the payload",
    },
    { frame: rawFrame(bytes(0x92, 10, 0xcc)), reason: /truncated/, what: "a uint 8 without data" },
    { frame: rawFrame(bytes(0x92, 10, 0xce, 1)), reason: /truncated/, what: "a part of a uint 32" },
    { frame: rawFrame(repeatedRecord()), reason: /type 0xd4/, what: "a repeated record" },
    {
      frame: rawFrame(Buffer.concat([bytes(0xdd, 0, 0x80, 0, 0), Buffer.alloc(0x80_0000)])),
      reason: /too many numbers/,
      what: "8 million numbers",
    },
    { frame: rawFrame(timeoutNowHeader(-1)), reason: /type 0xff/, what: "a negative term" },
    {
      frame: rawFrame(timeoutNowHeader(-70_000)),
      reason: /type 0xd2/,
      what: "a very negative term",
    },
    { frame: rawFrame(timeoutNowHeader(2 ** 53)), reason: /not a counter/, what: "term 2^53" },
    { frame: rawFrame(float64(Number.NaN)), reason: /not a counter/, what: "not a number" },
    { frame: rawFrame(float64(-0)), reason: /not a counter/, what: "minus zero" },
    { frame: rawFrame(timeoutNowHeader(1.5)), reason: /not a counter/, what: "a fraction" },
    {
      frame: rawFrame(bytes(0x92, 10, 1, 0)),
      reason: /after its end/,
      what: "bytes after the header",
    },
  ];
  rejectAll(rows);
});

/** A header with these counters, in the order of the properties. */
const packedFields = (counters: Readonly<Record<string, number>>): Uint8Array =>
  packed(...Object.values(counters));

/** The counters of an append, which need not agree with each other. */
interface AppendCounters {
  readonly prevIndex?: number;
  readonly commit?: number;
  readonly count: number;
  readonly totalBytes: number;
  readonly run?: { readonly kind?: number; readonly count: number; readonly lengths: number[] };
}

function appendHeader(counters: AppendCounters): Uint8Array {
  const { prevIndex = 10, commit = 10, count, totalBytes, run } = counters;
  const term = 5;
  const prevTerm = 5;
  const head = [wireKind.append, term, prevIndex, prevTerm, commit, count, totalBytes];
  if (run === undefined) return packed(...head);
  return packed(...head, term, run.kind ?? EntryKind.normal, run.count, ...run.lengths);
}

test("each malformed message is rejected with its own reason", () => {
  const oneByte = { count: 1, lengths: [1] };
  const oneEmpty = { count: 1, lengths: [0] };
  const snapshotHead = { kind: wireKind.snapshot, term: 5, lastIndex: 1, lastTerm: 1 };
  const idCounts = { voters: 60_000, outgoing: 60_000, learners: 0 };
  const rows = [
    {
      frame: rawFrame(timeoutNowHeader(1), { payload: [7] }),
      reason: /after its end/,
      what: "a tail",
    },
    { frame: rawFrame(packed(0, 1)), reason: /unknown message kind 0/, what: "kind 0" },
    {
      frame: rawFrame(packed(12, 1)),
      reason: /unknown message kind 12/,
      what: "a future message kind",
    },
    {
      frame: rawFrame(packedFields({ kind: wireKind.heartbeat, term: 1, commit: 5 })),
      reason: /truncated/,
      what: "half a heartbeat",
    },
    {
      frame: rawFrame(packedFields({ kind: wireKind.voteReply, term: 1, pre: 2, granted: 0 })),
      reason: /flag/,
      what: "a flag of 2",
    },
    {
      frame: rawFrame(appendHeader({ count: 1, totalBytes: 1, run: { ...oneByte, kind: 3 } }), {
        payload: [0],
      }),
      reason: /kind 3/,
      what: "entry kind",
    },
    {
      frame: rawFrame(appendHeader({ count: 2, totalBytes: 1, run: { count: 3, lengths: [1] } })),
      reason: /payload is truncated/,
      what: "no payload",
    },
    {
      frame: rawFrame(appendHeader({ count: 1, totalBytes: 0, run: { count: 0, lengths: [] } })),
      reason: /run/,
      what: "an empty run",
    },
    {
      frame: rawFrame(
        appendHeader({ count: 1, totalBytes: 0, run: { count: 2, lengths: [0, 0] } }),
      ),
      reason: /run/,
      what: "a run too long",
    },
    {
      frame: rawFrame(appendHeader({ count: large, totalBytes: 0 })),
      reason: /too many entries/,
      what: "2^53 entries",
    },
    {
      frame: rawFrame(appendHeader({ count: 1, totalBytes: large, run: oneByte })),
      reason: /payload is truncated/,
      what: "2^53 bytes",
    },
    {
      frame: rawFrame(appendHeader({ count: 1, totalBytes: 2, run: oneByte }), { payload: [1, 2] }),
      reason: /differ/,
      what: "an entry shorter than the payload",
    },
    {
      frame: rawFrame(
        appendHeader({ prevIndex: large, commit: 1, count: 1, totalBytes: 0, run: oneEmpty }),
      ),
      reason: /index/,
      what: "index 2^53",
    },
    {
      frame: rawFrame(packedFields({ ...snapshotHead, ...idCounts })),
      reason: /too many/,
      what: "120,000 ids",
    },
  ];
  rejectAll(rows);
});

function rejectAll(rows: readonly { frame: Uint8Array; reason: RegExp; what: string }[]): void {
  for (const { frame, reason, what } of rows) {
    const before = process.memoryUsage().arrayBuffers;
    const decoded = decodeFrame({ from, to, bytes: frame });
    assert.equal(decoded.kind, "bad", what);
    assert.match(decoded.kind === "bad" ? decoded.reason : "", reason, what);
    assert.ok(process.memoryUsage().arrayBuffers - before < 10_000_000, `${what}: big memory`);
  }
}

const heartbeat: Message = {
  kind: "heartbeat",
  from,
  to,
  term: Term(1),
  commit: LogIndex(2),
  readId: 3,
};

const forward = (...lengths: readonly number[]): Message => ({
  kind: "forward",
  from,
  to,
  term: Term(0),
  datas: lengths.map((length) => new Uint8Array(length)),
});

test("a message that does not fit leaves the frame intact and goes into the next frame", () => {
  const limits = { frameBytesMax: 1_500, sharedBytesMax: 1_000, messagesMax: 3, entriesMax: 4 };
  const rows = [
    { held: [heartbeat, heartbeat, heartbeat], next: heartbeat, reason: "messagesMax" },
    { held: [forward(1, 1, 1)], next: forward(1, 1), reason: "entriesMax" },
    { held: [forward(600)], next: forward(600), reason: "sharedBytesMax" },
    { held: [heartbeat], next: forward(1_200), reason: "a long one travels alone" },
    { held: [forward(1_200)], next: heartbeat, reason: "and nothing behind it" },
  ];

  for (const { held, next, reason } of rows) {
    const writer = new FrameWriter(limits);
    for (const message of held) assert.equal(writer.add(message), true, reason);
    assert.equal(writer.add(next), false, reason);

    const first = decodeFrame({ from, to, bytes: writer.finish() }, limits);
    assert.equal(first.kind === "messages" && first.messages.length, held.length, reason);
    assert.equal(writer.add(next), true, reason);
    assert.equal(writer.count, 1, reason);
  }

  assert.throws(() => new FrameWriter(limits).add(forward(2_000)), /larger than a frame/);
});

test("the frame decoder enforces the same limits as the writer", () => {
  const limits = { frameBytesMax: 1_000, sharedBytesMax: 1_000, messagesMax: 3, entriesMax: 4 };
  const rows = [
    { frame: frameOf([heartbeat, heartbeat, heartbeat, heartbeat]), reason: /too many messages/ },
    { frame: frameOf([forward(1, 1, 1), forward(1, 1)]), reason: /too many entries/ },
    { frame: frameOf([forward(1_000)]), reason: /too large/ },
  ];

  for (const { frame, reason } of rows) {
    const decoded = decodeFrame({ from, to, bytes: frame }, limits);
    assert.match(decoded.kind === "bad" ? decoded.reason : "", reason);
  }
});

test("a long frame owns its memory and an entry never pins a much larger frame", () => {
  const frame = frameOf([forward(100_000), forward(300), forward(50_000)]);
  assert.equal(frame.byteLength, frame.buffer.byteLength, "transferable");
  assert.ok(isRaftFrame(frame));

  const decoded = decodeFrame({ from, to, bytes: frame });
  assert.ok(decoded.kind === "messages");
  const datas = decoded.messages.map((m) => (m.kind === "forward" ? m.datas[0] : undefined));
  assert.equal(datas[0]?.buffer, frame.buffer, "most of the frame: a view");
  assert.equal(datas[1]?.buffer.byteLength, 300, "a small part: a copy");
});

test("short frames share buffers, and later frames leave earlier ones intact", () => {
  const messages = Array.from({ length: 1_100 }, (_, length) => forward(length));
  const writer = new FrameWriter();

  const frames = messages.map((message) => {
    writer.add(message);
    return writer.finish();
  });

  const buffers = new Set(frames.slice(0, 100).map(({ buffer }) => buffer));
  assert.ok(buffers.size <= 2, `${buffers.size} buffers`);
  for (const [i, message] of messages.entries()) {
    const copy = Uint8Array.from(frames[i] ?? []);
    assert.deepEqual(copy, Uint8Array.from(frameOf([message])));
  }
});
