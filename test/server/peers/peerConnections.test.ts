// The two connections of a pair of members, who opens them, which protocol they speak, and what is
// said about those that are rejected.
import assert from "node:assert/strict";
import type { AddressInfo } from "node:net";
import { type TestContext, test } from "node:test";
import { type WebSocket, WebSocketServer } from "ws";
import { freePorts } from "../../../bench/harness/ports.ts";
import { MemberId } from "../../../src/base/brand.ts";
import { type Log, silentLog } from "../../../src/base/ports.ts";
import { Prng } from "../../../src/base/prng.ts";
import { repeatIntervalMs, trackedKindsMax } from "../../../src/base/rateLimitedLog.ts";
import { handshakeHeaders } from "../../../src/server/peers/handshake.ts";
import { listenForPeers } from "../../../src/server/peers/peerListener.ts";
import type { ProtocolVersions } from "../../../src/server/peers/protocolVersion.ts";
import { RejectionLog } from "../../../src/server/peers/rejectionLog.ts";
import { SocketLink } from "../../../src/server/peers/socket.ts";
import { turnsUntil } from "../../support/turns.ts";

const clusterId = 0xabcn;
const one = MemberId(1n);
const two = MemberId(2n);
const nowhere = "http://127.0.0.1:1";

interface Notifications {
  readonly versions?: ProtocolVersions;
  readonly log?: Log;
  readonly clusterId?: bigint;
}

interface PeerAdmission {
  readonly link: SocketLink;
  readonly url: string;
  stopListening(): void;
}

async function member(
  t: TestContext,
  id: MemberId,
  reported: Notifications = {},
): Promise<PeerAdmission> {
  const { log = silentLog, versions, clusterId: cluster = clusterId } = reported;
  const link = new SocketLink({
    self: { clusterId: cluster, id, ...(versions && { versions }) },
    random: new Prng(Number(id)),
    log,
    limits: { redialMsMin: 1, redialMsMax: 2 },
  });

  // Reserved, so that connections are rejected after `stopListening`.
  const [port = 0] = await freePorts(1);
  const listener = await listenForPeers(link, { host: "127.0.0.1", port });
  t.after(() => {
    link.close();
    return listener.close();
  });
  return {
    link,
    url: `http://127.0.0.1:${listener.port}`,
    stopListening: () => void listener.close(),
  };
}

interface Line {
  readonly level: "warn" | "debug";
  readonly reason: string;
}

function recordingLogger(lines: Line[]): Log {
  const note =
    (level: Line["level"]): Log["warn"] =>
    (_message, fields) =>
      void lines.push({ level, reason: String(fields?.why) });
  return { ...silentLog, warn: note("warn"), debug: note("debug") };
}

/** A fake server in place of member 2, with its connections by kind. */
async function fakePeer(t: TestContext): Promise<{ url: string; lanes: Map<string, WebSocket> }> {
  const server = new WebSocketServer({ port: 0, host: "127.0.0.1" });
  const lanes = new Map<string, WebSocket>();
  server.on("headers", (lines) => {
    const headers = handshakeHeaders({ clusterId, id: two }, one);
    for (const [name, value] of Object.entries(headers)) lines.push(`${name}: ${value}`);
  });
  server.on("connection", (socket, request) => {
    lanes.set(String(request.headers["x-quorlet-lane"] ?? "main"), socket);
  });

  await new Promise((resolve) => server.on("listening", resolve));
  t.after(() => {
    for (const client of server.clients) client.terminate();
    server.close();
  });
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, lanes };
}

test("a heartbeat is not blocked by unread bulk frames", async (t) => {
  const { url, lanes } = await fakePeer(t);
  const { link } = await member(t, one);
  link.setPeer(two, url);
  await turnsUntil(() => lanes.size === 2, "both lanes open");

  const got = { main: [] as Buffer[], bulkBytes: 0 };
  lanes.get("main")?.on("message", (frame: Buffer) => got.main.push(frame));
  lanes.get("bulk")?.on("message", (frame: Buffer) => {
    got.bulkBytes += frame.length;
  });
  lanes.get("bulk")?.pause();
  await turnsUntil(() => link.sendBulk(two, new Uint8Array(1)), "bulk is taken");

  // The kernel takes some megabytes of what is not read; then the bound is reached, and stays so.
  const chunk = 262_144;
  let sentBytes = 1;
  let rejections = 0;
  while (rejections < 100 && sentBytes < 64 << 20) {
    if (link.sendBulk(two, new Uint8Array(chunk))) sentBytes += chunk;
    else rejections++;
    await new Promise(setImmediate);
  }
  assert.ok(sentBytes < 64 << 20, `${sentBytes} bytes are taken for a peer that does not read`);

  link.send(two, Uint8Array.of(7));
  await turnsUntil(() => got.main.length === 1, "the heartbeat arrives");
  assert.equal(got.bulkBytes, 0, "before any of the bulk");

  lanes.get("bulk")?.resume();
  await turnsUntil(() => got.bulkBytes === sentBytes, "all that was taken arrives");
  assert.ok(link.sendBulk(two, new Uint8Array(1)), "and there is room again");
});

