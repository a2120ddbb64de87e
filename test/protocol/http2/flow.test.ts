// Windows in both directions, and clients that do not read.
import assert from "node:assert/strict";
import { Duplex } from "node:stream";
import { type TestContext, test } from "node:test";
import { Connection } from "../../../src/protocol/http2/connection.ts";
import {
  connectionPreface,
  ErrorCode,
  Flag,
  FrameType,
  Setting,
} from "../../../src/protocol/http2/frames.ts";
import {
  limitedStreamsMin,
  readMsPerTurnMax,
  streamsPerCheck,
} from "../../../src/protocol/http2/readShare.ts";
import type { Pair } from "./hpackEncoder.ts";
import { ManualTimers } from "./manualTimers.ts";
import { clientMemory, connectionHost, withFullWindows } from "./memoryHost.ts";
import { frameBytes, grpcHeaders, grpcMessage, RawPeer, setting, u32 } from "./rawPeer.ts";
import { openListener, pattern } from "./testListener.ts";

const { data, headers, windowUpdate } = FrameType;
const mib = 1 << 20;

const initialWindow = (bytes: number): Buffer => setting(Setting.initialWindowSize, bytes);

/** Reads one response, granting `stepBytes` of stream and connection window per DATA frame. */
async function readResponse(
  peer: RawPeer,
  id: number,
  stepBytes: (frame: number) => number,
): Promise<Buffer> {
  const parts: Buffer[] = [];
  for (;;) {
    const frame = await peer.next(({ streamId }) => streamId === id, `more of ${id}`);
    if (frame.type === data) {
      parts.push(frame.payload);
      assert.ok(frame.payload.length <= stepBytes(parts.length - 1), "beyond the window");
      peer.window(id, stepBytes(parts.length));
      peer.window(0, frame.payload.length);
    }
    if (frame.flags & Flag.endStream) return Buffer.concat(parts);
  }
}

test("a 1 MiB response is delivered through a window of 7 bytes that grows to 5,000", async (t) => {
  const { port } = await openListener(t);
  const peer = await RawPeer.start(port, [initialWindow(7)]);

  peer.call(1, "/test.T/Big", `${mib}`);
  const body = await readResponse(peer, 1, (frame) => (frame < 50 ? 7 : 5000));
  assert.deepEqual(body, grpcMessage(pattern(mib)));
  peer.destroy();
});

test("a response sent in parts has the same bytes at any window size", async (t) => {
  const { port } = await openListener(t);
  const peer = await RawPeer.start(port, [initialWindow(7)]);

  peer.call(1, "/test.T/Parts", `${mib}`);
  const body = await readResponse(peer, 1, (frame) => (frame < 50 ? 7 : 5000));
  assert.deepEqual(body, grpcMessage(pattern(mib)));

  peer.call(3, "/test.T/Parts", "0");
  peer.window(3, 20_000);
  peer.window(0, mib);
  assert.deepEqual((await peer.response(3)).body, grpcMessage(""));
  peer.destroy();
});

test("an initial window that shrinks makes open windows negative (RFC 9113, 6.9.2)", async (t) => {
  const { port } = await openListener(t);
  const peer = await RawPeer.start(port, [initialWindow(1000)]);

  peer.call(1, "/test.T/Big", "3000");
  const first = await peer.next(({ type }) => type === data, "DATA");
  assert.equal(first.payload.length, 1000);

  peer.frame(FrameType.settings, 0, 0, initialWindow(100));
  // 100 - 1000 + 900 = 0: not a byte yet. The reply to PING comes after all that would come.
  peer.window(1, 900);
  peer.frame(FrameType.ping, 0, 0, Buffer.alloc(8));
  const before = await peer.next(({ type }) => type === data || type === FrameType.ping, "PING");
  assert.equal(before.type, FrameType.ping);

  peer.window(1, 11);
  assert.equal((await peer.next(({ type }) => type === data, "DATA")).payload.length, 11);

  peer.frame(FrameType.settings, 0, 0, initialWindow(10_000));
  const rest = await peer.next(({ type }) => type === data, "DATA");
  assert.equal(rest.payload.length, 3005 - 1011);
  peer.destroy();
});

