// The socket writes and pings that a peer connection costs.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { Socket } from "node:net";
import { type TestContext, test } from "node:test";
import { WebSocket } from "ws";
import { MemberId } from "../../../src/base/brand.ts";
import { silentLog } from "../../../src/base/ports.ts";
import { Prng } from "../../../src/base/prng.ts";
import { copiedBytesMax } from "../../../src/server/peers/directFrames.ts";
import { listenForPeers } from "../../../src/server/peers/peerListener.ts";
import { defaultSocketLinkLimits, SocketLink } from "../../../src/server/peers/socket.ts";
import { turnsUntil } from "../../support/turns.ts";

interface Pair {
  readonly links: readonly [SocketLink, SocketLink];
  /** Sends frames in both directions and checks what arrives. */
  readonly exchange: (frames: readonly Buffer[], method?: "send" | "sendBulk") => Promise<void>;
}

async function connectPair(t: TestContext): Promise<Pair> {
  const one = MemberId(1n);
  const two = MemberId(2n);
  const open = async (id: MemberId): Promise<[SocketLink, string]> => {
    const self = { clusterId: 1n, id };
    const link = new SocketLink({ self, random: new Prng(1), log: silentLog });
    const listener = await listenForPeers(link, { host: "127.0.0.1", port: 0 });
    t.after(() => {
      link.close();
      return listener.close();
    });
    return [link, `http://127.0.0.1:${listener.port}`];
  };

  const [first] = await open(one);
  const [second, url] = await open(two);
  first.setPeer(two, url);
  // The second member dials itself in vain, so that no duplicate connection has to be closed.
  second.setPeer(one, url);
  await turnsUntil(() => first.bulkConnection(two) > 0, "both connections are open");

  const exchange: Pair["exchange"] = async (frames, method = "send") => {
    for (const [sender, receiver, to] of [
      [first, second, two],
      [second, first, one],
    ] as const) {
      const received: Buffer[] = [];
      receiver.onFrame = (_from, frame) => received.push(Buffer.from(frame));
      for (const frame of frames) sender[method](to, frame);
      await turnsUntil(() => received.length === frames.length, "the frames arrive");
      assert.deepEqual(received, frames);
    }
  };
  return { links: [first, second], exchange };
}

test("small frames bypass the streams of ws and Node, and stay in order with large ones", async (t) => {
  const { exchange } = await connectPair(t);
  const sizes = [1, 125, 126, 127, 1 << 20, copiedBytesMax, copiedBytesMax + 1, 0, 256];
  await exchange(sizes.map((size) => randomBytes(size)));

  const write = t.mock.method(Socket.prototype, "write");
  const push = t.mock.method(Socket.prototype, "push");
  const emit = t.mock.method(WebSocket.prototype, "emit");
  const frame = Buffer.from("payload");
  await exchange([frame]);

  const chunks = [...write.mock.calls, ...push.mock.calls].map(({ arguments: [chunk] }) => chunk);
  assert.ok(!chunks.some((chunk) => Buffer.from(chunk ?? "").includes(frame)));
  assert.ok(!emit.mock.calls.some(({ arguments: [event] }) => event === "message"));
});

test("small frames stay intact and in order when they exceed the kernel's buffers", async (t) => {
  const { exchange } = await connectPair(t);
  await exchange(
    Array.from({ length: 4_000 }, (_, i) => randomBytes(copiedBytesMax - (i % 1_000))),
  );
});

test("only connections without traffic are pinged, by one end and without the streams", async (t) => {
  const { links, exchange } = await connectPair(t);
  const { heartbeatMs } = defaultSocketLinkLimits;
  const { mock } = t.mock.method(fs, "writeSync");
  syncBuiltinESMExports();
  t.after(() => {
    mock.restore();
    syncBuiltinESMExports();
  });

  /** Pings and pongs have no payload, so they consist of a header and at most a mask. */
  const controlCount = (): number =>
    mock.calls.filter(({ arguments: args }) => [2, 6].includes((args as unknown[])[3] as number))
      .length;
  const runInterval = async (nowMs: number, { controlFrames }: { controlFrames: number }) => {
    mock.resetCalls();
    links[0].tick(nowMs);
    await turnsUntil(() => controlCount() === controlFrames, `${controlFrames} pings and pongs`);
    links[1].tick(nowMs);
    for (const link of links) link.tick(nowMs + heartbeatMs / 2);
    assert.equal(controlCount(), controlFrames);
  };

  // The first read of a connection uses its stream.
  await exchange([Buffer.of(1)]);
  await exchange([Buffer.of(1)], "sendBulk");
  await runInterval(0, { controlFrames: 0 });

  await exchange([Buffer.of(1)]);
  await runInterval(heartbeatMs, { controlFrames: 2 });
  await runInterval(2 * heartbeatMs, { controlFrames: 4 });
});
