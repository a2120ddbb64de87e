// What every PeerLink promises, whatever carries the frames.
import assert from "node:assert/strict";
import { suite, test } from "node:test";
import { MessageChannel } from "node:worker_threads";
import { MemberId } from "../../../src/base/brand.ts";
import { silentLog } from "../../../src/base/ports.ts";
import { Prng } from "../../../src/base/prng.ts";
import { frameFormat } from "../../../src/member/peer/frame.ts";
import type { PeerLink } from "../../../src/member/peer/link.ts";
import { RelayLink } from "../../../src/member/peer/relay.ts";
import { CountedLink } from "../../../src/server/metrics/countedLink.ts";
import { freedBytesMin } from "../../../src/server/peers/directFrames.ts";
import { FaultyLink } from "../../../src/server/peers/faultyLink.ts";
import { listenForPeers } from "../../../src/server/peers/peerListener.ts";
import { PortLink } from "../../../src/server/peers/port.ts";
import { SocketLink } from "../../../src/server/peers/socket.ts";
import { turnsUntil } from "../../support/turns.ts";

/** Two members, 1 and 2, that can reach one another once `connect` resolved. */
interface Pair {
  readonly one: PeerLink;
  readonly two: PeerLink;
  connect(): Promise<void>;
  /** Cuts the connection as the death of member 2 would, and comes back with a new one. */
  reconnect(): Promise<void>;
  close(): Promise<void>;
}

const first = MemberId(1n);
const second = MemberId(2n);
const unknownPeer = MemberId(3n);
const backlogBytesMax = 262_144;

async function portPair(): Promise<Pair> {
  return joinedByPorts(new PortLink({ backlogBytesMax }), new PortLink({ backlogBytesMax }));
}

function joinedByPorts(one: PortLink, two: PortLink): Pair {
  const connect = async (): Promise<void> => {
    const { port1, port2 } = new MessageChannel();
    one.attach(second, port1);
    two.attach(first, port2);
  };
  return {
    one,
    two,
    connect,
    reconnect: async () => {
      two.close();
      await turnsUntil(() => !one.connected(second), "the port closes");
      await connect();
    },
    close: async () => {
      one.close();
      two.close();
    },
  };
}

const socketLimits = { backlogBytesMax, redialMsMin: 1, redialMsMax: 4 };

const socketLinkOf = (id: MemberId): SocketLink =>
  new SocketLink({
    self: { clusterId: 9n, id },
    random: new Prng(7),
    log: silentLog,
    limits: socketLimits,
  });

type Wrap = (link: SocketLink, self: MemberId) => PeerLink;

async function socketPair(wrap: Wrap = (link) => link): Promise<Pair> {
  const one = socketLinkOf(first);
  const two = socketLinkOf(second);
  const wrapped = { one: wrap(one, first), two: wrap(two, second) };
  const listener = await listenForPeers(two, { host: "127.0.0.1", port: 0 });
  const address = `ws://127.0.0.1:${listener.port}`;
  const bothConnected = (): boolean => one.connected(second) && two.connected(first);
  return {
    ...wrapped,
    connect: async () => {
      two.setPeer(first, "http://127.0.0.1:1");
      one.setPeer(second, address);
      await turnsUntil(bothConnected, "the connection opens");
    },
    reconnect: async () => {
      two.removePeer(first);
      await turnsUntil(() => !one.connected(second), "the connection breaks");
      two.setPeer(first, "http://127.0.0.1:1");
      await turnsUntil(bothConnected, "the connection opens again");
    },
    close: async () => {
      wrapped.one.close();
      wrapped.two.close();
      await listener.close();
    },
  };
}

/** A numbered frame in its own buffer. It begins like a Raft frame, which no wrapper translates. */
function frameOf(number: number, lengthBytes = 8): Uint8Array {
  const frame = Buffer.allocUnsafeSlow(lengthBytes).fill(number % 251);
  frame.set([frameFormat, 1, 0, 0]);
  frame.writeUInt32LE(number, 4);
  return frame;
}

const numberOf = (frame: Uint8Array): number =>
  new DataView(frame.buffer, frame.byteOffset).getUint32(4, true);

function collect(link: PeerLink): Uint8Array[] {
  const frames: Uint8Array[] = [];
  link.onFrame = (_from, frame) => frames.push(frame);
  return frames;
}

const clock = { nowMs: () => 0 };
const relayOptions = { clock, log: silentLog, timeoutTicks: 10, logId: 1, accepts: () => true };

const wrappers: Record<string, Wrap> = {
  CountedLink: (link) => new CountedLink(link, clock),
  FaultyLink: (link) => new FaultyLink(link),
  RelayLink: (link, self) => new RelayLink(link, { ...relayOptions, self }),
};