test("an initial window that pushes an open window beyond 2^31-1 ends the connection", async (t) => {
  const { port } = await openListener(t);
  const peer = await RawPeer.start(port);
  peer.headers(1, grpcHeaders("/test.T/Hang"));
  peer.window(1, 0x7fff_ffff - 65_535);

  peer.frame(FrameType.settings, 0, 0, initialWindow(65_536));
  assert.equal((await peer.goaway()).code, ErrorCode.flowControlError);
});

test("streams share the connection's window in round-robin order", async (t) => {
  const { port } = await openListener(t);
  const peer = await RawPeer.start(port, [initialWindow(mib)]);

  peer.call(1, "/test.T/Big", "200000");
  peer.call(3, "/test.T/Big", "200000");
  const sent = new Map<number, number>();
  for (let total = 0; total < 65_535; ) {
    const { streamId, payload } = await peer.next(({ type }) => type === data, "DATA");
    sent.set(streamId, (sent.get(streamId) ?? 0) + payload.length);
    total += payload.length;
  }

  const first = sent.get(1) ?? 0;
  const second = sent.get(3) ?? 0;
  assert.ok(Math.abs(first - second) <= 16_384, `${first} and ${second} of the window`);
  peer.destroy();
});

test("a small response does not overtake a large one that waits for the connection's window", async (t) => {
  const { port } = await openListener(t);
  const peer = await RawPeer.start(port, [initialWindow(mib)]);
  peer.call(1, "/test.T/Big", "200000");
  for (let total = 0; total < 65_535; ) {
    total += (await peer.next(({ type }) => type === data, "DATA")).payload.length;
  }

  // In one write, so that window and request are read in one turn.
  peer.socket.cork();
  peer.window(0, 100);
  peer.call(3, "/test.T/Echo", pattern(95));
  peer.socket.uncork();
  assert.equal((await peer.next(({ type }) => type === data, "DATA")).streamId, 1);

  peer.window(0, 40_000);
  assert.deepEqual((await peer.response(3)).body, grpcMessage(pattern(95)));
  peer.destroy();
});

test("the sender never exceeds the remaining connection window", async (t) => {
  const { port } = await openListener(t);
  const peer = await RawPeer.start(port, [initialWindow(mib)]);
  peer.call(1, "/test.T/Big", `${65_535 - 5 - 100}`);
  await peer.response(1);

  peer.call(3, "/test.T/Echo", pattern(1000));
  assert.equal((await peer.next(({ type }) => type === data, "DATA")).payload.length, 100);

  peer.window(0, 10_000);
  assert.equal((await peer.next(({ type }) => type === data, "DATA")).payload.length, 905);
  peer.destroy();
});

test("a closed stream window blocks only its stream", async (t) => {
  const { port } = await openListener(t);
  const peer = await RawPeer.start(port, [initialWindow(10)]);
  peer.window(0, mib);
  peer.call(1, "/test.T/Big", "100000");

  for (let id = 3; id < 41; id += 2) {
    peer.call(id, "/test.T/Echo", "tiny");
    assert.deepEqual(
      (await peer.response(id)).body,
      grpcMessage("tiny"),
      `beside a stalled one: ${id}`,
    );
  }
  peer.destroy();
});

test("a 2 MiB request is granted window automatically, and the windows are restored", async (t) => {
  const { port } = await openListener(t);
  const peer = await RawPeer.start(port, [initialWindow(4 * mib)]);
  peer.window(0, 64 * mib);
  const message = grpcMessage(pattern(2 * mib));

  for (let id = 1; id < 13; id += 2) {
    await sendWithin(peer, id, message);
    assert.deepEqual((await peer.response(id)).body, message, `message ${id}`);
  }
  peer.destroy();
});

/** Sends one Echo request as fast as the server's windows allow. */
async function sendWithin(peer: RawPeer, id: number, message: Buffer): Promise<void> {
  peer.headers(id, grpcHeaders("/test.T/Echo"));
  let streamWindow = 65_535;
  for (let at = 0; at < message.length; ) {
    const length = Math.min(16_384, message.length - at, streamWindow, peer.connectionWindow);
    if (length > 0) {
      const ended = at + length === message.length;
      peer.data(id, message.subarray(at, at + length), ended ? Flag.endStream : 0);
      at += length;
      streamWindow -= length;
      peer.connectionWindow -= length;
    } else {
      const { streamId, payload } = await peer.next(({ type }) => type === windowUpdate, "window");
      if (streamId === id) streamWindow += payload.readUInt32BE(0);
    }
  }
}

