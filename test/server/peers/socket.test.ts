// SocketLink beyond the contract: handshake checks, disconnection and reconnection.

import assert from "node:assert/strict";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { type TestContext, test } from "node:test";
import { WebSocket, WebSocketServer } from "ws";
import { freePorts } from "../../../bench/harness/ports.ts";
import { MemberId } from "../../../src/base/brand.ts";
import { PartCompactor } from "../../../src/base/memory/partCompactor.ts";
import { type Log, silentLog } from "../../../src/base/ports.ts";
import { Prng } from "../../../src/base/prng.ts";
import type { PeerStatus } from "../../../src/member/peer/link.ts";
import {
  handshakeHeaders,
  membersPath,
  peerPath,
  peerUrlLengthMax,
} from "../../../src/server/peers/handshake.ts";
import { listenForPeers } from "../../../src/server/peers/peerListener.ts";
import { reject, SocketLink, type SocketLinkLimits } from "../../../src/server/peers/socket.ts";
import {
  StartingPeers,
  startingReason,
  startMsMax,
} from "../../../src/server/peers/startingPeers.ts";
import { turnsUntil } from "../../support/turns.ts";

const clusterId = 0xabcn;
const one = MemberId(1n);
const two = MemberId(2n);
const three = MemberId(3n);
const nowhere = "http://127.0.0.1:1";
const shortTimeouts = { redialMsMin: 1, redialMsMax: 2 };

function linkOf(
  t: TestContext,
  id: MemberId,
  options: { limits?: Partial<SocketLinkLimits>; log?: Log; isStarting?: () => boolean } = {},
): SocketLink {
  const { limits = {}, log = silentLog, isStarting = () => false } = options;
  const random = new Prng(Number(id));
  const link = new SocketLink({
    self: { clusterId, id },
    random,
    log,
    isStarting,
    limits: { ...shortTimeouts, ...limits },
  });
  const ticker = setInterval(() => link.tick(performance.now()), limits.heartbeatMs ?? 100);
  t.after(() => {
    clearInterval(ticker);
    link.close();
  });
  return link;
}

/** Member 2, which knows member 1 and 3 and takes connections. */
async function acceptor(t: TestContext, limits: Partial<SocketLinkLimits> = {}) {
  const link = linkOf(t, two, { limits });
  link.setPeer(one, nowhere);
  link.setPeer(three, nowhere);
  const listener = await listenForPeers(link, { host: "127.0.0.1", port: 0 });
  t.after(() => {
    link.close();
    return listener.close();
  });
  return { link, address: `127.0.0.1:${listener.port}` };
}

const goodHeaders = handshakeHeaders({ clusterId, id: one }, two);

/** Opens a connection by hand. @returns the socket, or the status and reason of the rejection. */
function dialRaw(
  address: string,
  options: { path?: string; headers?: Record<string, string>; autoPong?: boolean } = {},
): Promise<WebSocket | { status: number | undefined; reason: string }> {
  const { path = peerPath, headers = goodHeaders, autoPong = true } = options;
  const socket = new WebSocket(`ws://${address}${path}`, { headers, autoPong });
  return new Promise((resolve) => {
    socket.on("error", () => {});
    socket.on("open", () => resolve(socket));
    socket.on("unexpected-response", (_request, response) => {
      resolve({
        status: response.statusCode,
        reason: String(response.headers["x-quorlet-refused"]),
      });
      socket.terminate();
    });
  });
}

