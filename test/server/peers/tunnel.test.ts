// Tunnels in one process: what a proxy sees, backpressure, failures, and anonymous callers.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { copyFileSync } from "node:fs";
import { createServer, type RequestListener } from "node:http";
import { type AddressInfo, connect, createServer as createTcpServer, type Socket } from "node:net";
import type { Duplex } from "node:stream";
import { after, type TestContext, test } from "node:test";
import { TLSSocket } from "node:tls";
import { WebSocket } from "ws";
import { MemberId } from "../../../src/base/brand.ts";
import { type Log, silentLog } from "../../../src/base/ports.ts";
import { Prng } from "../../../src/base/prng.ts";
import { ConnectionLimit } from "../../../src/net/connectionLimit.ts";
import { dial } from "../../../src/net/dial.ts";
import { sentBytesMax } from "../../../src/net/tunnelStream.ts";
import { innerUrl, tunnelProtocols, tunnelTo } from "../../../src/net/tunnelUrl.ts";
import { enrollmentPath, joinProtocol } from "../../../src/pki/protocol.ts";
import { systemTimers } from "../../../src/protocol/http2/timers.ts";
import { fetchMembers } from "../../../src/server/peers/fetchMembers.ts";
import {
  helloMsMax,
  listenForPeers,
  type PeerAcceptor,
  type PeerListenerOptions,
} from "../../../src/server/peers/peerListener.ts";
import { SocketLink } from "../../../src/server/peers/socket.ts";
import {
  acceptTunnels,
  anonymousBytesMax,
  anonymousMessagesMax,
} from "../../../src/server/peers/tunnelAcceptor.ts";
import { outgoingHint } from "../../../src/server/rejections/setupHints.ts";
import { PeerTls } from "../../../src/server/tls/peerTls.ts";
import { CertificateFolder, hasOpenssl, noOpensslReason } from "../../support/certificates.ts";
import { skipFileFor } from "../../support/needs.ts";
import { retryTransient } from "../../support/turns.ts";
import { WebSocketProxy } from "../../support/webSocketProxy.ts";

await skipFileFor(!hasOpenssl() && noOpensslReason);

const cluster = new CertificateFolder();
const web = new CertificateFolder();
after(() => {
  for (const folder of [cluster, web]) folder[Symbol.dispose]();
});
process.env.NODE_EXTRA_CA_CERTS = web.ca.cert;
// An invalid certificate must not hide the later ones.
process.env.SSL_CERT_FILE = web.write(
  "invalid.pem",
  "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n",
);

const own = cluster.issue("member");
const site = web.issue("proxy");
const tls = new PeerTls(
  {
    certFile: own.cert,
    keyFile: own.key,
    trustedCaFile: cluster.ca.cert,
    clientCertAuth: true,
    skipAddressCheck: true,
  },
  silentLog,
);

const one = MemberId(1n);
const two = MemberId(2n);
const idle: PeerAcceptor = { accept: (_, stream) => stream.destroy(), members: () => "[]" };

/** @returns HOST:PORT. */
async function listen(
  t: TestContext,
  acceptor: PeerAcceptor,
  options: Partial<PeerListenerOptions> = {},
): Promise<string> {
  const tunnels = { acceptTunnel: (stream: Duplex) => stream.destroy() };
  const host = "127.0.0.1";
  const listener = await listenForPeers(acceptor, { host, port: 0, tls, tunnels, ...options });
  t.after(() => void listener.close());
  return `${host}:${listener.port}`;
}

function linkOf(t: TestContext, id: MemberId, log: Log = silentLog): SocketLink {
  const link = new SocketLink({ self: { clusterId: 1n, id }, random: new Prng(1), log, tls });
  t.after(() => link.close());
  return link;
}

/** Member 1 dials member 2 at the URL. */
async function connectLinks(from: SocketLink, to: SocketLink, url: string): Promise<void> {
  to.setPeer(one);
  from.setPeer(two, `tunnel+${url}`);
  await retryTransient(
    () => assert.ok(from.bulkConnection(two) > 0 && to.bulkConnection(one) > 0),
    "both lanes open",
  );
}

const nextFrame = (link: SocketLink): Promise<Buffer> =>
  new Promise((resolve) => {
    link.onFrame = (_, frame) => resolve(Buffer.from(frame));
  });

const dialTunnel = (address: string, options = tls.callOptions()): Promise<Socket> =>
  dial(new URL(innerUrl(address)), { tunnel: tunnelTo("peer", address), tls: options });

