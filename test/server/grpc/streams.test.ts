// Stream calls: both directions, backlog, fairness, and every way they end.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Client, credentials } from "@grpc/grpc-js";
import { ErrorCode, Flag, FrameType, Setting } from "../../../src/protocol/http2/frames.ts";
import { ManualTimers } from "../../protocol/http2/manualTimers.ts";
import { clientMemory } from "../../protocol/http2/memoryHost.ts";
import { grpcHeaders, grpcMessage, RawPeer, setting, u32 } from "../../protocol/http2/rawPeer.ts";
import { openListener, pattern } from "../../protocol/http2/testListener.ts";

const { data } = FrameType;
const ended = (response: { trailers: ReadonlyMap<string, string> }): string | undefined =>
  response.trailers.get("grpc-status");

test("grpc-js: a bidirectional stream exchanges messages and ends after a half-close", async (t) => {
  const listener = await openListener(t);
  const client = new Client(`127.0.0.1:${listener.port}`, credentials.createInsecure());
  t.after(() => client.close());
  const same = (bytes: Buffer): Buffer => bytes;
  const stream = client.makeBidiStreamRequest("/test.T/Talk", same, same);
  const lengths = [0, 10, 20_000, 70_000, 1_000_000, 3];

  let next = 0;
  stream.write(pattern(lengths[next] ?? 0));
  for await (const message of stream) {
    assert.deepEqual(message, pattern(lengths[next] ?? 0));
    next += 1;
    if (next < lengths.length) stream.write(pattern(lengths[next] ?? 0));
    else stream.end();
  }

  assert.equal(next, lengths.length);
});

test("messages split at any byte are delivered one by one", async (t) => {
  const listener = await openListener(t);
  const peer = await RawPeer.start(listener.port);
  const messages = [0, 1, 5, 300, 2].map((length) => grpcMessage(pattern(length)));
  const bytes = Buffer.concat(messages);

  for (let step = 1; step < 12; step++) {
    const id = 2 * step - 1;
    peer.headers(id, grpcHeaders("/test.T/Talk"));
    for (let at = 0; at < bytes.length; at += step) peer.data(id, bytes.subarray(at, at + step));
    peer.data(id, Buffer.alloc(0), Flag.endStream);

    const response = await peer.response(id);
    assert.deepEqual(
      { body: response.body, status: ended(response) },
      { body: bytes, status: "0" },
      `by ${step}`,
    );
  }
  peer.destroy();
});

test("open streams do not slow other clients, unlike requests that need as much memory", async (t) => {
  const memory = clientMemory({ queuedWriteBytes: 20_000 });
  const listener = await openListener(t, { memory });
  const peer = await RawPeer.start(listener.port);
  t.after(() => peer.destroy());
  let lastId = -1;
  const open = (method: string): number => {
    lastId += 2;
    peer.headers(lastId, grpcHeaders(`/test.T/${method}`));
    return lastId;
  };
  const send = (id: number, length: number): void =>
    peer.data(id, grpcMessage(pattern(length)), Flag.endStream);
  const call = (id: number): Promise<unknown> => {
    send(id, 1);
    return peer.response(id);
  };
  const usage = () => ({ usedBytes: memory.openCalls.used, isShort: memory.isShort });

  const streams = Array.from({ length: 5 }, () => open("Talk"));
  await call(open("Echo"));
  assert.deepEqual(usage(), { usedBytes: 15_360, isShort: false });

  for (const id of streams) await call(id);
  for (let i = 0; i < 5; i++) send(open("Hang"), 2_048);
  await call(open("Echo"));
  assert.deepEqual(usage(), { usedBytes: 15_360, isShort: true });
});