test("an invalid handshake is rejected with a reason", async (t) => {
  const { link, address } = await acceptor(t);
  const from = (id: bigint, to = two, cluster = clusterId): Record<string, string> =>
    handshakeHeaders({ clusterId: cluster, id: MemberId(id) }, to);
  const rows = [
    { path: "/", headers: goodHeaders, status: 404, reason: /path/ },
    { headers: { ...goodHeaders, origin: "http://evil" }, status: 403, reason: /browsers/ },
    { headers: {}, status: 400, reason: /protocol version/ },
    { headers: { ...goodHeaders, "x-quorlet-protocol": "99" }, status: 400, reason: /protocol/ },
    { headers: from(1n, two, 0xabdn), status: 412, reason: /cluster ID/ },
    { headers: from(1n, three), status: 412, reason: /another member/ },
    { headers: from(9n), status: 403, reason: /not a member/ },
    { headers: from(0n), status: 403, reason: /not a member/ },
    {
      headers: { ...from(3n), "x-quorlet-protocol": "5" },
      status: 400,
      reason: /upgrade the older member to Quorlet 0.16.0 first/,
    },
    { headers: from(2n), status: 403, reason: /not a member/ },
    { headers: { ...goodHeaders, "x-quorlet-from": "-1" }, status: 400, reason: /malformed/ },
    {
      headers: { ...goodHeaders, "x-quorlet-from": "1".repeat(17) },
      status: 400,
      reason: /malformed/,
    },
  ];

  for (const { status, reason, ...dial } of rows) {
    const response = await dialRaw(address, dial);
    assert.ok(!(response instanceof WebSocket), `let in: ${JSON.stringify(dial)}`);
    assert.equal(response.status, status, response.reason);
    assert.match(response.reason, reason);
  }

  assert.equal(link.connected(one), false);
});

test("bad peer: a removed member learns of its removal from any peer that it dials", async (t) => {
  const statuses = new Map<MemberId, PeerStatus>([
    [one, "removed"],
    [three, "logReplaced"],
  ]);
  const seen: string[] = [];
  const target = new SocketLink({
    self: { clusterId, id: two },
    random: new Prng(1),
    log: silentLog,
    limits: shortTimeouts,
    peerStatus: (id, { logId, peerUrls }) => {
      seen.push(`${id} ${logId} ${peerUrls}`);
      return statuses.get(id) ?? "unknown";
    },
  });
  const listener = await listenForPeers(target, { host: "127.0.0.1", port: 0 });
  t.after(() => {
    target.close();
    return listener.close();
  });

  const reported: string[] = [];
  const self = { clusterId, id: one, logId: 7, peerUrls: ["http://me:1"] };
  const link = new SocketLink({
    self,
    random: new Prng(2),
    log: silentLog,
    limits: shortTimeouts,
    peerStatus: (peer, { rejection }) => {
      reported.push(`1 ${rejection} by ${peer}`);
      return "undecided";
    },
  });
  t.after(() => link.close());

  link.setPeer(two, `http://127.0.0.1:${listener.port}`);
  await turnsUntil(() => reported.length > 0, "the one that dials");
  assert.equal(reported[0], "1 removed by 2");
  assert.equal(seen[0], "1 7 http://me:1");

  const higher = new SocketLink({
    self: { clusterId, id: three },
    random: new Prng(3),
    log: silentLog,
    peerStatus: (_peer, { rejection }) => {
      reported.push(`3 ${rejection}`);
      return "undecided";
    },
  });
  t.after(() => higher.close());
  higher.setPeer(two, `ws://127.0.0.1:${listener.port}`);
  await turnsUntil(() => reported.includes("3 logReplaced"), "the member with the higher ID");
});

test("each address of a peer is dialled in turn, and its failure is logged once", async (t) => {
  const { link: target, address } = await acceptor(t);
  const warnings: string[] = [];
  const warn: Log["warn"] = (_message, fields) => void warnings.push(String(fields?.address));
  const repeats: string[] = [];
  const debug: Log["debug"] = (_message, fields) => void repeats.push(String(fields?.address));
  const link = linkOf(t, one, { log: { ...silentLog, warn, debug } });
  const dead = ["ws://127.0.0.1:1", "http://127.0.0.1:2"];

  link.setPeer(two, ...dead, `http://${address}`);
  await turnsUntil(() => link.connected(two) && target.connected(one), "the third one answers");
  assert.deepEqual(warnings.slice(0, 2), dead);

  target.removePeer(one);
  await turnsUntil(() => !link.connected(two), "it is left");
  await turnsUntil(() => repeats.includes(`http://${address}`), "it comes round again");
  const each = new Set(warnings.slice(2));
  assert.deepEqual(each, new Set([...dead, `http://${address}`]));
});

test("a peer is rejected if its log ID changes", async (t) => {
  const { address } = await acceptor(t);
  const warnings: string[] = [];
  const warn: Log["warn"] = (_message, fields) => void warnings.push(String(fields?.why));
  const log = { ...silentLog, warn };
  const link = new SocketLink({
    self: { clusterId, id: one },
    random: new Prng(2),
    log,
    limits: shortTimeouts,
    peerStatus: () => "logReplaced",
  });
  t.after(() => link.close());

  link.setPeer(two, `ws://${address}`);
  await turnsUntil(() => warnings.length > 0, "it says why");

  assert.match(warnings[0] ?? "", /lost the data/);
  assert.equal(link.connected(two), false);
});