test("large requests above the window lending limit wait in turn, and all arrive", async (t) => {
  const { port } = await openListener(t, { http2: { creditBytesPerConnectionMax: 300_000 } });
  const peer = await RawPeer.start(port, [initialWindow(4 * mib)]);
  peer.window(0, 64 * mib);
  const message = grpcMessage(pattern(250_000));
  const streams = new Map<number, { at: number; window: number }>();
  for (let id = 1; id < 21; id += 2) {
    peer.headers(id, grpcHeaders("/test.T/Echo"));
    streams.set(id, { at: 0, window: 65_535 });
  }

  const pour = (): void => {
    for (const [id, stream] of streams) {
      while (stream.window > 0 && stream.at < message.length) {
        const length = Math.min(16_384, stream.window, message.length - stream.at);
        const ended = stream.at + length === message.length;
        peer.data(id, message.subarray(stream.at, stream.at + length), ended ? Flag.endStream : 0);
        stream.at += length;
        stream.window -= length;
      }
    }
  };

  pour();
  for (let done = 0; done < 10; ) {
    const { type, streamId, flags, payload } = await peer.next(() => true, "progress");
    const stream = streams.get(streamId);
    if (type === windowUpdate && stream !== undefined) stream.window += payload.readUInt32BE(0);
    if (type === headers && flags & Flag.endStream) done += 1;
    pour();
  }
  peer.destroy();
});

test("a stream that closes while waiting for extra window passes its turn to the next", async (t) => {
  const { port } = await openListener(t, { http2: { creditBytesPerConnectionMax: 1_000_000 } });
  const peer = await RawPeer.start(port);
  const claim = (id: number, bytes: number): void => {
    peer.headers(id, grpcHeaders("/test.T/Hang"));
    peer.data(id, Buffer.concat([Buffer.from([0]), u32(bytes)]));
  };

  claim(1, 700_000);
  claim(3, 700_000);
  claim(5, 100_000);
  peer.frame(FrameType.rstStream, 0, 3, u32(ErrorCode.cancel));

  const lent: number[] = [];
  await peer.next(({ type, streamId }) => {
    if (type === windowUpdate && streamId > 0) lent.push(streamId);
    return streamId === 5;
  }, "the loan of 5");
  assert.deepEqual(lent, [1, 5]);
  peer.destroy();
});

test("incomplete requests above the memory limit are rejected", async (t) => {
  const { port } = await openListener(t, {
    memory: withFullWindows({ unfinishedRequestBytes: 100_000 }),
  });
  const peer = await RawPeer.start(port);

  for (let id = 1; id < 15; id += 2) {
    peer.headers(id, grpcHeaders("/test.T/Echo"));
    peer.data(id, Buffer.concat([Buffer.from([0]), u32(60_000), Buffer.alloc(16_000)]));
  }

  // Without a limit, stream 13 gets no response; the request after it always gets one.
  peer.call(15, "/test.T/Echo", "behind");
  assert.equal(
    (await peer.heads(15)).get(13)?.get("grpc-message"),
    "grpc: too many bytes of unfinished request messages",
  );
  peer.destroy();
});

for (const path of ["/test.T/Big", "/test.T/Parts"]) {
  test(`unread responses above the memory limit are rejected, and their memory is released: ${path}`, async (t) => {
    const { port } = await openListener(t, { http2: { queuedBytesPerConnectionMax: mib } });
    const peer = await RawPeer.start(port, [initialWindow(0)]);
    peer.window(0, 64 * mib);

    for (let id = 1; id < 7; id += 2) peer.call(id, path, `${mib - 5}`);
    assert.equal((await peer.heads(5)).get(5)?.get("grpc-status"), "8");

    peer.frame(FrameType.rstStream, 0, 1, u32(ErrorCode.cancel));
    peer.call(7, path, `${mib - 5}`);
    await peer.next(({ type, streamId }) => type === headers && streamId === 7, "the head");
    peer.window(7, mib);
    assert.equal((await peer.next(({ type }) => type === data, "DATA")).streamId, 7);
    peer.destroy();
  });
}

