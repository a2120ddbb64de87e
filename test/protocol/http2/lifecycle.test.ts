// How connections begin, wait and end: deadlines, first bytes, shutdown; and node:http2 as a
// client.
import assert from "node:assert/strict";
import { once } from "node:events";
import { type ClientHttp2Session, connect as connectHttp2 } from "node:http2";
import { Duplex } from "node:stream";
import { test } from "node:test";
import { silentLog } from "../../../src/base/ports.ts";
import { Connection } from "../../../src/protocol/http2/connection.ts";
import {
  connectionPreface,
  ErrorCode,
  Flag,
  FrameType,
  Setting,
} from "../../../src/protocol/http2/frames.ts";
import { Listener } from "../../../src/server/listener/listener.ts";
import { ManualTimers } from "./manualTimers.ts";
import { connectionHost } from "./memoryHost.ts";
import { frameBytes, grpcHeaders, grpcMessage, RawPeer, u32 } from "./rawPeer.ts";
import { openListener, pattern } from "./testListener.ts";

const isAck = ({ type, flags }: { type: number; flags: number }): boolean =>
  type === FrameType.settings && flags === Flag.ack;

test("an HTTP/1 client gets an error response, and other invalid input closes the connection", async (t) => {
  const server = await openListener(t);
  const rows = [
    { send: "GET /health HTTP/1.1\r\n\r\n", want: /^HTTP\/1\.1 505 .*gRPC only\n$/s },
    { send: "POST / HTTP/1.1\r\n\r\n", want: /^HTTP\/1\.1 505 / },
    { send: "PUT / HTTP/1.1\r\n\r\n", want: /^HTTP\/1\.1 505 / },
    { send: "\x16\x03\x01\x02\x00", want: /^$/ },
    { send: "get / http/1.1\r\n", want: /^HTTP\/1\.1 505 / },
    { send: "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAA", want: /^$/ },
    { send: "PRJ*", want: /^$/ },
  ];

  for (const { send, want } of rows) {
    for (const cut of [send.length, 1, 2]) {
      const peer = await RawPeer.open(server.port);
      peer.send(Buffer.from(send.slice(0, cut), "latin1"));
      // Writes may fail once the server has closed the connection.
      if (cut < send.length) setImmediate(() => peer.send(Buffer.from(send.slice(cut), "latin1")));
      await peer.closed();
      assert.match(peer.text, want, JSON.stringify(send));
    }
  }
});

test("a connection that does not complete its handshake is closed at the deadline", async (t) => {
  const timers = new ManualTimers();
  const server = await openListener(t, { timers });

  const silent = await RawPeer.open(server.port);
  const undecided = await RawPeer.open(server.port);
  undecided.send(Buffer.from("P"));

  const halfway = await RawPeer.open(server.port);
  halfway.acknowledges = false;
  halfway.send(connectionPreface.subarray(0, 20));

  const mute = await RawPeer.open(server.port);
  mute.acknowledges = false;
  mute.send(connectionPreface);
  mute.frame(FrameType.settings, 0, 0);

  const fine = await RawPeer.start(server.port);
  for (const peer of [mute, fine]) await peer.next(isAck, "our acknowledgement");
  await halfway.next(({ type }) => type === FrameType.settings, "SETTINGS");
  // Any response proves that the acknowledgement before it has been read.
  fine.call(1, "/test.T/Echo", "x");
  await fine.response(1);

  timers.advance(12_000);
  await silent.closed();
  await undecided.closed();
  assert.equal((await halfway.goaway()).code, ErrorCode.settingsTimeout);
  assert.equal((await mute.goaway()).code, ErrorCode.settingsTimeout);

  fine.call(3, "/test.T/Echo", "y");
  assert.deepEqual((await fine.response(3)).body, grpcMessage("y"));
  fine.destroy();
});

test("an idle peer is pinged, and disconnected if it does not respond", async (t) => {
  const timers = new ManualTimers();
  const http2 = { pingAfterMs: 30_000, pingResponseMsMax: 5_000 };
  const server = await openListener(t, { timers, http2 });
  const peer = await RawPeer.start(server.port);
  const isPing = ({ type }: { type: number }): boolean => type === FrameType.ping;
  // A response proves that what was sent before the call has been read.
  const settle = async (id: number): Promise<void> => {
    peer.call(id, "/test.T/Echo", "x");
    await peer.response(id);
  };
  await settle(1);
  await settle(3);

  timers.advance(32_000);
  const { payload } = await peer.next(isPing, "a question");
  peer.frame(FrameType.ping, Flag.ack, 0, payload);
  await settle(5);

  timers.advance(32_000);
  await peer.next(isPing, "another question");

  timers.advance(6_000);
  await peer.closed();
});