test("a sender's handshake details are either fully accepted or ignored", async (t) => {
  const seen: string[] = [];
  const target = new SocketLink({
    self: { clusterId, id: two },
    random: new Prng(1),
    log: silentLog,
    limits: shortTimeouts,
    peerStatus: (_id, { logId, peerUrls }) => {
      seen.push(`${logId} ${peerUrls}`);
      return "unknown";
    },
  });
  const listener = await listenForPeers(target, { host: "127.0.0.1", port: 0 });
  t.after(() => {
    target.close();
    return listener.close();
  });

  const rows = [
    { logId: "ff", url: "https://[::1]:2", want: "255 https://[::1]:2" },
    { logId: "1", url: "http://a:1,ws://b:2", want: "1 http://a:1,ws://b:2" },
    { logId: "1", url: "tunnel+https://a:443/q", want: "1 tunnel+https://a:443/q" },
    { logId: "0", url: "http://a:1,,b", want: "0 " },
    { logId: "1".repeat(13), url: "http://a:1/path?query", want: "0 " },
    { logId: "-1", url: "javascript:alert(1)", want: "0 " },
    { logId: "", url: `http://${"a".repeat(peerUrlLengthMax)}:1`, want: "0 " },
    { logId: "0", url: "http://user@evil:1", want: "0 " },
  ];

  for (const { logId, url, want } of rows) {
    const headers = { ...goodHeaders, "x-quorlet-birth": logId, "x-quorlet-peer-url": url };
    await dialRaw(`127.0.0.1:${listener.port}`, { headers });
    assert.equal(seen.pop(), want);
  }
});

test("a joining member may fetch the member list, but a web page may not", async (t) => {
  let members: string | undefined;
  const listener = await listenForPeers(
    { accept: (_request, stream) => void stream.destroy(), members: () => members },
    { host: "127.0.0.1", port: 0 },
  );
  t.after(() => listener.close());
  const url = `http://127.0.0.1:${listener.port}${membersPath}`;

  assert.equal((await fetch(url)).status, 503, "it does not know yet");

  members = `{"clusterId":"a","members":[]}`;
  assert.equal(await (await fetch(url)).text(), members);
  assert.equal((await fetch(url, { headers: { origin: "http://evil" } })).status, 426);
  assert.equal((await fetch(url, { method: "POST" })).status, 426);

  const other = await fetch(`${url}/else`);
  assert.equal(other.status, 426);
  assert.equal(other.headers.get("upgrade"), "websocket");
});

test("a removed member is disconnected and rejected", async (t) => {
  const { link, address } = await acceptor(t);
  const socket = await dialRaw(address);
  assert.ok(socket instanceof WebSocket);
  let closed = false;
  socket.on("close", () => {
    closed = true;
  });

  link.removePeer(one);
  await turnsUntil(() => closed, "it is disconnected");

  const again = await dialRaw(address);
  assert.equal(again instanceof WebSocket ? 101 : again.status, 403);
});

test("an invalid or oversized frame closes only its connection", async (t) => {
  const { link, address } = await acceptor(t, { frameBytesMax: 1_000 });
  const rows = [
    { sent: "text", reason: "text" },
    { sent: new Uint8Array(1_001), reason: "too large" },
  ];

  for (const { sent, reason } of rows) {
    const socket = await dialRaw(address);
    assert.ok(socket instanceof WebSocket, reason);
    socket.send(sent);
    await turnsUntil(() => socket.readyState === WebSocket.CLOSED, reason);
    await turnsUntil(() => !link.connected(one), `the link notices the end: ${reason}`);
  }
});

test("an unresponsive peer is disconnected", async (t) => {
  const { link, address } = await acceptor(t, { heartbeatMs: 2, missedHeartbeatsMax: 30 });

  const dead = await dialRaw(address, { autoPong: false });
  assert.ok(dead instanceof WebSocket);
  await turnsUntil(() => !link.connected(one), "the half-open connection dies");

  const alive = await dialRaw(address);
  assert.ok(alive instanceof WebSocket);
  let pings = 0;
  alive.on("ping", () => pings++);
  await turnsUntil(() => pings > 60, "it is pinged");
  assert.ok(link.connected(one), "answering keeps it");
  alive.terminate();
});

