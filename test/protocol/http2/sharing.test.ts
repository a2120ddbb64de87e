// A client with very many calls is slowed or rejected, and keeps its connection. Others are served.
import assert from "node:assert/strict";
import { once } from "node:events";
import { type ClientHttp2Session, connect } from "node:http2";
import { connect as connectSocket, type Socket } from "node:net";
import { type TestContext, test } from "node:test";
import { Client, credentials } from "@grpc/grpc-js";
import { ErrorCode, Flag, FrameType, Setting } from "../../../src/protocol/http2/frames.ts";
import { rapidResetMsMax } from "../../../src/protocol/http2/resetLimit.ts";
import { reducedWindowBytes } from "../../../src/protocol/memory/clientMemory.ts";
import { ManualTimers } from "./manualTimers.ts";
import { withFullWindows } from "./memoryHost.ts";
import { frameBytes, grpcHeaders, grpcMessage, RawPeer, setting, u32 } from "./rawPeer.ts";
import { openListener, pattern } from "./testListener.ts";

const mib = 1 << 20;
const requestBacklog = "grpc: too many bytes of unfinished request messages";
const idsOf = (count: number, first = 1): number[] =>
  Array.from({ length: count }, (_, i) => first + 2 * i);

async function assertServed(peer: RawPeer, id: number): Promise<void> {
  peer.call(id, "/test.T/Echo", "served");
  assert.deepEqual((await peer.response(id)).body, grpcMessage("served"));
}

function openSession(t: TestContext, port: number): ClientHttp2Session {
  const options = { maxSessionMemory: 1_000, peerMaxConcurrentStreams: 10_000 };
  const session = connect(`http://127.0.0.1:${port}`, options).on("error", () => {});
  t.after(() => session.destroy());
  return session;
}

const request = (session: ClientHttp2Session, path: string) =>
  session
    .request({ ":method": "POST", ":path": path, "content-type": "application/grpc" })
    .on("error", () => {});

/** Together, the initial windows of these calls are twice the limit. */
const flood = {
  calls: 400,
  options: {
    accounts: { unfinishedRequestBytes: 12 * mib },
    http2: { creditBytesPerConnectionMax: mib },
  },
};

for (const bytes of [60_000, 100_000]) {
  test(`hundreds of requests of ${bytes} bytes at once are slowed, and an open stream continues`, async (t) => {
    const { port } = await openListener(t, flood.options);
    const session = openSession(t, port);
    const talk = request(session, "/test.T/Talk");
    const ask = (length: number): Promise<unknown> => {
      talk.write(grpcMessage(pattern(length)));
      return once(talk, "data");
    };
    // After the reduction, the window that remains of this stream is negative.
    await ask(10_000);

    const message = grpcMessage(pattern(bytes));
    const calls = Array.from({ length: flood.calls }, () => request(session, "/test.T/Refuse"));
    const errors = calls.map(async (call) => (await once(call, "response"))[0]["grpc-status"]);

    // The last byte is withheld, because Node 26 would complete each request before it sends the
    // next.
    for (const call of calls) call.write(message.subarray(0, -1));
    while (session.remoteSettings.initialWindowSize !== reducedWindowBytes) {
      await once(session, "remoteSettings");
    }
    for (const call of calls) call.end(message.subarray(-1));

    await ask(10);
    assert.deepEqual(new Set(await Promise.all(errors)), new Set(["5"]));
  });
}

test("grpc-js: hundreds of large requests at once all arrive intact", async (t) => {
  const { port } = await openListener(t, flood.options);
  const client = new Client(`127.0.0.1:${port}`, credentials.createInsecure());
  t.after(() => client.close());
  const same = (bytes: Buffer): Buffer => bytes;
  const whole = pattern(70_000);

  const calls = Array.from({ length: flood.calls }, async (_, i) => {
    const message = whole.subarray(20 * i);
    const response = await new Promise((resolve) => {
      client.makeUnaryRequest("/test.T/Echo", same, same, message, (e, got) => resolve(e ?? got));
    });
    assert.ok(response instanceof Buffer && message.equals(response), `call ${i}`);
  });
  await Promise.all(calls);
});

/** Starts requests that stay unfinished. */
function startRequests(peer: RawPeer, ids: readonly number[], path = "/test.T/Echo"): void {
  for (const id of ids) {
    peer.headers(id, grpcHeaders(path));
    peer.data(id, grpcMessage(pattern(20_000)).subarray(0, 10_005));
  }
}

test("the initial window is restored when the connection holds little again", async (t) => {
  const timers = new ManualTimers();
  const { port } = await openListener(t, {
    timers,
    http2: { creditBytesPerConnectionMax: 40_000 },
  });
  const peer = await RawPeer.start(port);
  const nextSettings = async (): Promise<Buffer> =>
    (await peer.next(({ type, flags }) => type === FrameType.settings && flags === 0, "SETTINGS"))
      .payload;
  await nextSettings();

  startRequests(peer, idsOf(10));
  assert.deepEqual(await nextSettings(), setting(Setting.initialWindowSize, reducedWindowBytes));

  for (const id of idsOf(10)) peer.frame(FrameType.rstStream, 0, id, u32(ErrorCode.cancel));
  await assertServed(peer, 21);
  timers.advance(1_000);
  assert.deepEqual(await nextSettings(), setting(Setting.initialWindowSize, 65_535));
  peer.destroy();
});