test("the concurrent stream limit is advertised only if configured", async (t) => {
  const isSettings = ({ type }: { type: number }): boolean => type === FrameType.settings;
  const settingIdsOf = async (http2: object): Promise<readonly number[]> => {
    const server = await openListener(t, { http2 });
    const peer = await RawPeer.start(server.port);
    const { payload } = await peer.next(isSettings, "SETTINGS");
    peer.destroy();
    // Each setting has an ID of two bytes and a value of four.
    return Array.from({ length: payload.length / 6 }, (_, i) => payload.readUInt16BE(6 * i));
  };

  assert.deepEqual(await settingIdsOf({}), [Setting.maxHeaderListSize]);
  assert.deepEqual(await settingIdsOf({ advertisedStreamsMax: 100 }), [
    Setting.maxHeaderListSize,
    Setting.maxConcurrentStreams,
  ]);
});

test("a faulty peer that does not close its connection is disconnected after a timeout", async (t) => {
  const timers = new ManualTimers();
  const server = await openListener(t, { timers });
  const peer = await RawPeer.start(server.port);
  await peer.next(isAck, "our acknowledgement");
  peer.socket.removeAllListeners("end");

  // A PING on a stream is a protocol error.
  peer.frame(FrameType.ping, 0, 1, Buffer.alloc(8));
  assert.equal((await peer.goaway()).code, ErrorCode.protocolError);

  timers.advance(5000);
  await peer.closed();
});

test("shutdown sends two GOAWAYs, completes open calls, rejects new ones and closes", async (t) => {
  const server = await openListener(t);
  const peer = await RawPeer.start(server.port);
  peer.headers(1, grpcHeaders("/test.T/Echo"));
  await peer.next(isAck, "our acknowledgement");

  const closing = server.listener.close({ graceMs: 60_000 });
  const first = await peer.goaway();
  assert.equal(first.code, ErrorCode.noError);
  assert.equal(first.lastId, 0x7fff_ffff);

  const probe = await peer.next(({ type }) => type === FrameType.ping, "PING");
  peer.headers(3, grpcHeaders("/test.T/Echo"));
  peer.frame(FrameType.ping, Flag.ack, 0, probe.payload);
  const second = await peer.goaway();
  assert.equal(second.code, ErrorCode.noError);
  assert.equal(second.lastId, 3);

  peer.headers(5, grpcHeaders("/test.T/Echo"));
  assert.equal(await peer.resetOf(5), ErrorCode.refusedStream);

  peer.data(3, grpcMessage("three"), Flag.endStream);
  assert.deepEqual((await peer.response(3)).body, grpcMessage("three"));
  peer.data(1, grpcMessage("one"), Flag.endStream);
  assert.deepEqual((await peer.response(1)).body, grpcMessage("one"));

  await peer.closed();
  await closing;
});

test("shutdown aborts calls that are still open at its timeout", async (t) => {
  const timers = new ManualTimers();
  const server = await openListener(t, { timers });
  const peer = await RawPeer.start(server.port);
  peer.headers(1, grpcHeaders("/test.T/Talk"));
  peer.data(1, grpcMessage("hello"));
  await peer.next(({ type }) => type === FrameType.data, "an answer");

  const closing = server.listener.close({ graceMs: 3000 });
  timers.advance(3000);
  await closing;
  await peer.closed();

  assert.deepEqual(server.seen.events, ["cancel"]);
  assert.equal(timers.pending, 0, "alarms left");
});

test("listening on a port in use fails immediately", async (t) => {
  const server = await openListener(t);
  const second = new Listener();
  await assert.rejects(second.listen({ host: "127.0.0.1", port: server.port }), {
    code: "EADDRINUSE",
  });
  await second.close({ graceMs: 0 });
});

test("connections are queued between listen and serve, and closed above the limit", async () => {
  const warnings: string[] = [];
  const log = { ...silentLog, warn: (message: string) => void warnings.push(message) };
  const listener = new Listener({ connectionsMax: 1, log });
  const { port } = await listener.listen({ host: "127.0.0.1", port: 0 });

  const early = await RawPeer.start(port);
  for (let i = 0; i < 2; i++) await (await RawPeer.open(port)).closed();
  assert.deepEqual(warnings, ["refused a client: too many connections"]);

  listener.serve({
    unary: new Map([["/t.T/Early", (call) => call.respond(Buffer.from("worm"))]]),
    stream: new Map(),
  });
  early.call(1, "/t.T/Early", "");
  assert.deepEqual((await early.response(1)).body, grpcMessage("worm"));

  early.destroy();
  await listener.close({ graceMs: 0 });
});