test("a long-running stream exhausts neither its flow-control window nor its buffer limit", async (t) => {
  const listener = await openListener(t, {
    accounts: { unfinishedRequestBytes: 300_000 },
    http2: { creditBytesPerConnectionMax: 50_000 },
  });
  const peer = await RawPeer.start(listener.port, [
    setting(Setting.initialWindowSize, 0x7fff_ffff),
  ]);
  peer.window(0, 0x7000_0000);
  peer.headers(1, grpcHeaders("/test.T/Talk"));

  // Never at a message border with the end of a frame, 6 MB altogether.
  const bytes = Buffer.concat(Array.from({ length: 600 }, () => grpcMessage(pattern(10_000))));
  let window = 65_535;
  let responded = 0;

  for (let at = 0; at < bytes.length || responded < bytes.length;) {
    const length = Math.min(9000, bytes.length - at, window, peer.connectionWindow);
    if (length > 0) {
      peer.data(1, bytes.subarray(at, at + length));
      at += length;
      window -= length;
      peer.connectionWindow -= length;
      continue;
    }
    const frame = await peer.next(() => true, "window or answer");
    if (frame.streamId !== 1) continue;
    if (frame.type === FrameType.windowUpdate) window += frame.payload.readUInt32BE(0);
    if (frame.type === data) responded += frame.payload.length;
  }
  peer.destroy();
});

test("write and onDrain apply backpressure, so that memory stays bounded", async (t) => {
  const listener = await openListener(t, { grpc: { streamBacklogBytesMax: 50_000 } });
  const peer = await RawPeer.start(listener.port, [setting(Setting.initialWindowSize, 20_000)]);
  peer.window(0, 0x7000_0000);

  peer.headers(1, grpcHeaders("/test.T/Pour"));
  peer.data(1, grpcMessage("2000"));

  let received = 0;
  let backlogMax = 0;
  for (;;) {
    const frame = await peer.next(
      ({ streamId, type }) => streamId === 1 && type !== FrameType.windowUpdate,
      "more",
    );
    backlogMax = Math.max(backlogMax, listener.seen.streams[0]?.backlogBytes ?? 0);
    if (frame.type === data) {
      received += frame.payload.length;
      peer.window(1, frame.payload.length);
    }
    if (frame.flags & Flag.endStream) break;
  }

  assert.equal(received, 2000 * 1005);
  assert.ok(backlogMax > 40_000 && backlogMax < 52_000, `backlog ${backlogMax}`);
  peer.destroy();
});

test("an unread stream stays bounded and does not slow other streams", async (t) => {
  const listener = await openListener(t, { grpc: { streamBacklogBytesMax: 50_000 } });
  const peer = await RawPeer.start(listener.port, [setting(Setting.initialWindowSize, 5000)]);
  peer.window(0, 0x7000_0000);

  for (let id = 1; id < 21; id += 2) {
    peer.headers(id, grpcHeaders("/test.T/Pour"));
    peer.data(id, grpcMessage("100000"));
  }

  for (let id = 21; id < 61; id += 2) {
    peer.call(id, "/test.T/Echo", "quick");
    assert.deepEqual((await peer.response(id)).body, grpcMessage("quick"));
  }
  for (const stream of listener.seen.streams) assert.ok(stream.backlogBytes < 52_000);
  peer.destroy();
});

test("a client that sends requests but reads no responses gets no more flow-control window", async (t) => {
  const listener = await openListener(t, { grpc: { streamBacklogBytesMax: 10_000 } });
  const peer = await RawPeer.start(listener.port, [setting(Setting.initialWindowSize, 0)]);
  peer.headers(1, grpcHeaders("/test.T/Talk"));

  let window = 65_535;
  const message = grpcMessage(pattern(1000));
  for (; window >= message.length; window -= message.length) peer.data(1, message);

  peer.call(3, "/test.T/Refuse", "");
  const frames: number[] = [];
  await peer.next((frame) => {
    if (frame.type === FrameType.windowUpdate && frame.streamId === 1) frames.push(frame.type);
    return frame.streamId === 3 && (frame.flags & Flag.endStream) !== 0;
  }, "the neighbour");
  assert.deepEqual(frames, []);

  // Taking it all opens the window again.
  peer.window(1, 1_000_000);
  await peer.next(
    ({ type, streamId }) => type === FrameType.windowUpdate && streamId === 1,
    "window",
  );
  assert.ok(listener.seen.events.includes("drain"));
  peer.destroy();
});