/** A server with a manual clock, and a peer whose two queued 1 MiB responses fill the limit. */
async function unread(
  t: TestContext,
  more: readonly Pair[] = [],
): Promise<{ peer: RawPeer; timers: ManualTimers }> {
  const timers = new ManualTimers();
  const http2 = { queuedBytesPerConnectionMax: mib, stallMsMax: 10_000 };
  const { port } = await openListener(t, { timers, http2 });
  const peer = await RawPeer.start(port, [initialWindow(0)]);
  peer.window(0, 64 * mib);
  for (const id of [1, 3, 5]) peer.call(id, "/test.T/Big", `${mib - 5}`, more);

  const heads = await peer.heads(5);
  assert.deepEqual(
    [1, 3, 5].map((id) => heads.get(id)?.get("grpc-status")),
    [undefined, undefined, "8"],
  );
  return { peer, timers };
}

test("a response that is unread at its call's deadline is dropped, and its memory is released", async (t) => {
  const { peer, timers } = await unread(t, [["grpc-timeout", "5S"]]);

  timers.advance(4_000);
  peer.call(7, "/test.T/Big", `${mib - 5}`);
  assert.equal((await peer.heads(7)).get(7)?.get("grpc-status"), "8", "too early");

  timers.advance(3_000);
  peer.call(9, "/test.T/Big", `${2 * mib - 5}`);
  const frames = await peer.upTo(9);
  const { rstStream } = FrameType;
  assert.deepEqual(
    frames.flatMap(({ type, streamId, payload }) =>
      type === rstStream ? [{ streamId, code: payload.readUInt32BE(0) }] : [],
    ),
    [1, 3].map((streamId) => ({ streamId, code: ErrorCode.cancel })),
  );
  assert.equal(frames.at(-1)?.fields?.get("grpc-status"), undefined);

  peer.window(9, mib);
  assert.equal((await peer.next(({ type }) => type === data, "DATA")).streamId, 9);
  peer.destroy();
});

test("a response without a deadline is dropped when the client grants no window for too long", async (t) => {
  const { peer, timers } = await unread(t);
  const dropped: { streamId: number; code: number }[] = [];

  // Stream 3 is read slowly, and stream 1 not at all. Echo calls always get a response.
  for (let id = 7; id < 19; id += 2) {
    timers.advance(5_000);
    peer.window(3, 1_000);
    peer.call(id, "/test.T/Echo", "behind");
    peer.window(id, 100);
    for (const { type, streamId, payload } of await peer.upTo(id)) {
      if (type === FrameType.rstStream) dropped.push({ streamId, code: payload.readUInt32BE(0) });
    }
  }

  assert.deepEqual(dropped, [{ streamId: 1, code: ErrorCode.enhanceYourCalm }]);

  peer.call(19, "/test.T/Big", `${mib - 5}`);
  assert.equal((await peer.heads(19)).get(19)?.get("grpc-status"), undefined, "there is room");

  peer.window(3, mib);
  const end = await peer.next(({ flags }) => (flags & Flag.endStream) !== 0, "the end of 3");
  assert.equal(end.streamId, 3);
  peer.destroy();
});

test("reads are delayed until clients have received the earlier responses", async (t) => {
  const http2 = { queuedBytesPerConnectionMax: 8 * mib };
  const { port, seen } = await openListener(t, { http2 });
  const peer = await RawPeer.start(port, [initialWindow(0)]);
  const ids = Array.from({ length: 20 }, (_, i) => 2 * i + 1);

  for (const id of ids) peer.call(id, "/test.T/Read", `${mib - 5}`);
  peer.call(41, "/test.T/Echo", "behind");
  await peer.heads(41);
  assert.deepEqual(seen.events, ["read", "read"], "a quarter of the room");

  // A canceled read loses its turn.
  peer.frame(FrameType.rstStream, 0, 5, u32(ErrorCode.cancel));
  peer.window(0, 64 * mib);
  for (const id of ids) {
    if (id !== 5) peer.window(id, mib);
  }

  let bytes = 0;
  for (let ended = 0; ended < 19; ) {
    const { type, flags, payload, fields } = await peer.next(() => true, "all answers");
    if (type === data) bytes += payload.length;
    if ((flags & Flag.endStream) === 0) continue;
    assert.equal(fields?.get("grpc-status"), "0");
    ended++;
  }

  assert.equal(bytes, 19 * mib);
  assert.equal(seen.events.length, 19);
  peer.destroy();
});

