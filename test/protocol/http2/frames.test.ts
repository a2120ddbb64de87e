// Cutting bytes into frames, and the encoder of responses.
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { ByteQueue } from "../../../src/protocol/http2/byteQueue.ts";
import { framePayloadBytesMax, Http2FrameReader } from "../../../src/protocol/http2/frames.ts";
import { HpackDecoder } from "../../../src/protocol/http2/hpack.ts";
import { TokenBucket } from "../../../src/protocol/http2/limits.ts";
import { ChunkPool, chunkBytes } from "../../../src/protocol/http2/output.ts";
import {
  DefaultFields,
  literalFields,
  ResponseBlocks,
} from "../../../src/protocol/http2/responseBlocks.ts";
import { frameBytes } from "./rawPeer.ts";

interface Chunk {
  readonly type: number;
  readonly streamId: number;
  readonly payload: Buffer;
}

function readAll(chunks: readonly Buffer[]): Chunk[] {
  const pieces: Chunk[] = [];
  const reader = new Http2FrameReader();
  const onFrame = (frame: {
    type: number;
    streamId: number;
    bytes: Buffer;
    from: number;
    to: number;
  }): boolean => {
    const { type, streamId } = frame;
    pieces.push({
      type,
      streamId,
      payload: Buffer.from(frame.bytes.subarray(frame.from, frame.to)),
    });
    return true;
  };

  for (const chunk of chunks) {
    const buffer = Buffer.concat([chunk, Buffer.alloc(20, 0xff)]);
    reader.push(buffer, 0, { onFrame }, chunk.length);
    // A reader that kept a view of the buffer would read these zeros.
    buffer.fill(0);
  }
  return pieces;
}

test("frames are reassembled wherever the input is split", async () => {
  const chunk = fc
    .tuple(fc.nat(12), fc.nat(0x7fff_ffff), fc.uint8Array({ maxLength: 40 }))
    .map(([type, streamId, bytes]): Chunk => ({ type, streamId, payload: Buffer.from(bytes) }));

  await fc.assert(
    fc.property(
      fc.array(chunk, { maxLength: 8 }),
      fc.array(fc.nat(30), { maxLength: 60 }),
      (pieces, cuts) => {
        const whole = Buffer.concat(
          pieces.map((p) => frameBytes(p.type, 0, p.streamId, p.payload)),
        );

        const chunks: Buffer[] = [];
        let at = 0;
        for (const cut of cuts) {
          chunks.push(Buffer.from(whole.subarray(at, at + cut)));
          at += cut;
        }
        chunks.push(Buffer.from(whole.subarray(at)));

        assert.deepEqual(readAll(chunks), pieces);
      },
    ),
  );
});

test("a frame of the maximum size is reassembled from single bytes", () => {
  const payload = Buffer.alloc(framePayloadBytesMax, 7);
  const bytes = frameBytes(0, 0, 1, payload);
  const chunks = Array.from(bytes, (byte) => Buffer.from([byte]));
  assert.deepEqual(readAll(chunks), [{ type: 0, streamId: 1, payload }]);
});

test("ByteQueue returns its input unchanged at any chunk size", async () => {
  const short = fc.uint8Array({ maxLength: 600 });
  const long = fc
    .tuple(fc.uint8Array({ minLength: 7 }), fc.integer({ min: 1, max: 3 }), fc.nat(2))
    .map(([pattern, chunks, more]) => Buffer.alloc(chunks * chunkBytes + more - 1, pattern));
  const step = fc.tuple(fc.oneof(short, long), fc.oneof(fc.nat(700), fc.nat(4 * chunkBytes)));

  await fc.assert(
    fc.property(fc.array(step, { maxLength: 40 }), (steps) => {
      const queue = new ByteQueue(new ChunkPool());
      let model = Buffer.alloc(0);
      for (const [put, wanted] of steps) {
        queue.push(put);
        model = Buffer.concat([model, put]);

        const count = Math.min(wanted, model.length);
        const target = Buffer.alloc(count + 2);
        queue.moveTo(target, 1, count);
        assert.deepEqual(target.subarray(1, count + 1), model.subarray(0, count));
        model = model.subarray(count);
        assert.equal(queue.length, model.length);
      }
    }),
  );
});

const defaultFields = new DefaultFields({
  header: ["content-type", "application/grpc"],
  trailer: ["grpc-status", "0"],
});
const failed = literalFields([
  ["grpc-status", "5"],
  ["grpc-message", "no"],
]);