async function serve(t: TestContext, onRequest: RequestListener): Promise<string> {
  const server = createServer(onRequest).listen(0, "127.0.0.1");
  await once(server, "listening");
  t.after(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

async function openAnonymous(
  address: string,
  protocol: string = tunnelProtocols.peer,
  headers: Record<string, string> = {},
): Promise<WebSocket> {
  const socket = new WebSocket(`ws://${address}/`, protocol, { headers });
  await once(socket, "open");
  return socket.on("error", () => {});
}

test("large frames pass in both directions, in small messages that the proxy cannot read", async (t) => {
  const first = linkOf(t, one);
  const second = linkOf(t, two);
  using proxy = await WebSocketProxy.start({ upstream: await listen(t, second), tls: site });
  await connectLinks(first, second, proxy.url);

  const frame = Buffer.alloc(3 << 20, "a secret value ");
  const received = Promise.all([nextFrame(first), nextFrame(second)]);
  assert.ok(first.send(two, Buffer.from(frame), true));
  assert.ok(second.send(one, Buffer.from(frame), true));

  for (const copy of await received) assert.ok(copy.equals(frame));
  assert.equal(Math.max(...proxy.seen.map(({ length }) => length)), sentBytesMax);
  assert.doesNotMatch(Buffer.concat(proxy.seen).toString("latin1"), /secret|x-quorlet/);
});

test("each frame from the caller has its own mask", async (t) => {
  const [host, port] = (await listen(t, idle)).split(":");
  const chunks: Buffer[] = [];
  const tap = createTcpServer((socket) => {
    const back = connect({ host, port: Number(port) }).on("error", () => {});
    socket.on("data", (chunk: Buffer) => chunks.push(chunk)).on("error", () => {});
    socket.pipe(back).pipe(socket);
  }).listen(0, "127.0.0.1");
  t.after(() => tap.close());
  await once(tap, "listening");

  await fetchMembers(`tunnel+http://127.0.0.1:${(tap.address() as AddressInfo).port}`, tls);

  const bytes = Buffer.concat(chunks);
  const masks: number[] = [];
  for (let at = bytes.indexOf("\r\n\r\n") + 4; at < bytes.length;) {
    const short = bytes.readUInt8(at + 1) - 0x80;
    const length = short === 126 ? bytes.readUInt16BE(at + 2) : short;
    const head = short === 126 ? 4 : 2;
    masks.push(bytes.readUInt32BE(at + head));
    at += head + 4 + length;
  }

  assert.ok(masks.length >= 2);
  assert.equal(new Set([0, ...masks]).size, masks.length + 1);
});

test("a writer waits while the other end does not read, and nothing is lost", async (t) => {
  const acceptor = { ...idle };
  const accepted = new Promise<Duplex>((resolve) => {
    acceptor.accept = (_, stream) => resolve(stream);
  });
  const writer = await dialTunnel(`tunnel+http://${await listen(t, acceptor)}`);
  writer.write("GET / HTTP/1.1\r\nHost: a\r\nConnection: upgrade\r\nUpgrade: raw\r\n\r\n");
  const reader = await accepted;

  // The kernel's buffers hold a few megabytes.
  const chunk = randomBytes(1 << 20);
  const countMax = 64;
  let count = 0;
  const writing = (async () => {
    for (; count < countMax; count++) {
      if (!writer.write(chunk)) await once(writer, "drain");
    }
    writer.end();
  })();

  let stalledTurns = 0;
  for (let last = 0; stalledTurns < 500; last = count) {
    await new Promise(setImmediate);
    stalledTurns = count === last ? stalledTurns + 1 : 0;
  }
  assert.ok(count < countMax / 2, `${count} MiB were accepted`);

  let bytes = 0;
  for await (const part of reader) bytes += part.length;
  await writing;
  assert.equal(bytes, countMax * chunk.length);
  writer.destroy();
});

test("the proxy's certificate is verified, and so is the member's", async (t) => {
  const upstream = await listen(t, idle);

  using unknown = await WebSocketProxy.start({ upstream, tls: own });
  await assert.rejects(fetchMembers(`tunnel+${unknown.url}`, tls), ({ message }: Error) => {
    assert.match(message, /^the tunnel to https:.* unable to verify.*NODE_EXTRA_CA_CERTS$/);
    // The hint for a peer with another CA would advise emptying a data directory.
    assert.deepEqual(outgoingHint(unknown.url, message, true), {});
    return true;
  });

  using trusted = await WebSocketProxy.start({ upstream, tls: site });
  const otherTls = new PeerTls({ trustedCaFile: web.ca.cert }, silentLog);
  await assert.rejects(fetchMembers(`tunnel+${trusted.url}`, otherTls), /^Error: (self|unable)/);

  const anonymous = new PeerTls({ trustedCaFile: cluster.ca.cert }, silentLog);
  await assert.rejects(fetchMembers(`tunnel+${trusted.url}`, anonymous), /provide a certificate/);
});

test("a client names an untrusted proxy, unless the server may be a member", async (t) => {
  const upstream = await listen(t, idle);
  using proxy = await WebSocketProxy.start({ upstream, tls: own });
  const open = (origin: string, ALPNProtocols: string[]): Promise<Socket> =>
    dial(new URL(origin), { tunnel: tunnelTo("client", origin), tls: { ALPNProtocols } });

  await assert.rejects(open(new URL(proxy.url).origin, ["h2"]), /protocol.*NODE_EXTRA_CA_CERTS$/s);
  await assert.rejects(open(`https://${upstream}`, []), /^(?!.*tunnel).*certificate/s);
});

test("a port without the option accepts no tunnel, and one with it still accepts TLS", async (t) => {
  using proxy = await WebSocketProxy.start({
    upstream: await listen(t, idle, { tunnels: undefined }),
  });
  await assert.rejects(fetchMembers(`tunnel+${proxy.url}`, tls), /status 502.*with --tunnel/);

  const address = await listen(t, idle);
  assert.equal(await fetchMembers(`https://${address}`, tls), "[]");
  assert.equal((await fetch(`http://${address}/quorlet/members`)).status, 426);

  const page = new WebSocket(`ws://${address}`, tunnelProtocols.peer, { origin: "http://a.test" });
  assert.match(`${await once(page, "error")}`, /426/);
});

test("an error names what the proxy responded with", async (t) => {
  const rows = [
    [
      302,
      { location: "https://login.test/in?s=1" },
      /302, a redirect to https:\/\/login.test\/in: /,
    ],
    [301, { location: "https://a.test/q" }, /301, a redirect to https:\/\/a.test\/q: /],
    [200, { "content-type": "text/html" }, /200, a login page/],
    [401, {}, /401, a login page/],
    [404, {}, /404 instead of a WebSocket/],
    [426, {}, /426: the proxy must use HTTP\/1.1/],
    [429, {}, /429: the proxy limits the rate/],
    [502, {}, /502: the proxy cannot reach the member/],
  ] as const;

  for (const [status, headers, message] of rows) {
    const url = await serve(t, (_, response) => response.writeHead(status, headers).end());
    await assert.rejects(dialTunnel(`tunnel+${url}/q`), message);
  }
});

test("a refusal by the proxy's host does not count as the member's", async () => {
  await assert.rejects(dialTunnel("tunnel+http://127.0.0.1:1"), (error: NodeJS.ErrnoException) => {
    assert.match(error.message, /^the tunnel to .*ECONNREFUSED/);
    return error.code === "PROXY_FAILED";
  });
});

test("a member logs that a proxy closed a connection for the size of a message", async (t) => {
  const log = { ...silentLog };
  const warned = new Promise<unknown>((resolve) => {
    log.warn = (_, fields) => resolve(fields?.why);
  });
  const first = linkOf(t, one, log);
  const second = linkOf(t, two);
  using proxy = await WebSocketProxy.start({
    upstream: await listen(t, second),
    maxPayload: 8_192,
  });
  await connectLinks(first, second, proxy.url);

  first.send(two, new Uint8Array(1 << 20), true);

  assert.match(`${await warned}`, /for the size of a message \(status 1009\).*32 KiB/);
});

test("an anonymous tunnel is closed after its time, its bytes or its messages", async (t) => {
  const timers: (() => void)[] = [];
  const after = (ms: number, run: () => void): (() => void) => {
    assert.equal(ms, helloMsMax);
    timers.push(run);
    return () => {};
  };
  const address = await listen(t, idle, { timers: { ...systemTimers, after } });
  const abuses: readonly ((socket: WebSocket) => void)[] = [
    () => timers.at(-1)?.(),
    (socket) => socket.send(Buffer.alloc(anonymousBytesMax), { fin: false }),
    (socket) => {
      for (let i = 0; i <= anonymousMessagesMax; i++) socket.ping();
    },
    (socket) => socket.send("text"),
  ];

  for (const abuse of abuses) {
    const socket = await openAnonymous(address);
    abuse(socket);
    await new Promise((resolve) => socket.on("close", resolve));
  }
});

test("anonymous tunnels that send at once are served in separate turns", async (t) => {
  let turn = 0;
  const turns: number[] = [];
  const tunnels = { acceptTunnel: (stream: Duplex) => stream.on("data", () => turns.push(turn)) };
  const address = await listen(t, idle, { tunnels });
  const open = () => openAnonymous(address, tunnelProtocols.client);
  const sockets = await Promise.all(Array.from({ length: 10 }, open));

  for (const socket of sockets) socket.send(Buffer.of(1));
  for (; turns.length < sockets.length; turn++) await new Promise(setImmediate);

  assert.equal(new Set(turns).size, sockets.length);
  for (const socket of sockets) socket.terminate();
});

test("anonymous callers at one address displace neither a link nor a new connection", async (t) => {
  const first = linkOf(t, one);
  const second = linkOf(t, two);
  let onRequest = (): void => {};
  const acceptor = {
    accept: second.accept.bind(second),
    members: () => "[]",
    enroll: () => onRequest(),
  };
  const address = await listen(t, acceptor, { limit: new ConnectionLimit(8) });
  await connectLinks(first, second, `http://${address}`);
  const lane = first.bulkConnection(two);

  const flood: Socket[] = [];
  t.after(() => flood.map((socket) => socket.destroy()));
  for (let i = 0; i < 20; i++) {
    const options = { rejectUnauthorized: false, ALPNProtocols: [joinProtocol] };
    const socket = await dialTunnel(`tunnel+http://${address}`, options);
    flood.push(socket.resume());
    socket.write(`POST ${enrollmentPath}join HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\n`);
    await new Promise<void>((resolve) => {
      onRequest = resolve;
    });
  }

  const newest = await openAnonymous(address);
  const later = await openAnonymous(address);
  newest.ping();
  await once(newest, "pong");
  await retryTransient(
    () => assert.equal(flood.filter(({ destroyed }) => !destroyed).length, 4),
    "the oldest callers are closed",
  );

  assert.equal(await fetchMembers(`tunnel+http://${address}`, tls), "[]");

  const received = nextFrame(second);
  first.send(two, Uint8Array.of(7), true);
  assert.deepEqual([...(await received)], [7]);
  assert.equal(first.bulkConnection(two), lane);
  for (const socket of [newest, later]) socket.terminate();
});

/** Resolves when the member has read all that was sent, and fails if it closes the tunnel. */
function roundTrip(socket: WebSocket): Promise<unknown> {
  assert.equal(socket.readyState, WebSocket.OPEN);
  return new Promise((resolve, reject) => {
    socket.once("pong", resolve).once("close", () => reject(new Error("the tunnel was closed")));
    socket.ping();
  });
}

const crowds = [
  { title: "silent callers displace no caller at another address", other: () => "192.0.2.2" },
  {
    title: "stalled handshakes displace no silent caller at another address",
    other: () => "192.0.2.2",
    sender: "crowd",
  },
  {
    title: "silent callers displace no handshake from their own address",
    other: () => "192.0.2.1",
    sender: "client",
  },
  {
    title: "silent callers at many addresses displace no handshake",
    other: (i: number) => `198.51.100.${i}`,
    sender: "client",
  },
  {
    title: "behind two proxies, silent callers displace no caller at another address",
    other: () => "192.0.2.2",
    suffix: ", 203.0.113.1",
  },
  {
    title: "behind two proxies, stalled handshakes gain nothing from invented addresses",
    other: (i: number) => `198.51.100.${i}, 192.0.2.2`,
    sender: "crowd",
    suffix: ", 203.0.113.1",
  },
];

for (const { title, other, sender, suffix = "" } of crowds) {
  test(title, async (t) => {
    const timers = { ...systemTimers, after: () => () => {} };
    let closedCount = 0;
    const limit = new ConnectionLimit(8, () => closedCount++);
    const address = await listen(t, idle, { limit, timers });
    const open = async (forwardedFor: string, sends: boolean): Promise<WebSocket> => {
      const headers = { "x-forwarded-for": forwardedFor + suffix };
      const socket = await openAnonymous(address, tunnelProtocols.peer, headers);
      t.after(() => socket.terminate());
      if (sends) socket.send(Buffer.of(0x16));
      await roundTrip(socket);
      return socket;
    };

    const client = await open("192.0.2.1", sender === "client");
    for (let i = 0; i < 17; i++) await open(`192.0.2.1, ${other(i)}`, sender === "crowd");

    await roundTrip(client);
    assert.equal(closedCount, 10);
  });
}

test("invented addresses gain nothing against a caller with the same real address", async (t) => {
  const timers = { ...systemTimers, after: () => () => {} };
  const address = await listen(t, idle, { limit: new ConnectionLimit(8), timers });
  const open = async (forwardedFor: string): Promise<WebSocket> => {
    const headers = { "x-forwarded-for": forwardedFor };
    const socket = await openAnonymous(address, tunnelProtocols.peer, headers);
    t.after(() => socket.terminate());
    await roundTrip(socket);
    return socket;
  };
  for (let i = 0; i < 6; i++) await open(`198.51.100.${i}, 192.0.2.1`);
  const clients = [await open("192.0.2.1"), await open("192.0.2.1")];

  for (let i = 6; i < 12; i++) await open(`198.51.100.${i}, 192.0.2.1`);

  for (const client of clients) await roundTrip(client);
});

test("a health check gets an empty 200, and a handshake without Upgrade gets 426", async (t) => {
  const address = await listen(t, { accept: idle.accept });
  for (const [method, path] of [
    ["GET", "/"],
    ["HEAD", "/health"],
    ["OPTIONS", "/quorlet"],
  ] as const) {
    const response = await fetch(`http://${address}${path}`, { method });
    assert.equal(response.status, 200);
    assert.equal(await response.text(), "");
    assert.deepEqual(
      [...response.headers.keys()],
      ["cache-control", "connection", "content-length"],
    );
  }

  for (const request of [{ headers: { "sec-websocket-key": "a" } }, { method: "POST" }]) {
    const { status, headers } = await fetch(`http://${address}/`, request);
    assert.equal(status, 426);
    assert.equal(headers.get("upgrade"), "websocket");
  }
});

test("bytes that arrive after authentication do not overtake those that wait for a turn", async (t) => {
  const received: number[] = [];
  const port = (stream: Duplex) => stream.on("data", (bytes) => received.push(...bytes));
  const server = createTcpServer().listen(0, "127.0.0.1");
  t.after(() => server.close());
  let isAuthenticated = false;
  acceptTunnels(server, { toPeerPort: port, isAuthenticated: () => isAuthenticated });
  await once(server, "listening");
  const accepted = once(server, "connection");
  const caller = await openAnonymous(`127.0.0.1:${(server.address() as AddressInfo).port}`);
  t.after(() => caller.terminate());
  const [outer] = await accepted;

  // The frames are injected, so that both arrive in one turn.
  const receive = (byte: number) => outer.emit("data", Buffer.of(0x82, 0x81, 0, 0, 0, 0, byte));
  receive(1);
  isAuthenticated = true;
  receive(2);

  await retryTransient(() => assert.equal(received.length, 2), "both bytes arrive");
  assert.deepEqual(received, [1, 2]);
});

test("simultaneous handshakes each end their own deadline, without private fields of TLS", async (t) => {
  const missing = { configurable: true, get: () => null, set: () => {} };
  Object.defineProperty(TLSSocket.prototype, "_parent", missing);
  t.after(() =>
    Object.defineProperty(TLSSocket.prototype, "_parent", { value: null, writable: true }),
  );
  const deadlines = new Set<() => void>();
  const after = (_: number, run: () => void): (() => void) => {
    deadlines.add(run);
    return () => deadlines.delete(run);
  };
  const echo: PeerAcceptor = { accept: (_, stream) => stream.pipe(stream).write("accepted") };
  const address = await listen(t, echo, { timers: { ...systemTimers, after } });

  // The second round of tunnels reuses the servers of the first.
  for (const scheme of ["tunnel+http", "tunnel+http", "https"]) {
    const open = (): Promise<Socket> => dialTunnel(`${scheme}://${address}`);
    const [first, member, last] = await Promise.all([open(), open(), open()]);
    t.after(() => member.destroy());
    member.write("GET / HTTP/1.1\r\nHost: a\r\nConnection: upgrade\r\nUpgrade: raw\r\n\r\n");
    await once(member, "data");
    assert.equal(deadlines.size, 2);

    for (const expire of deadlines) expire();
    await Promise.all(
      [first, last].map((one) => new Promise((done) => one.resume().on("close", done))),
    );
    member.write("open");
    assert.equal(`${await once(member, "data")}`, "open");
  }
});

test("a new tunnel receives the member's renewed certificate", async (t) => {
  const files = cluster.issue("expiring");
  const renewed = cluster.issue("renewed");
  const ownTls = new PeerTls({ certFile: files.cert, keyFile: files.key }, silentLog);
  const url = `tunnel+http://${await listen(t, idle, { tls: ownTls })}`;
  // This leaves an idle server with the old certificate.
  await fetchMembers(url, tls);

  copyFileSync(renewed.cert, files.cert);
  copyFileSync(renewed.key, files.key);

  const socket = await dialTunnel(url);
  t.after(() => socket.destroy());
  assert.ok(socket instanceof TLSSocket);
  assert.equal(socket.getPeerCertificate().subject.CN, "renewed");
});