test("long frames keep their order, and a heartbeat overtakes them", async (t) => {
  const { url, lanes } = await fakePeer(t);
  const { link } = await member(t, one);
  link.setPeer(two, url);
  await turnsUntil(() => lanes.size === 2, "both lanes open");

  const got: number[] = [];
  for (const socket of lanes.values()) {
    socket.on("message", (frame: Buffer) => got.push(frame.length));
  }
  lanes.get("bulk")?.pause();
  await turnsUntil(() => link.sendBulk(two, new Uint8Array(1)), "the lane is known to be open");

  // More than the kernel takes of what is not read.
  const longBytes = 16 << 20;
  for (const bytes of [longBytes, 2, longBytes, 3]) link.send(two, new Uint8Array(bytes), true);
  link.send(two, new Uint8Array(7));
  await turnsUntil(() => got.length === 1, "the heartbeat arrives");

  lanes.get("bulk")?.resume();
  await turnsUntil(() => got.length === 6, "and then the others");
  assert.deepEqual(got, [7, 1, longBytes, 2, longBytes, 3]);
});

test("one bulk connection carries frames in both directions", async (t) => {
  const low = await member(t, one);
  const high = await member(t, two);
  const got: string[] = [];
  low.link.onFrame = (from, frame) => got.push(`1 from ${from}: ${frame}`);
  high.link.onFrame = (from, frame) => got.push(`2 from ${from}: ${frame}`);
  assert.equal(low.link.sendBulk(two, Uint8Array.of(1)), false, "there is no peer");

  high.link.setPeer(one, low.url);
  low.link.setPeer(two, high.url);

  await turnsUntil(() => low.link.sendBulk(two, Uint8Array.of(1)), "up");
  await turnsUntil(() => high.link.sendBulk(one, Uint8Array.of(2)), "down");
  await turnsUntil(() => got.length === 2, "both arrive");
  assert.deepEqual(new Set(got), new Set(["2 from 1: 1", "1 from 2: 2"]));
});

test("a broken bulk connection is reopened without affecting the main connection", async (t) => {
  const { url, lanes } = await fakePeer(t);
  const { link } = await member(t, one);
  link.setPeer(two, url);
  await turnsUntil(() => lanes.size === 2, "both lanes open");

  const first = lanes.get("bulk");
  first?.terminate();

  await turnsUntil(() => lanes.get("bulk") !== first, "it is opened again");
  assert.ok(link.connected(two));
  await turnsUntil(() => link.sendBulk(two, Uint8Array.of(1)), "and used");
});

test("when both peers dial at once, no frame is lost or duplicated", async (t) => {
  for (const lowFirst of [true, false]) {
    const low = await member(t, one);
    const high = await member(t, two);
    const sides = [
      { link: low.link, peer: two, url: high.url, sent: 0, received: [] as number[] },
      { link: high.link, peer: one, url: low.url, sent: 0, received: [] as number[] },
    ];
    let disconnects = 0;
    for (const { link, peer, url, received } of lowFirst ? sides : sides.toReversed()) {
      link.onFrame = (_from, frame) => received.push(...frame);
      link.onDisconnected = () => disconnects++;
      link.setPeer(peer, url);
    }

    const count = 200;
    await turnsUntil(() => {
      for (const side of sides) {
        const { link, peer } = side;
        if (side.sent < count && link.connected(peer)) link.send(peer, Uint8Array.of(side.sent++));
      }
      return sides.every(({ received }) => received.length >= count);
    }, "all frames arrive");

    for (const { received } of sides) {
      assert.equal(received.length, count);
      assert.equal(new Set(received).size, count);
    }
    assert.equal(disconnects, 0);
  }
});

test("a member that cannot be dialled opens both connections, whatever its ID", async (t) => {
  for (const [hiddenId, openId] of [
    [one, two],
    [two, one],
  ] as const) {
    const hidden = await member(t, hiddenId);
    const open = await member(t, openId);
    const received: number[] = [];
    hidden.link.onFrame = (_from, frame) => received.push(...frame);

    open.link.setPeer(hiddenId, nowhere);
    hidden.link.setPeer(openId, open.url);

    await turnsUntil(() => open.link.sendBulk(hiddenId, Uint8Array.of(1)), "bulk connection");
    open.link.send(hiddenId, Uint8Array.of(2));
    await turnsUntil(() => received.length === 2, "both frames");
    assert.deepEqual(received.toSorted(), [1, 2]);
  }
});