const implementations = [
  { name: "PortLink", open: portPair, hasLanes: false },
  { name: "SocketLink", open: () => socketPair(), hasLanes: true },
  ...Object.entries(wrappers).map(([name, wrap]) => ({
    name,
    open: () => socketPair(wrap),
    hasLanes: true,
  })),
];

for (const { name, open } of implementations.filter(({ hasLanes }) => hasLanes)) {
  test(`${name} sends long frames on the bulk lane, and short ones on the control lane`, async (t) => {
    const pair = await open();
    t.after(pair.close);
    await pair.connect();
    assert.equal(pair.one.separatesLongFrames, true);
    const received = collect(pair.two);
    await turnsUntil(() => pair.one.sendBulk(second, frameOf(0)), "the bulk lane opens");

    // The peer cannot read within this turn, so this frame fills the backlog of its lane.
    assert.equal(pair.one.send(second, frameOf(1, 32 << 20), true), true);
    assert.equal(pair.one.sendBulk(second, frameOf(9)), false, "the bulk lane is full");
    assert.equal(pair.one.send(second, frameOf(2), true), true);
    assert.equal(pair.one.send(second, frameOf(3)), true, "the control lane is free");

    await turnsUntil(() => received.length === 4, "all arrive");
    const bulkLane = received.map(numberOf).filter((number) => number !== 3);
    assert.deepEqual(bulkLane, [0, 1, 2]);
  });
}

test("a frame that is dropped at a full backlog does not count as sent", async (t) => {
  const pair = await portPair();
  t.after(pair.close);
  await pair.connect();
  const link = new CountedLink(pair.one, clock);

  const frameBytes = 1_000;
  let sentBytes = 0;
  while (link.send(second, frameOf(0, frameBytes))) sentBytes += frameBytes;
  assert.equal(link.peers.get(second)?.sentBytes, sentBytes);
});