async function stalledPeers(port: number, count: number): Promise<RawPeer[]> {
  return await Promise.all(
    Array.from({ length: count }, () => RawPeer.start(port, [initialWindow(0)])),
  );
}

test("the unread responses of one client delay its own large reads, but not those of others", async (t) => {
  const { port, seen } = await openListener(t, { accounts: { responseBytes: 8 * mib } });
  const [stalled, other] = await stalledPeers(port, 2);
  assert.ok(stalled && other);

  stalled.call(1, "/test.T/Read", `${3 * mib}`);
  stalled.call(3, "/test.T/Read", `${mib}`);
  stalled.call(5, "/test.T/Read", "5");
  await stalled.heads(5);

  other.call(1, "/test.T/Read", `${mib}`);
  await other.heads(1);
  assert.equal(seen.events.length, 3);
  for (const peer of [stalled, other]) peer.destroy();
});

test("any number of slow clients leave memory for responses that are smaller than theirs", async (t) => {
  const timers = new ManualTimers();
  const memory = clientMemory({ responseBytes: 8 * mib });
  const { port, seen } = await openListener(t, { timers, memory });
  const [other, ...stalled] = await stalledPeers(port, 11);
  assert.ok(other);

  for (const peer of stalled) {
    peer.call(1, "/test.T/Read", `${mib}`);
    peer.call(3, "/test.T/Echo", "behind");
    await peer.heads(3);
  }
  assert.equal(seen.events.length, 6);

  other.call(1, "/test.T/Read", `${mib / 2}`);
  await other.heads(1);

  for (let i = 0; i < 3; i++) timers.advance(1_000);
  assert.equal(memory.responses.longestWaitMs, 2_000);
  for (const peer of [other, ...stalled]) peer.destroy();
});

test("the timeout of a stalled client is shorter while other clients wait for capacity", async (t) => {
  const timers = new ManualTimers();
  const { port, seen } = await openListener(t, { timers, accounts: { responseBytes: 8 * mib } });
  const [stalled, small, other] = await stalledPeers(port, 3);
  assert.ok(stalled && small && other);
  small.call(1, "/test.T/Read", "1000");

  const echo = async (id: number): Promise<void> => {
    other.call(id, "/test.T/Echo", "");
    other.window(id, 5);
    await other.response(id);
  };

  await small.heads(1);
  stalled.call(1, "/test.T/Read", `${7 * mib}`);
  stalled.call(3, "/test.T/Read", "50000");
  await stalled.heads(1);

  for (let id = 1; id < 21; id += 2) {
    timers.advance(50_000);
    await echo(id);
  }
  assert.equal(seen.events.length, 2, "a client that only delays itself keeps its response");

  other.call(21, "/test.T/Read", "50000");
  await echo(23);
  assert.equal(seen.events.length, 2, "the other client waits");

  timers.advance(1_000);
  assert.equal(await stalled.resetOf(1), ErrorCode.enhanceYourCalm);

  other.window(21, 50_005);
  assert.equal((await other.response(21)).body.length, 50_005);
  small.window(1, 2_000);
  assert.equal((await small.response(1)).body.length, 1_005);
  for (const peer of [stalled, small, other]) peer.destroy();
});

test("a client that does not read its socket is paused and then closed, while others are served", async (t) => {
  const timers = new ManualTimers();
  const limits = { outputBytesHigh: 64_000, outputBytesMax: 128_000, stallMsMax: 5000 };
  const { port, seen } = await openListener(t, { timers, http2: limits });
  const stalled = await RawPeer.start(port, [initialWindow(0x7fff_ffff)]);
  await stalled.next(({ type, flags }) => type === FrameType.settings && flags === Flag.ack, "ack");
  stalled.socket.pause();
  stalled.window(0, 0x7000_0000);

  const healthy = await RawPeer.start(port);
  // Large enough for any socket buffers in between.
  for (let id = 1; id < 81; id += 2) stalled.call(id, "/test.T/Big", `${mib}`);
  stalled.headers(81, grpcHeaders("/test.T/Talk"));

  let id = 1;
  // Time advances with each response to the healthy peer, until the stalled one is closed.
  while (!seen.events.includes("cancel")) {
    healthy.call(id, "/test.T/Echo", "hello");
    assert.deepEqual((await healthy.response(id)).body, grpcMessage("hello"));
    id += 2;
    timers.advance(1000);
    assert.ok(id < 10_000, "the deaf client is still there");
  }

  healthy.call(id, "/test.T/Echo", "after");
  assert.deepEqual((await healthy.response(id)).body, grpcMessage("after"));
  stalled.destroy();
  healthy.destroy();
});

