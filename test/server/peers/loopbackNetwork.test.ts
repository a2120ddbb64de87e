// WebSockets between the members of one process: who may connect, and the injected faults.
import assert from "node:assert/strict";
import { once } from "node:events";
import { type TestContext, test } from "node:test";
import { WebSocket } from "ws";
import { MemberId } from "../../../src/base/brand.ts";
import { silentLog } from "../../../src/base/ports.ts";
import { delayedBytesMax } from "../../../src/server/peers/faultyLink.ts";
import { handshakeHeaders, peerPath } from "../../../src/server/peers/handshake.ts";
import { LoopbackNetwork } from "../../../src/server/peers/loopbackNetwork.ts";
import { turnsUntil } from "../../support/turns.ts";

async function startMember(t: TestContext, number: bigint) {
  const id = MemberId(number);
  const events: string[] = [];
  const frames: number[] = [];
  const logged: string[] = [];
  const network = new LoopbackNetwork({
    clusterId: 1n,
    id,
    electionTicks: 4,
    log: { ...silentLog, info: (_, fields) => logged.push(`${fields?.why}`) },
    onEvent: ({ kind }) => events.push(kind),
  });
  network.link.onFrame = (_, frame) => frames.push(frame.length);
  t.after(() => network.close());

  return {
    id,
    network,
    link: network.link,
    events,
    frames,
    logged,
    address: await network.listen(),
  };
}

async function startConnected(t: TestContext) {
  const all = [
    await startMember(t, 1n),
    await startMember(t, 2n),
    await startMember(t, 3n),
  ] as const;
  const pairs = all.flatMap((a) => all.filter((b) => b !== a).map((b) => [a, b] as const));
  for (const [a, b] of pairs) a.network.setPeer(b.id, b.address);
  await turnsUntil(() => pairs.every(([a, b]) => a.link.connected(b.id)), "all are connected");
  return all;
}

test("a caller without the key is rejected, although it has a member's IDs, and learns no key", async (t) => {
  const [a, b] = await startConnected(t);
  const headers = handshakeHeaders({ clusterId: 1n, id: a.id }, b.id);

  const socket = new WebSocket(`${b.address.url}${peerPath}`, { headers }).on("error", () => {});
  const [, response] = await once(socket, "unexpected-response");
  socket.terminate();

  assert.equal(response.statusCode, 403);
  assert.equal(response.headers["x-quorlet-refused"], "the sender belongs to another process");
  assert.equal(response.headers["x-quorlet-key"], undefined);
});

test("a member does not connect to a copy that has taken its peer's port", async (t) => {
  const a = await startMember(t, 1n);
  const b = await startMember(t, 2n);
  const [copyOfA, copyOfB] = await startConnected(t);

  a.network.setPeer(b.id, { ...b.address, url: copyOfB.address.url });
  await turnsUntil(() => a.logged.some((why) => why.includes("another process")), "it is rejected");

  assert.deepEqual(a.events, []);
  assert.ok(copyOfB.link.connected(copyOfA.id));
});

test("a partition is not bypassed through a third member, and hides the peer's exit", async (t) => {
  const [a, b, c] = await startConnected(t);
  a.network.faults.mute(new Set([b.id]));

  for (let tick = 0; tick < 20; tick++) {
    for (const { network } of [a, b, c]) network.tick();
    assert.equal(a.link.send(b.id, new Uint8Array(10)), false);
    assert.equal(a.link.sendBulk(b.id, new Uint8Array(10)), false);
    b.link.send(a.id, new Uint8Array(10));
    await turnsUntil(() => a.frames.length > tick, "the other direction is open");
  }
  assert.equal(a.link.route(b.id).state, "down");

  for (const { network } of [a, c]) network.setPeer(b.id, undefined);
  assert.equal(a.events.includes("peerExited"), false);
  assert.equal(c.events.includes("peerExited"), true);
});

test("delayed frames are limited, and arrive when the link is healed", async (t) => {
  const [a, b] = await startConnected(t);
  a.network.faults.slow(new Map([[b.id, { latencyMs: 60_000 }]]));
  const sizes = [10, 20, delayedBytesMax];

  for (const size of sizes) assert.ok(a.link.send(b.id, new Uint8Array(size)));
  assert.equal(a.link.send(b.id, new Uint8Array(1)), false);
  assert.equal(a.link.sendBulk(b.id, new Uint8Array(1)), false);

  a.network.faults.slow(new Map());
  await turnsUntil(() => b.frames.length === sizes.length, "all arrive");
  assert.deepEqual(b.frames, sizes);
});