test("a peer does not time out while one frame takes many heartbeat intervals to arrive", async (t) => {
  const { link, address } = await acceptor(t, { heartbeatMs: 2, missedHeartbeatsMax: 30 });
  const slow = await dialRaw(address, { autoPong: false });
  assert.ok(slow instanceof WebSocket);
  const frames: Uint8Array[] = [];
  link.onFrame = (_from, frame) => frames.push(frame);

  let parts = 0;
  slow.on("ping", () => slow.send(Buffer.alloc(10), { fin: ++parts === 100 }));

  await turnsUntil(() => frames.length === 1, "the last part arrives");
  assert.equal(frames[0]?.length, 1_000);
  slow.terminate();
});

test("a newer connection of the same peer replaces the older", async (t) => {
  const { link, address } = await acceptor(t);
  const older = await dialRaw(address);
  assert.ok(older instanceof WebSocket);

  const newer = await dialRaw(address);
  assert.ok(newer instanceof WebSocket);
  await turnsUntil(() => older.readyState === WebSocket.CLOSED, "the older is closed");

  const frames: Buffer[] = [];
  newer.on("message", (frame: Buffer) => frames.push(frame));
  link.send(one, Uint8Array.of(5));
  await turnsUntil(() => frames.length === 1, "the newer is used");
  assert.ok(link.connected(one));
  newer.terminate();
});

test("a rejected dialler learns the reason and keeps retrying", async (t) => {
  const { link: target, address } = await acceptor(t);
  target.removePeer(one);
  const loud: string[] = [];
  const quiet: string[] = [];
  const log: Log = {
    ...silentLog,
    warn: (_message, fields) => loud.push(String(fields?.why)),
    debug: (_message, fields) => quiet.push(String(fields?.why)),
  };
  const link = linkOf(t, one, { log });

  link.setPeer(two, `http://${address}`);
  await turnsUntil(() => quiet.length >= 2, "it tries again");
  assert.deepEqual(loud, ["refused with 403: the sender is not a member"], "said once");
  assert.deepEqual(new Set(quiet), new Set(loud));

  target.setPeer(one, nowhere);
  await turnsUntil(() => link.connected(two), "it gets in at last");

  target.removePeer(one);
  await turnsUntil(() => loud.length === 2, "after a success it is news again");
});

test("a handshake response from the wrong member is rejected", async (t) => {
  const rows = [
    {
      headers: handshakeHeaders({ clusterId, id: three }, one),
      reason: /another member responded/,
    },
    { headers: handshakeHeaders({ clusterId: 1n, id: two }, one), reason: /cluster ID/ },
    { headers: handshakeHeaders({ clusterId, id: two }, three), reason: /another member/ },
    { headers: {}, reason: /protocol version/ },
  ];

  for (const { headers, reason } of rows) {
    const server = new WebSocketServer({ port: 0, host: "127.0.0.1" });
    server.on("headers", (lines) => {
      for (const [name, value] of Object.entries(headers)) lines.push(`${name}: ${value}`);
    });
    await new Promise((resolve) => server.on("listening", resolve));

    const reasons: string[] = [];
    const log: Log = {
      ...silentLog,
      warn: (_text, fields) => reasons.push(String(fields?.why)),
    };
    const link = linkOf(t, one, { log });

    link.setPeer(two, `http://127.0.0.1:${(server.address() as AddressInfo).port}`);
    await turnsUntil(() => reasons.length > 0, "it is noticed");
    assert.match(reasons[0] ?? "", reason);
    assert.equal(link.connected(two), false);

    link.close();
    server.close();
    for (const client of server.clients) client.terminate();
  }
});