for (const { name, open } of implementations) {
  suite(name, () => {
    test("delivers frames in order in both directions, with the sender's ID", async (t) => {
      const pair = await open();
      t.after(pair.close);
      await pair.connect();

      const senders = new Set<MemberId>();
      const received: number[] = [];
      pair.two.onFrame = (from, frame) => {
        senders.add(from);
        received.push(numberOf(frame));
      };
      const back = collect(pair.one);

      for (let i = 0; i < 200; i++) {
        assert.ok(pair.one.send(second, frameOf(i, 8 + (i % 7) * 100)));
      }
      pair.two.send(first, frameOf(77));
      await turnsUntil(() => received.length === 200 && back.length === 1, "all arrive");

      assert.deepEqual(
        received,
        Array.from({ length: 200 }, (_, i) => i),
      );
      assert.deepEqual([...senders], [first]);
      assert.deepEqual(back.map(numberOf), [77]);
    });

    test("delivers frames of many sizes byte for byte", async (t) => {
      const pair = await open();
      t.after(pair.close);
      await pair.connect();
      const received = collect(pair.two);
      const sizes = [8, 63, 64, 65, 1_023, 1_024, 65_535, 65_536, 8 * 1_048_576];

      for (const [i, size] of sizes.entries()) {
        pair.one.send(second, frameOf(i, size));
        await turnsUntil(() => received.length === i + 1, `${size} bytes arrive`);
        assert.ok(Buffer.compare(received[i] ?? Buffer.of(), frameOf(i, size)) === 0, `${size}`);
      }
    });

    test("copies each small frame into its own buffer", async (t) => {
      const pair = await open();
      t.after(pair.close);
      await pair.connect();
      const received = collect(pair.two);

      for (let i = 0; i < 50; i++) pair.one.send(second, frameOf(i, 300));
      await turnsUntil(() => received.length === 50, "all arrive");

      for (const frame of received) {
        assert.ok(frame.buffer.byteLength <= 600, "pins a larger array");
      }
    });

    test("rejects bulk frames while the backlog is full, and resumes without loss", async (t) => {
      const pair = await open();
      t.after(pair.close);
      assert.equal(pair.one.sendBulk(second, frameOf(0)), false, "no peer yet");

      await pair.connect();
      assert.equal(pair.one.sendBulk(unknownPeer, frameOf(0)), false);
      const received = collect(pair.two);

      // Bulk may have a connection of its own, which comes later.
      await turnsUntil(() => pair.one.sendBulk(second, frameOf(0, 262_144)), "the lane opens");

      let sent = 1;
      for (let round = 0; round < 3; round++) {
        const before = sent;
        while (sent - before < 200 && pair.one.sendBulk(second, frameOf(sent, 262_144))) sent++;
        assert.ok(sent > before && sent - before < 200, `round ${round} took ${sent - before}`);
        await turnsUntil(() => received.length === sent, "all arrive");
        // Word of their arrival may be on its way yet.
        await turnsUntil(() => pair.one.sendBulk(second, frameOf(sent, 262_144)), "the lane opens");
        sent++;
      }

      await turnsUntil(() => received.length === sent, "the last arrives");
      assert.deepEqual(
        received.map(numberOf),
        Array.from({ length: sent }, (_, i) => i),
      );
      assert.ok(received.every((frame) => frame.length === 262_144));
    });

    test("drops frames for an unreachable peer, and returns false", async (t) => {
      const pair = await open();
      t.after(pair.close);

      assert.equal(pair.one.connected(second), false);
      assert.equal(pair.one.send(second, frameOf(1)), false);

      await pair.connect();
      assert.equal(pair.one.send(unknownPeer, frameOf(2)), false);
      assert.equal(pair.one.connected(unknownPeer), false);

      const received = collect(pair.two);
      assert.equal(pair.one.send(second, frameOf(3)), true);
      await turnsUntil(() => received.length === 1, "the third arrives");
      assert.deepEqual(received.map(numberOf), [3]);
    });

    test("resumes after a lost connection without duplicating frames", async (t) => {
      const pair = await open();
      t.after(pair.close);
      await pair.connect();
      const received = collect(pair.two);

      pair.one.send(second, frameOf(1));
      await turnsUntil(() => received.length === 1, "the first arrives");

      await pair.reconnect();
      pair.one.send(second, frameOf(2));
      await turnsUntil(() => received.length === 2, "the second arrives");

      assert.deepEqual(received.map(numberOf), [1, 2]);
    });

    test("keeps a bounded backlog for a peer that does not read, and then resumes", async (t) => {
      const pair = await open();
      t.after(pair.close);
      await pair.connect();
      const received = collect(pair.two);

      // The peer cannot read within this turn. The kernel may take some megabytes of a socket.
      const frameBytes = 65_536;
      let sent = 0;
      let dropped = 0;
      for (; dropped < 10 && sent < 1_000; sent++) {
        if (!pair.one.send(second, frameOf(sent, frameBytes))) dropped++;
      }
      assert.equal(dropped, 10, "the bound was reached");

      await turnsUntil(() => received.length === sent - 10, "what was taken arrives");

      await turnsUntil(() => pair.one.send(second, frameOf(4_000)), "there is room again");
      await turnsUntil(() => received.length === sent - 9, "the last arrives");
      assert.equal(numberOf(received.at(-1) ?? frameOf(0)), 4_000);
    });

    test("leaves no handle behind when closed, and ignores later sends", async (t) => {
      const before = handles();
      const pair = await open();
      t.after(pair.close);
      await pair.connect();
      pair.one.send(second, frameOf(1));

      await pair.close();
      await turnsUntil(
        () => handles() <= before,
        `handles go: ${process.getActiveResourcesInfo()}`,
      );

      pair.one.send(second, frameOf(2));
      assert.equal(pair.one.connected(second), false);
    });
  });
}

function handles(): number {
  const ours = /MessagePort|TCP|Pipe|Timeout|Immediate/;
  return process.getActiveResourcesInfo().filter((name) => ours.test(name) && name !== "Immediate")
    .length;
}

test("a link over sockets frees a long frame after sending it, but no memory that the caller keeps", async (t) => {
  const pair = await socketPair();
  t.after(pair.close);
  await pair.connect();
  const received = collect(pair.two);

  const bulk = frameOf(1, freedBytesMin);
  await turnsUntil(() => pair.one.sendBulk(second, bulk), "the bulk connection opens");
  await turnsUntil(() => received.length === 1, "the bulk frame arrives");

  const shared = frameOf(2, 2 * freedBytesMin);
  // More than the kernel accepts at once.
  const ownBytes = 8 << 20;
  const own = frameOf(3, ownBytes);
  pair.one.send(second, shared.subarray(0, freedBytesMin), true);
  pair.one.send(second, own, true);
  await turnsUntil(() => received.length === 3, "all frames arrive");

  assert.equal(Buffer.compare(received[2] ?? Buffer.of(), frameOf(3, ownBytes)), 0);
  const remainingBytes = "transfer" in ArrayBuffer.prototype ? 0 : ownBytes;
  await turnsUntil(() => own.length === remainingBytes, "the frame is freed");
  assert.equal(bulk.length, freedBytesMin);
  assert.equal(shared.length, 2 * freedBytesMin);
});
