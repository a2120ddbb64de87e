// PortLink beyond the contract: replaced ports, small frames against the bound, odd messages.
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { MessageChannel, type MessagePort, Worker } from "node:worker_threads";
import { MemberId } from "../../../src/base/brand.ts";
import { postBytes, transferBytesMin } from "../../../src/protocol/batch/postBytes.ts";
import { frameOverheadBytes, PortLink } from "../../../src/server/peers/port.ts";
import { turnsUntil } from "../../support/turns.ts";

const peer = MemberId(2n);

function linkAndPort(
  t: TestContext,
  backlogBytesMax = 1_000_000,
  link = new PortLink({ backlogBytesMax }),
): [PortLink, MessagePort] {
  const { port1, port2 } = new MessageChannel();
  link.attach(peer, port1);
  t.after(() => {
    link.close();
    port2.close();
  });
  return [link, port2];
}

test("the backlog limit applies to many small frames as well as to a few large ones", (t) => {
  const [link] = linkAndPort(t, 100 * frameOverheadBytes);
  let dropped = 0;
  for (let i = 0; i < 1_000; i++) {
    if (!link.send(peer, Uint8Array.of(i))) dropped++;
  }
  assert.ok(dropped > 890, `${dropped} dropped`);
});

test("the backlog follows the memory budget, but is never below that of bulk frames", (t) => {
  let budgetBytes = 1;
  const link = new PortLink({ bulkBacklogBytesMax: 100 * frameOverheadBytes }, () => budgetBytes);
  linkAndPort(t, undefined, link);
  const fill = (): number => {
    let count = 0;
    while (link.send(peer, new Uint8Array(0))) count++;
    return count;
  };

  assert.equal(fill(), 101);

  budgetBytes = 150 * frameOverheadBytes;
  assert.equal(fill(), 50);
});

test("a valid acknowledgement reduces the backlog, and an impossible one is ignored", async (t) => {
  const [link, port] = linkAndPort(t, 10_000);
  const sendsNow = (): boolean => link.send(peer, new Uint8Array(20_000));
  assert.equal(sendsNow(), true);

  for (const absurd of [1e9, -1, Number.NaN, Number.POSITIVE_INFINITY]) port.postMessage(absurd);
  port.postMessage(Uint8Array.of(1));
  await new Promise((resolve) => {
    link.onFrame = resolve;
  });
  assert.equal(sendsNow(), false);

  port.postMessage(20_000 + frameOverheadBytes);
  await turnsUntil(sendsNow, "there is room");
});

test("the round trip is measured only while the link has a delay", async (t) => {
  const [link, port] = linkAndPort(t);
  new PortLink().attach(MemberId(1n), port);

  link.slow(new Map([[peer, { latencyMs: 2 }]]));
  link.send(peer, Uint8Array.of(1));
  await turnsUntil(() => (link.route(peer).roundTripMs ?? 0) >= 2, "the round trip is known");

  link.slow(new Map());
  assert.equal(link.route(peer).roundTripMs, undefined);
});

test("a message that is not a frame is ignored", async (t) => {
  const [link, port] = linkAndPort(t);
  const frames: Uint8Array[] = [];
  link.onFrame = (_from, frame) => frames.push(frame);

  for (const odd of ["text", { length: 3 }, null, [1], 7n]) port.postMessage(odd);
  port.postMessage(Uint8Array.of(9));
  await turnsUntil(() => frames.length === 1, "the frame arrives");

  assert.deepEqual(frames, [Uint8Array.of(9)]);
});

test("a replaced port is closed and its late frames are ignored", async (t) => {
  const [link, old] = linkAndPort(t);
  const frames: number[] = [];
  link.onFrame = (_from, frame) => frames.push(frame[0] ?? -1);
  old.postMessage(Uint8Array.of(1));
  let closed = false;
  old.on("close", () => {
    closed = true;
  });

  const { port1, port2 } = new MessageChannel();
  t.after(() => port2.close());
  link.attach(peer, port1);
  port2.postMessage(Uint8Array.of(2));

  await turnsUntil(() => closed && frames.length > 0, "the new one is heard");
  assert.deepEqual(frames, [2]);
  assert.ok(link.connected(peer));
});

test("a frame is transferred instead of copied only if it is large and fills its buffer", async () => {
  const rows = [
    { bytes: new Uint8Array(transferBytesMin - 1), gone: false, reason: "small" },
    { bytes: new Uint8Array(transferBytesMin), gone: true, reason: "large" },
    { bytes: new Uint8Array(9_000).subarray(0, 5_000), gone: false, reason: "a view" },
    { bytes: Buffer.alloc(9_000).subarray(1), gone: false, reason: "a Buffer's view" },
  ];

  for (const { bytes, gone, reason } of rows) {
    const lengthBytes = bytes.length;
    const { port1, port2 } = new MessageChannel();
    const arrived = new Promise<Uint8Array>((resolve) => port2.once("message", resolve));

    postBytes(port1, bytes);
    const received = await arrived;

    assert.equal(bytes.length === 0, gone, reason);
    assert.equal(received.byteLength, lengthBytes, reason);
    assert.equal(received.buffer.byteLength, lengthBytes, `${reason}: nothing else travels`);
    port1.close();
  }
});

test("frames to a muted peer are dropped on every port, and frames from it are still received", async (t) => {
  const [link, port] = linkAndPort(t);
  const received: number[] = [];
  link.onFrame = (_from, frame) => received.push(frame[0] ?? -1);
  const arrived: unknown[] = [];
  port.on("message", (message) => arrived.push(message));

  link.mute(new Set([peer]));
  for (let i = 0; i < 5; i++) assert.equal(link.send(peer, Uint8Array.of(i)), false);
  port.postMessage(Uint8Array.of(7));
  await turnsUntil(() => received.length === 1, "the frame of the peer arrives");

  link.mute(new Set([MemberId(3n)]));
  link.send(peer, Uint8Array.of(9));
  await turnsUntil(() => arrived.length === 1, "others may be muted");
  assert.deepEqual(arrived, [Uint8Array.of(9)]);
});

test("the exit of a peer's thread is reported, except across a partition", async (t) => {
  for (const isPartitioned of [false, true]) {
    const [link, port] = linkAndPort(t);
    const gone: MemberId[] = [];
    link.onExited = (id) => gone.push(id);
    if (isPartitioned) link.mute(new Set([peer]));

    const worker = new Worker("", { eval: true, workerData: port, transferList: [port] });
    await new Promise((resolve) => worker.once("exit", resolve));

    await turnsUntil(() => !link.connected(peer), "the port closes");
    assert.deepEqual(gone, isPartitioned ? [] : [peer]);
  }
});