test("closing before serve leaves no connection open", async () => {
  const listener = new Listener();
  const { port } = await listener.listen({ host: "127.0.0.1", port: 0 });
  const peer = await RawPeer.start(port);
  await listener.close({ graceMs: 1000 });
  await peer.closed();
});

test("a connection writes to its socket once per event loop turn", async (t) => {
  let flushes = 0;
  const server = await openListener(t, { requestFlush: () => void flushes++ });
  const peer = await RawPeer.start(server.port);
  const requests = 40;
  for (let i = 0; i < requests; i++) peer.headers(2 * i + 1, grpcHeaders("/test.T/Hang"));
  for (let i = 0; i < requests; i++) peer.data(2 * i + 1, grpcMessage("x"), Flag.endStream);
  while (server.seen.hung.length < requests) await new Promise((resolve) => setImmediate(resolve));
  server.listener.flush();
  await peer.next(isAck, "our acknowledgement");

  flushes = 0;
  let chunks = 0;
  peer.socket.on("data", () => chunks++);
  for (const call of server.seen.hung) call.respond(Buffer.from("y"));
  assert.equal(flushes, 1, "one request for a flush");

  server.listener.flush();
  for (let i = 0; i < requests; i++) await peer.response(2 * i + 1);
  assert.equal(chunks, 1, "one write");
  peer.destroy();
});

test("output buffers are not reused when the socket may retain them", async () => {
  // An in-memory stream hands our buffer on; the reader looks at it only after the next turn.
  const kept: Buffer[] = [];
  const socket = new Duplex({
    read() {},
    write(chunk: Buffer, _encoding, done) {
      kept.push(chunk);
      done();
    },
  });

  const connection = new Connection(socket, connectionHost());
  connection.start(Buffer.from(connectionPreface));
  connection.flush();
  const before = Buffer.concat(kept);

  // The connection acknowledges both frames.
  socket.emit("data", frameBytes(FrameType.settings, 0, 0, Buffer.alloc(0)));
  socket.emit("data", frameBytes(FrameType.ping, 0, 0, Buffer.of(1, 2, 3, 4, 5, 6, 7, 8)));
  connection.flush();

  assert.deepEqual(Buffer.concat(kept).subarray(0, before.length), before);
  connection.destroy();
});

async function nodeCall(
  session: ClientHttp2Session,
  path: string,
  message: Buffer,
): Promise<{ body: Buffer; status: string }> {
  const request = session.request({
    ":method": "POST",
    ":path": path,
    "content-type": "application/grpc",
    te: "trailers",
  });
  let status = "";
  request.on("response", (fields) => (status = `${fields["grpc-status"] ?? status}`));
  request.on("trailers", (fields) => (status = `${fields["grpc-status"]}`));
  request.end(grpcMessage(message));
  const parts: Buffer[] = [];
  for await (const part of request) parts.push(part);
  return { body: Buffer.concat(parts), status };
}

test("a node:http2 client completes many concurrent calls with various settings", async (t) => {
  const server = await openListener(t);
  const rows = [
    {},
    { settings: { headerTableSize: 0 } },
    { settings: { headerTableSize: 110 } },
    { settings: { initialWindowSize: 100 } },
    { settings: { maxFrameSize: 1 << 20, initialWindowSize: 1 << 20 } },
  ];

  for (const options of rows) {
    const session = connectHttp2(`http://127.0.0.1:${server.port}`, options);
    for (let round = 0; round < 3; round++) {
      const calls = Array.from({ length: 50 }, (_, i) =>
        nodeCall(session, "/test.T/Echo", pattern(i * 97)),
      );
      for (const [i, { body, status }] of (await Promise.all(calls)).entries()) {
        assert.equal(status, "0");
        assert.deepEqual(body, grpcMessage(pattern(i * 97)));
      }
      assert.equal((await nodeCall(session, "/test.T/Refuse", Buffer.alloc(0))).status, "5");
    }

    const long = await nodeCall(session, "/test.T/Echo", pattern(300_000));
    assert.deepEqual(long.body, grpcMessage(pattern(300_000)));
    session.close();
    await once(session, "close");
  }
});

test("a reset by the client cancels the call", async (t) => {
  const server = await openListener(t);
  const peer = await RawPeer.start(server.port);
  peer.headers(1, grpcHeaders("/test.T/Talk"));

  peer.frame(FrameType.rstStream, 0, 1, u32(ErrorCode.cancel));
  peer.call(3, "/test.T/Echo", "x");
  await peer.response(3);

  assert.deepEqual(server.seen.events, ["cancel"]);
  assert.equal(server.seen.streams[0]?.cancelled, true);
  assert.equal(server.seen.streams[0]?.write(Buffer.from("late")), false);
  peer.destroy();
});