for (const path of ["/test.T/Echo", "/test.T/Talk"]) {
  test(`at the server's limit, the heaviest connection loses its newest unfinished request: ${path}`, async (t) => {
    const { port } = await openListener(t, {
      memory: withFullWindows({ unfinishedRequestBytes: 100_000 }),
    });
    const heavy = await RawPeer.start(port);
    const light = await RawPeer.start(port);

    startRequests(heavy, idsOf(11), path);
    assert.equal((await heavy.response(21)).trailers.get("grpc-message"), requestBacklog);

    startRequests(light, [1]);
    light.data(1, pattern(20_000).subarray(10_000), Flag.endStream);
    assert.deepEqual((await light.response(1)).body, grpcMessage(pattern(20_000)));
    assert.equal((await heavy.response(19)).trailers.get("grpc-message"), requestBacklog);
    for (const peer of [heavy, light]) peer.destroy();
  });
}

test("a running call that is evicted for its long metadata gets no error that promises no effect", async (t) => {
  const { port } = await openListener(t, { accounts: { unfinishedRequestBytes: 50_000 } });
  const heavy = await RawPeer.start(port);
  const light = await RawPeer.start(port);

  const head = grpcHeaders("/test.T/Hang", [["long", "m".repeat(45_000)]]);
  heavy.frame(FrameType.headers, 0, 1, head.subarray(0, 16_000));
  heavy.frame(FrameType.continuation, 0, 1, head.subarray(16_000, 32_000));
  heavy.frame(FrameType.continuation, Flag.endHeaders, 1, head.subarray(32_000));
  heavy.data(1, grpcMessage(""), Flag.endStream);
  await assertServed(heavy, 3);

  startRequests(light, [1]);
  const { type } = await heavy.next(({ streamId }) => streamId === 1, "the end of the call");
  assert.equal(type, FrameType.rstStream);
  for (const peer of [heavy, light]) peer.destroy();
});

test("at the server's limit, the heaviest connection loses an unread response", async (t) => {
  const { port } = await openListener(t, { accounts: { responseBytes: 2 * mib } });
  const heavy = await RawPeer.start(port, [setting(Setting.initialWindowSize, 0)]);
  heavy.call(1, "/test.T/Big", `${2 * mib - 100}`);
  await heavy.heads(1);

  const light = await RawPeer.start(port);
  light.call(1, "/test.T/Big", "50000");
  assert.deepEqual((await light.response(1)).body, grpcMessage(pattern(50_000)));
  assert.equal(await heavy.resetOf(1), ErrorCode.enhanceYourCalm);
  for (const peer of [heavy, light]) peer.destroy();
});

test("at the limit of connections, the host that has most loses its newest one", {
  skip: process.platform !== "linux" && "needs a second loopback address",
}, async (t) => {
  const { port } = await openListener(t, { connectionsMax: 3 });
  const peers: RawPeer[] = [];
  for (let i = 0; i < 3; i++) peers.push(await RawPeer.start(port));
  for (const peer of peers) await assertServed(peer, 1);
  const fromOtherHost = (): Socket =>
    connectSocket({ host: "127.0.0.1", port, localAddress: "127.0.0.2" }).on("error", () => {});

  const admitted = fromOtherHost();
  await peers.pop()?.closed();

  // With a second one, that host would have as many as the first.
  await once(fromOtherHost().resume(), "close");
  for (const peer of peers) await assertServed(peer, 3);
  for (const one of [...peers, admitted]) one.destroy();
});

const cancellations: Readonly<Record<string, (peer: RawPeer, id: number) => void>> = {
  "that have waited": (peer, id) => peer.call(id, "/test.T/Hang", ""),
  "that have had a response": (peer, id) => {
    peer.headers(id, grpcHeaders("/test.T/Talk"));
    peer.data(id, grpcMessage("hello"));
  },
  "that the server has already ended": (peer, id) => peer.call(id, "/test.T/Refuse", ""),
};

for (const [kind, start] of Object.entries(cancellations)) {
  test(`a client may cancel any number of calls ${kind}`, async (t) => {
    const timers = new ManualTimers();
    const http2 = { resetsBurstMax: 20, idleFramesBurstMax: 100 };
    const { port } = await openListener(t, { timers, http2 });
    const peer = await RawPeer.start(port);

    for (const first of [1, 1_001, 2_001]) {
      const ids = idsOf(200, first);
      for (const id of ids) start(peer, id);
      await assertServed(peer, first + 500);
      if (kind === "that have waited") timers.advance(rapidResetMsMax);
      const cancel = u32(ErrorCode.cancel);
      peer.send(Buffer.concat(ids.map((id) => frameBytes(FrameType.rstStream, 0, id, cancel))));
    }

    await assertServed(peer, 3_001);
    peer.destroy();
  });
}

test("resetting streams before their response can have arrived closes the connection", async (t) => {
  const timers = new ManualTimers();
  const { port } = await openListener(t, { timers, http2: { resetsBurstMax: 20 } });
  const peer = await RawPeer.start(port);
  await assertServed(peer, 1);
  timers.advance(500);

  const frames = idsOf(30, 3).flatMap((id) => [
    frameBytes(FrameType.headers, Flag.endHeaders, id, grpcHeaders("/test.T/Talk")),
    frameBytes(FrameType.data, 0, id, grpcMessage("hello")),
    frameBytes(FrameType.rstStream, 0, id, u32(ErrorCode.cancel)),
  ]);
  peer.send(Buffer.concat(frames));
  assert.equal((await peer.goaway()).debug, "too many streams reset");
});
