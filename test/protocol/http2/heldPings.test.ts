// A PING is acknowledged together with the response to an open call, or after the hold time.
import assert from "node:assert/strict";
import { Duplex } from "node:stream";
import { test } from "node:test";
import {
  connectionPreface,
  Flag,
  FrameType,
  Http2FrameReader,
} from "../../../src/protocol/http2/frames.ts";
import { defaultHttp2Limits } from "../../../src/protocol/http2/limits.ts";
import { Http2Server } from "../../../src/protocol/http2/server.ts";
import type { Http2Stream } from "../../../src/protocol/http2/stream.ts";
import { usualFields } from "../../../src/server/grpc/status.ts";
import { ManualTimers } from "./manualTimers.ts";
import { frameBytes, grpcHeaders } from "./rawPeer.ts";

const { pingHoldMs } = defaultHttp2Limits;
const none = Buffer.alloc(0);
const receiver = { onData() {}, onDrain() {}, onEvicted() {}, onAborted() {} };

/** A server with one connection whose turns, clock and calls the test drives. */
function openConnection() {
  const timers = new ManualTimers();
  const calls: Http2Stream[] = [];
  const turns = { requested: 0 };
  const open = (stream: Http2Stream) => {
    calls.push(stream);
    return receiver;
  };
  const server = new Http2Server({
    handler: { route: () => ({ open }), reject() {} },
    defaultFields: usualFields,
    limits: defaultHttp2Limits,
    timers,
    requestFlush: () => void turns.requested++,
  });

  /** Kinds of the frames of each write; a PING's with its first byte. */
  const writes: string[][] = [];
  const socket = new Duplex({
    read() {},
    write(chunk: Buffer, _encoding, done) {
      const names: string[] = [];
      new Http2FrameReader().push(chunk, 0, {
        onFrame({ type, flags, bytes, from }) {
          const isResponse = type === FrameType.ping && flags === Flag.ack;
          names.push(isResponse ? `ping ${bytes[from]}` : `${type}`);
          return true;
        },
      });
      writes.push(names);
      done();
    },
  });

  const turn = (...frames: Uint8Array[]): string[] => {
    writes.length = 0;
    if (frames.length > 0) socket.emit("data", Buffer.concat(frames));
    server.flush();
    assert.ok(writes.length <= 1, "one write a turn");
    return writes[0] ?? [];
  };

  server.accept(socket, Buffer.from(connectionPreface));
  turn(
    frameBytes(FrameType.settings, 0, 0, none),
    frameBytes(FrameType.settings, Flag.ack, 0, none),
  );
  return { timers, calls, turns, turn, socket, server };
}

const ping = (first: number): Uint8Array =>
  frameBytes(FrameType.ping, 0, 0, Buffer.alloc(8, first));
const call = (id: number): Uint8Array =>
  frameBytes(FrameType.headers, Flag.endHeaders | Flag.endStream, id, grpcHeaders("/a/B"));

const { headers, data } = FrameType;
const responseFrames = [`${headers}`, `${data}`, `${headers}`];

test("a PING is acknowledged in the same turn when no call is open", () => {
  const { turn, timers } = openConnection();
  const before = timers.pending;
  assert.deepEqual(turn(ping(1)), ["ping 1"]);
  assert.deepEqual(turn(ping(2), ping(3)), ["ping 2", "ping 3"]);
  assert.equal(timers.pending, before);
});

test("a single PING requests no turn, whether it is acknowledged or held", () => {
  const { turn, turns } = openConnection();
  turns.requested = 0;
  assert.deepEqual(turn(ping(1)), ["ping 1"]);
  assert.deepEqual(turn(call(1), ping(2)), []);
  assert.equal(turns.requested, 0);
});

test("a PING acknowledgement is sent after the response to an open call", () => {
  const { turn, calls, timers } = openConnection();
  const before = timers.pending;
  assert.deepEqual(turn(ping(1), call(1)), []);

  calls[0]?.respond(none, Buffer.from("x"));
  assert.deepEqual(turn(), [...responseFrames, "ping 1"]);

  timers.advance(3 * pingHoldMs);
  assert.deepEqual(turn(), [], "once");
  assert.equal(timers.pending, before, "no clock runs for nothing");
});

test("a PING is acknowledged after the hold time if the open call is slow", () => {
  const { turn, calls, timers } = openConnection();
  turn(call(1), ping(1));

  timers.advance(pingHoldMs);
  assert.deepEqual(turn(), [], "held for a whole beat");

  timers.advance(pingHoldMs);
  assert.deepEqual(turn(), ["ping 1"]);

  // A later PING gets its full hold time, regardless of the timer's phase.
  turn(ping(2));
  timers.advance(pingHoldMs - 1);
  calls[0]?.respond(none, Buffer.from("x"));
  assert.deepEqual(turn(), [...responseFrames, "ping 2"]);

  turn(call(3), ping(3));
  timers.advance(pingHoldMs);
  assert.deepEqual(turn(), [], "the beat of the one before is not this one's");

  timers.advance(pingHoldMs);
  assert.deepEqual(turn(), ["ping 3"]);
});

test("several PINGs are acknowledged in order, and none is held after the connection closes", () => {
  const { turn, timers, socket } = openConnection();
  assert.deepEqual(turn(call(1), ping(1), ping(2)), ["ping 1", "ping 2"]);

  turn(ping(3));
  assert.deepEqual(turn(ping(4)), ["ping 3", "ping 4"]);

  turn(ping(5));
  socket.destroy();
  socket.emit("close");
  timers.advance(2_000);
  assert.equal(timers.pending, 0);
});