test("a malformed or reset stream ends with the expected status and handler events", async (t) => {
  const timers = new ManualTimers();
  const listener = await openListener(t, { timers });
  const peer = await RawPeer.start(listener.port);
  const rows = [
    {
      reason: "truncated",
      body: Buffer.from([0, 0, 0]),
      flags: Flag.endStream,
      status: "13",
      events: ["cancel"],
    },
    {
      reason: "too large",
      body: Buffer.concat([Buffer.from([0]), u32(3_000_000)]),
      flags: 0,
      status: "8",
      events: ["cancel"],
    },
    {
      reason: "compressed",
      body: Buffer.from([1, 0, 0, 0, 0]),
      flags: 0,
      status: "13",
      events: ["cancel"],
    },
    { reason: "half-close", body: Buffer.alloc(0), flags: Flag.endStream, status: "0", events: [] },
  ];

  let id = 1;
  for (const { reason, body, flags, status, events } of rows) {
    listener.seen.events.length = 0;
    peer.headers(id, grpcHeaders("/test.T/Talk"));
    peer.data(id, body, flags);
    assert.equal(ended(await peer.response(id)), status, reason);
    assert.deepEqual(listener.seen.events, events, reason);
    id += 2;
  }

  peer.headers(id, grpcHeaders("/test.T/Talk"), Flag.endStream);
  assert.equal(ended(await peer.response(id)), "0", "ended by its headers");
});

test("an expired deadline ends a stream immediately, even with a backlog", async (t) => {
  const timers = new ManualTimers();
  const listener = await openListener(t, { timers });
  const peer = await RawPeer.start(listener.port, [setting(Setting.initialWindowSize, 0)]);
  peer.headers(1, grpcHeaders("/test.T/Pour", [["grpc-timeout", "1S"]]));
  peer.data(1, grpcMessage("10000"));
  await peer.next(({ type, streamId }) => type === FrameType.headers && streamId === 1, "the head");

  timers.advance(1010);
  const trailers = await peer.next(({ type }) => type === FrameType.headers, "the end");

  assert.equal(trailers.fields?.get("grpc-status"), "4");
  assert.equal(await peer.resetOf(1), ErrorCode.noError);
  assert.deepEqual(listener.seen.events, ["cancel"]);
  peer.destroy();
});

test("a bug in a handler is reported, and ends only its stream", async (t) => {
  const listener = await openListener(t);
  const peer = await RawPeer.start(listener.port);

  peer.headers(1, grpcHeaders("/test.T/Trip"));
  peer.data(1, Buffer.concat([grpcMessage("x"), grpcMessage("y")]));
  assert.equal(await peer.resetOf(1), ErrorCode.internalError);
  assert.equal(listener.seen.internalErrors.length, 1);

  peer.call(3, "/test.T/Echo", "next");
  assert.deepEqual((await peer.response(3)).body, grpcMessage("next"));
  peer.destroy();
});

test("a backlog above the limit ends the stream with RESOURCE_EXHAUSTED", async (t) => {
  const listener = await openListener(t, { http2: { queuedBytesPerConnectionMax: 100_000 } });
  const peer = await RawPeer.start(listener.port, [setting(Setting.initialWindowSize, 0)]);

  peer.headers(1, grpcHeaders("/test.T/Pour"));
  peer.data(1, grpcMessage("1000"));

  // Without a bound the stream would wait for window: what is asked behind it is answered in any
  // case.
  peer.call(3, "/test.T/Echo", "behind");
  assert.equal((await peer.heads(3)).get(1)?.get("grpc-status"), "8");
  assert.deepEqual(listener.seen.events, ["cancel"]);
  peer.destroy();
});
