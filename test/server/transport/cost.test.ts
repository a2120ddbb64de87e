// The socket writes and pings that a peer connection costs.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { Socket } from "node:net";
import { type TestContext, test } from "node:test";
import { WebSocket } from "ws";
import { MemberId } from "../../../src/base/brand.ts";
import { silentLog } from "../../../src/base/ports.ts";
import { Prng } from "../../../src/base/prng.ts";
import { listenForPeers } from "../../../src/server/transport/peerListener.ts";
import { copiedBytesMax } from "../../../src/server/transport/smallFrames.ts";
import { defaultSocketLinkLimits, SocketLink } from "../../../src/server/transport/socket.ts";
import { turnsUntil } from "../../support/turns.ts";

type Exchange = (frames: readonly Buffer[]) => Promise<void>;

/** Connects two members. The result sends frames in both directions and checks what arrives. */
async function connectPair(t: TestContext): Promise<Exchange> {
  t.mock.timers.enable({ apis: ["setInterval"] });
  const [one, two] = [MemberId(1n), MemberId(2n)];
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
  const [[first], [second, url]] = [await open(one), await open(two)];
  first.setPeer(two, url);
  // The second member dials itself in vain, so that no duplicate connection has to be closed.
  second.setPeer(one, url);
  await turnsUntil(() => first.bulkConnection(two) > 0, "both connections are open");
  return async (frames) => {
    for (const [sender, receiver, to] of [
      [first, second, two],
      [second, first, one],
    ] as const) {
      const received: Buffer[] = [];
      receiver.onFrame = (_from, frame) => received.push(Buffer.from(frame));
      for (const frame of frames) sender.send(to, frame);
      await turnsUntil(() => received.length === frames.length, "the frames arrive");
      assert.deepEqual(received, frames);
    }
  };
}

test("small frames bypass the streams of ws and Node, and stay in order with large ones", async (t) => {
  const exchange = await connectPair(t);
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
  const exchange = await connectPair(t);
  await exchange(
    Array.from({ length: 4_000 }, (_, i) => randomBytes(copiedBytesMax - (i % 1_000))),
  );
});

test("only connections without traffic are pinged", async (t) => {
  const exchange = await connectPair(t);
  const { mock } = t.mock.method(WebSocket.prototype, "ping", () => {});
  await exchange([Buffer.of(1)]);
  t.mock.timers.tick(defaultSocketLinkLimits.heartbeatMs);
  assert.equal(mock.callCount(), 2, "both ends of the bulk connection");
  t.mock.timers.tick(defaultSocketLinkLimits.heartbeatMs);
  assert.equal(mock.callCount(), 2 + 4, "both ends of both connections");
});