test("reading from a connection pauses until its blocked socket has drained", async () => {
  const taken: (() => void)[] = [];
  const socket = new Duplex({
    read() {},
    write: (_chunk, _encoding, done) => void taken.push(done),
  });
  const limits = { ...connectionHost().limits, outputBytesMax: 1000 };
  const connection = new Connection(socket, { ...connectionHost(), limits });
  connection.start(
    Buffer.concat([connectionPreface, frameBytes(FrameType.settings, 0, 0, u32(0).subarray(4))]),
  );
  connection.flush();

  const pings = (count: number): boolean => {
    const pinged = Array<Buffer>(count).fill(frameBytes(FrameType.ping, 0, 0, Buffer.alloc(8)));
    return socket.emit("data", Buffer.concat(pinged));
  };

  pings(50);
  assert.equal(socket.isPaused(), false, "850 bytes wait");

  pings(10);
  assert.equal(socket.isPaused(), true, "1,020 bytes wait");

  taken.shift()?.();
  await new Promise((resolve) => setImmediate(resolve));
  assert.equal(socket.isPaused(), false, "the socket took all it had");
  connection.destroy();
});

test("a connection with many open streams reads the rest of a burst in later turns", (t) => {
  const timers = new ManualTimers();
  const open = (): undefined => void timers.advance(readMsPerTurnMax);
  const host = connectionHost();
  const handler = { ...host.handler, route: () => ({ open }) };
  const socket = new Duplex({ read() {}, write: (_chunk, _encoding, done) => done() });
  const connection = new Connection(socket, { ...host, handler, timers });
  connection.start(
    Buffer.concat([connectionPreface, frameBytes(FrameType.settings, 0, 0, Buffer.alloc(0))]),
  );

  const total = 1_000;
  const requests = Array.from({ length: total }, (_, i) =>
    frameBytes(headers, Flag.endHeaders, 2 * i + 1, grpcHeaders("/test.T/Hang")),
  );

  // The second chunk starts within a frame, and arrives although the socket was paused.
  const burst = Buffer.concat(requests);
  const cut = burst.length - 1_001;
  for (const chunk of [burst.subarray(0, cut), burst.subarray(cut)]) socket.emit("data", chunk);
  burst.fill(0);

  for (
    let count = limitedStreamsMin - 1 + streamsPerCheck;
    count < total;
    count += streamsPerCheck
  ) {
    assert.equal(connection.streamCount, count);
    assert.equal(socket.isPaused(), true);
    connection.flush();
  }
  assert.equal(connection.streamCount, total);
  assert.equal(socket.isPaused(), false);

  connection.flush();
  let nowMs = timers.nowMs();
  t.mock.method(timers, "nowMs", () => (nowMs += readMsPerTurnMax));
  const resets = requests.map((_, i) =>
    frameBytes(FrameType.rstStream, 0, 2 * i + 1, u32(ErrorCode.cancel)),
  );
  socket.emit("data", Buffer.concat(resets));
  assert.equal(connection.streamCount, total - streamsPerCheck, "resets have the same limit");
  connection.destroy();
});

test("a slow client receives the complete response in frames of bounded size", async (t) => {
  const { port } = await openListener(t, { http2: { outputBytesHigh: 32_768 } });
  const peer = await RawPeer.start(port, [initialWindow(0x7fff_ffff)]);
  peer.window(0, 0x7000_0000);

  peer.socket.pause();
  for (let id = 1; id < 21; id += 2) peer.call(id, "/test.T/Big", `${mib}`);
  peer.socket.resume();

  const bodies = new Map<number, number>();
  for (let ended = 0; ended < 10; ) {
    const frame = await peer.next(({ type }) => type === data || type === headers, "more");
    if (frame.type === data) {
      bodies.set(frame.streamId, (bodies.get(frame.streamId) ?? 0) + frame.payload.length);
    } else if (frame.flags & Flag.endStream) {
      ended += 1;
    }
  }

  assert.deepEqual(new Set(bodies.values()), new Set([mib + 5]));
  peer.destroy();
});