test("a peer's exit is reported only after a lost connection and a refused reconnect", async (t) => {
  for (const [ownId, peerId] of [
    [one, two],
    [two, one],
  ] as const) {
    const lines: Line[] = [];
    const own = await member(t, ownId, { log: recordingLogger(lines) });
    const peer = await member(t, peerId);
    const gone: MemberId[] = [];
    own.link.onExited = (id) => gone.push(id);
    // More attempts than fit into the grace period.
    const manyAttempts = (): Promise<void> => {
      lines.length = 0;
      return turnsUntil(() => lines.length > 100, "more attempts");
    };

    own.link.setPeer(peerId, nowhere);
    await manyAttempts();
    assert.equal(gone.length, 0, "it was never connected");

    own.link.setPeer(peerId, nowhere, peer.url);
    peer.link.setPeer(ownId, own.url);
    await turnsUntil(() => own.link.connected(peerId), "connected");

    peer.link.close();
    await manyAttempts();
    assert.equal(gone.length, 0, "one of its addresses still listens");

    peer.stopListening();
    await turnsUntil(() => gone.length > 0, "the report");
    await manyAttempts();
    assert.deepEqual(gone, [peerId]);
  }
});

test("an older and a newer release negotiate their highest common protocol version", async (t) => {
  const rows = [
    { low: { min: 1, max: 1 }, high: { min: 1, max: 2 }, want: 1 },
    { low: { min: 1, max: 3 }, high: { min: 2, max: 5 }, want: 3 },
    { low: { min: 4, max: 9 }, high: { min: 1, max: 4 }, want: 4 },
  ];

  for (const { low, high, want } of rows) {
    const a = await member(t, one, { versions: low });
    const b = await member(t, two, { versions: high });

    b.link.setPeer(one, a.url);
    a.link.setPeer(two, b.url);

    await turnsUntil(() => a.link.connected(two) && b.link.connected(one), `${want}`);
  }
});

test("trap: a peer with an unknown protocol version is rejected, and both ends log it once", async (t) => {
  const rows = [
    {
      low: { min: 1, max: 1 },
      high: { min: 2, max: 3 },
      says: /: 1, this member supports 2-3: up/,
    },
    { low: { min: 5, max: 6 }, high: { min: 2, max: 3 }, says: /: 5-6, this member supports 2-3$/ },
  ];

  for (const { low, high, says } of rows) {
    const lines = { low: [] as Line[], high: [] as Line[] };
    const a = await member(t, one, { versions: low, log: recordingLogger(lines.low) });
    const b = await member(t, two, { versions: high, log: recordingLogger(lines.high) });

    a.link.setPeer(two, b.url);
    await turnsUntil(() => lines.low.length > 3 && lines.high.length > 3, "it tries on");

    for (const messages of [lines.low, lines.high]) {
      const loud = messages.filter(({ level }) => level === "warn");
      assert.equal(loud.length, 1, "once, not for each try");
      assert.match(loud[0]?.reason ?? "", says);
    }
    assert.equal(a.link.connected(two), false);
    a.link.close();
  }
});

test("bad peer: a member with the higher ID logs once that it is in another cluster", async (t) => {
  const { url } = await member(t, one);
  const lines: Line[] = [];
  const { link } = await member(t, two, { clusterId: 5n, log: recordingLogger(lines) });

  link.setPeer(one, url);
  await turnsUntil(() => lines.length > 5, "it retries");

  const warnings = lines.filter(({ level }) => level === "warn").map(({ reason }) => reason);
  assert.deepEqual(warnings, ["refused with 412: cluster ID mismatch"]);
});

test("bad peer: a rejection is logged as a warning once per sender, reason and interval", () => {
  const lines: Line[] = [];
  let nowMs = 0;
  const rejections = new RejectionLog(recordingLogger(lines), { nowMs: () => nowMs });
  const levelOf = (sender: string, reason: string, { isExpected = false } = {}) => {
    rejections.note({ sender, reason }, isExpected);
    return lines.at(-1)?.level;
  };
  const loud = (): number => lines.filter(({ level }) => level === "warn").length;

  assert.equal(levelOf("a", "x"), "warn");
  assert.equal(levelOf("a", "x"), "debug");
  assert.equal(levelOf("a", "y"), "warn");
  assert.equal(levelOf("b", "x"), "warn");
  assert.equal(levelOf("c", "x", { isExpected: true }), "debug");

  rejections.forget("a");
  assert.equal(levelOf("a", "x"), "warn");
  assert.equal(levelOf("b", "x"), "debug");

  nowMs = repeatIntervalMs;
  assert.equal(levelOf("b", "x"), "warn", "again, once the interval is over");

  const before = loud();
  for (let i = 0; i < 10 * trackedKindsMax; i++) levelOf(`n${i}`, "x");
  assert.equal(loud() - before, trackedKindsMax, "and one that says that there are more");

  nowMs = 2 * repeatIntervalMs;
  assert.equal(levelOf("late", "x"), "warn");
});