class Reader {
  readonly #decoder = new HpackDecoder({ listBytesMax: 65_536 });

  get tableBytes(): number {
    return this.#decoder.tableBytes;
  }

  read(block: Uint8Array): string {
    const bytes = Buffer.from(block);
    assert.ok(this.#decoder.decode(bytes, 0, bytes.length));
    const fields = this.#decoder.fields.slice(0, this.#decoder.count);
    return fields.map(({ name, value }) => `${name}=${value}`).join(" ");
  }
}

const head = ":status=200 content-type=application/grpc";

test("later responses encode their two default fields by HPACK index", () => {
  const blocks = new ResponseBlocks(defaultFields);
  const peer = new Reader();

  assert.equal(peer.read(blocks.headWith(200, failed)), `${head} grpc-status=5 grpc-message=no`);
  assert.equal(peer.read(blocks.head()), head);
  assert.equal(peer.read(blocks.trailersWith(failed)), "grpc-status=5 grpc-message=no");
  assert.equal(peer.read(blocks.trailers()), "grpc-status=0");

  assert.equal(blocks.head().length, 2);
  assert.equal(blocks.trailers().length, 1);
  for (let i = 0; i < 3; i++) {
    assert.equal(peer.read(blocks.head()), head);
    assert.equal(peer.read(blocks.trailers()), "grpc-status=0");
  }

  assert.equal(
    peer.read(blocks.headWith(415, failed)),
    ":status=415 content-type=application/grpc grpc-status=5 grpc-message=no",
  );
  assert.equal(peer.tableBytes, defaultFields.tableBytes);
});

test("a peer's smaller HPACK table size is acknowledged and respected", () => {
  const rows = [
    {
      sizes: [65_536],
      tableBytes: defaultFields.tableBytes,
      first: head,
      reason: "growth needs no word",
    },
    {
      sizes: [defaultFields.tableBytes],
      tableBytes: defaultFields.tableBytes,
      first: head,
      reason: "just enough",
    },
    {
      sizes: [defaultFields.tableBytes - 1],
      tableBytes: 0,
      first: head,
      reason: "too small for both",
    },
    { sizes: [0, 4096], tableBytes: 0, first: head, reason: "the smallest counts" },
  ];

  for (const { sizes, tableBytes, first, reason } of rows) {
    for (const settled of [false, true]) {
      const blocks = new ResponseBlocks(defaultFields);
      const peer = new Reader();
      if (settled) {
        for (const block of [blocks.head(), blocks.trailers()]) peer.read(block);
      }

      for (const size of sizes) blocks.onTableSize(size);
      const update = Math.min(...sizes) < 4096;
      const block = blocks.head();
      assert.equal(((block[0] ?? 0) & 0xe0) === 0x20, update, `${reason}: update`);
      assert.equal(peer.read(block), first, reason);

      for (let i = 0; i < 2; i++) {
        assert.equal(peer.read(blocks.trailers()), "grpc-status=0", reason);
        assert.equal(peer.read(blocks.head()), head, reason);
      }
      assert.equal(peer.tableBytes, tableBytes, reason);
    }
  }
});

test("an HPACK table size update precedes the next header block", () => {
  const makers: readonly ((blocks: ResponseBlocks) => Uint8Array)[] = [
    (blocks) => blocks.trailers(),
    (blocks) => blocks.trailersWith(failed),
    (blocks) => blocks.headWith(200, failed),
  ];

  for (const make of makers) {
    const blocks = new ResponseBlocks(defaultFields);
    blocks.onTableSize(0);
    assert.equal(make(blocks)[0], 0x20);
    assert.notEqual(make(blocks)[0], 0x20);
  }
});

test("TokenBucket allows a burst, then refills at its rate up to the burst size", () => {
  const allowance = new TokenBucket("too many", { burstMax: 10, perSecMax: 2 });
  const isEmpty = (): void => assert.throws(() => allowance.take(1), { reason: "too many" });

  for (let i = 0; i < 10; i++) allowance.take(1);
  allowance.refill(1000);
  allowance.take(2);
  isEmpty();

  allowance.refill(100_000);
  allowance.take(10);
  isEmpty();
});

test("TokenBucket keeps tokens that were earned beyond the burst size", () => {
  const allowance = new TokenBucket("too many", { burstMax: 10, perSecMax: 2 });
  allowance.addTokens(1000);
  allowance.refill(1000);
  allowance.take(1010);
  assert.throws(() => allowance.take(1), { reason: "too many" });
});
