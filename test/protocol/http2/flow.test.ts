// Flow-control windows in both directions, and the memory of incomplete requests.
import assert from "node:assert/strict";
import { test } from "node:test";
import { ErrorCode, Flag, FrameType } from "../../../src/protocol/http2/frames.ts";
import { initialWindow, mib } from "./flowSupport.ts";
import { withFullWindows } from "./memoryHost.ts";
import { grpcHeaders, grpcMessage, RawPeer, u32 } from "./rawPeer.ts";
import { openListener, pattern } from "./testListener.ts";

const { data, headers, windowUpdate } = FrameType;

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
  for (let total = 0; total < 65_535;) {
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
  for (let total = 0; total < 65_535;) {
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
  for (let at = 0; at < message.length;) {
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
  for (let done = 0; done < 10;) {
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
