// Clients that read their responses slowly or not at all.
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { ErrorCode, Flag, FrameType } from "../../../src/protocol/http2/frames.ts";
import { initialWindow, mib } from "./flowSupport.ts";
import type { Pair } from "./hpackEncoder.ts";
import { ManualTimers } from "./manualTimers.ts";
import { clientMemory } from "./memoryHost.ts";
import { grpcHeaders, grpcMessage, RawPeer, u32 } from "./rawPeer.ts";
import { openListener } from "./testListener.ts";

const { data, headers } = FrameType;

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
  for (let ended = 0; ended < 19;) {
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

test("a slow client receives the complete response in frames of bounded size", async (t) => {
  const { port } = await openListener(t, { http2: { outputBytesHigh: 32_768 } });
  const peer = await RawPeer.start(port, [initialWindow(0x7fff_ffff)]);
  peer.window(0, 0x7000_0000);

  peer.socket.pause();
  for (let id = 1; id < 21; id += 2) peer.call(id, "/test.T/Big", `${mib}`);
  peer.socket.resume();

  const bodies = new Map<number, number>();
  for (let ended = 0; ended < 10;) {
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