test("the redial delay grows up to its limit", async (t) => {
  const server = createServer((_request, response) => response.writeHead(503).end());
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  t.after(() => server.close());

  t.mock.timers.enable({ apis: ["setTimeout"] });
  const pauses: number[] = [];
  const set = globalThis.setTimeout;
  t.mock.method(globalThis, "setTimeout", (run: () => void, delayMs: number) => {
    if (delayMs <= 80) pauses.push(delayMs);
    return set(run, delayMs);
  });

  const link = linkOf(t, one, { limits: { redialMsMin: 10, redialMsMax: 80 } });
  link.setPeer(two, `http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  const bounds = [10, 20, 40, 80, 80];
  for (const [i, boundMs] of bounds.entries()) {
    await turnsUntil(() => pauses.length === i + 1, `try ${i}`);
    const pauseMs = pauses[i] ?? 0;
    assert.ok(pauseMs >= boundMs / 2 && pauseMs <= boundMs, `${pauseMs} for ${boundMs}`);
    t.mock.timers.tick(boundMs);
  }
});

test("frames are sent unmasked, which avoids an extra pass over large payloads", async (t) => {
  const server = new WebSocketServer({ port: 0, host: "127.0.0.1" });
  t.after(() => server.close());
  server.on("headers", (lines) => {
    const headers = handshakeHeaders({ clusterId, id: two }, one);
    for (const [name, value] of Object.entries(headers)) lines.push(`${name}: ${value}`);
  });
  const chunks: Buffer[] = [];
  server.on("connection", (_socket, request) => {
    request.socket.prependListener("data", (chunk: Buffer) => chunks.push(Buffer.from(chunk)));
  });
  await new Promise((resolve) => server.on("listening", resolve));

  const link = linkOf(t, one);
  link.setPeer(two, `http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  await turnsUntil(() => link.connected(two), "connected");

  link.send(two, Buffer.from("plain to see"));
  await turnsUntil(() => Buffer.concat(chunks).includes("plain to see"), "as it is");

  link.close();
  for (const client of server.clients) client.terminate();
});

test("a new member's refused connections cause a warning only after its time to start", async (t) => {
  let nowMs = 0;
  const starting = new StartingPeers({ nowMs: () => nowMs });
  starting.follow([
    { id: two, name: "" },
    { id: three, name: "m3" },
  ]);
  assert.equal(starting.has(three), false);

  const levels: string[] = [];
  const record =
    (level: string) =>
    (message: string): void => {
      if (message === "could not connect to a peer") levels.push(level);
    };
  const log = { ...silentLog, debug: record("debug"), warn: record("warn") };
  const [port] = await freePorts(1);
  linkOf(t, one, { log, isStarting: () => starting.has(two) }).setPeer(
    two,
    `http://127.0.0.1:${port}`,
  );

  await turnsUntil(() => levels.length >= 2, "two attempts");
  assert.ok(!levels.includes("warn"));
  nowMs = startMsMax;
  await turnsUntil(() => levels.includes("warn"), "a warning");
});

test("a peer's frame in fragments of one byte keeps little memory, and arrives", async (t) => {
  const compact = t.mock.method(PartCompactor.prototype, "compact");
  const { link, address } = await acceptor(t);
  const received = new Promise<Uint8Array>((resolve) => {
    link.onFrame = (_from, frame) => resolve(frame);
  });
  const socket = await dialRaw(address);
  assert.ok(socket instanceof WebSocket);
  t.after(() => socket.terminate());

  for (let i = 0; i < 5_000; i++) socket.send(Uint8Array.of(7), { fin: false });
  const results = (): number[] => compact.mock.calls.map(({ result }) => result ?? 0);
  await turnsUntil(() => results().some((bytes) => bytes >= 5_000), "the fragments are measured");
  socket.send(Uint8Array.of(7));

  assert.deepEqual(Buffer.from(await received), Buffer.alloc(5_001, 7));
  assert.ok(results().every((bytes) => bytes < 12_000));
});

test("a new member that listens but is still starting causes no warning", async (t) => {
  const server = createServer().on("upgrade", (_request, stream) =>
    reject(stream, { status: 503, reason: startingReason }),
  );
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  t.after(() => server.close());

  const levels: string[] = [];
  const record =
    (level: string) =>
    (message: string): void => {
      if (message === "could not connect to a peer") levels.push(level);
    };
  const log = { ...silentLog, debug: record("debug"), warn: record("warn") };
  const { port } = server.address() as AddressInfo;
  linkOf(t, one, { log, isStarting: () => true }).setPeer(two, `http://127.0.0.1:${port}`);

  await turnsUntil(() => levels.length >= 2, "two attempts");
  assert.ok(!levels.includes("warn"));
});
