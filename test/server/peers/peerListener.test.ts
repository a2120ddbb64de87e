// The peer port's limits on connections that have not identified themselves.
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, Socket } from "node:net";
import { type TestContext, test } from "node:test";
import { connect as connectTls } from "node:tls";
import { silentLog } from "../../../src/base/ports.ts";
import { ConnectionLimit } from "../../../src/net/connectionLimit.ts";
import {
  helloMsMax,
  listenForPeers,
  type PeerAcceptor,
} from "../../../src/server/peers/peerListener.ts";
import { PeerTls } from "../../../src/server/tls/peerTls.ts";
import { makeCertificate } from "../../../src/server/tls/selfSigned.ts";
import { ManualTimers } from "../../protocol/http2/manualTimers.ts";
import { turnsUntil } from "../../support/turns.ts";

const host = "127.0.0.1";
const upgrade =
  "GET /quorlet/peer HTTP/1.1\r\nhost: a\r\nconnection: upgrade\r\nupgrade: a\r\n\r\n";
const echo: PeerAcceptor = {
  accept(_request, stream) {
    stream.write("accepted");
    stream.pipe(stream);
  },
};

async function openPort(t: TestContext, isTls: boolean) {
  const timers = new ManualTimers();
  const tls = isTls && {
    tls: new PeerTls({ auto: true, own: makeCertificate([host], Date.now()) }, silentLog),
  };
  const limit = new ConnectionLimit(4);
  const { port, close } = await listenForPeers(echo, { host, port: 0, timers, limit, ...tls });
  const sockets: Socket[] = [];
  t.after(() => {
    for (const socket of sockets) socket.destroy();
    return close();
  });

  const send = async (text: string): Promise<Socket> => {
    const isSecure = isTls && text !== "";
    const socket = isSecure
      ? connectTls({ host, port, rejectUnauthorized: false })
      : connect(port, host);
    sockets.push(socket.on("error", () => {}).resume());
    await once(socket, isSecure ? "secureConnect" : "connect");
    socket.write(text);
    return socket;
  };
  const dial = async (): Promise<Socket> => {
    const socket = await send(upgrade);
    await once(socket, "data");
    return socket;
  };

  return { timers, send, dial };
}

async function assertOpen(peer: Socket): Promise<void> {
  peer.write("ping");
  assert.equal(`${(await once(peer, "data"))[0]}`, "ping");
}

for (const isTls of [false, true]) {
  const kind = isTls ? "with TLS" : "without TLS";

  test(`${kind}, incomplete headers time out after 5 s, and peers stay`, async (t) => {
    const { timers, send, dial } = await openPort(t, isTls);
    const idle = [await send(""), await send("GET /quorlet/peer HTTP/1.1\r\n")];
    const peer = await dial();

    timers.advance(helloMsMax - 1);
    await assertOpen(peer);
    assert.ok(idle.every(({ closed }) => !closed));

    timers.advance(1);
    await turnsUntil(() => idle.every(({ closed }) => closed), "the idle connections are closed");
    await assertOpen(peer);
  });

  test(`${kind}, idle connections neither lock out nor displace peers`, async (t) => {
    const { send, dial } = await openPort(t, isTls);
    const early = await dial();

    const idle: Socket[] = [];
    for (let i = 0; i < 20; i++) idle.push(await send(""));

    await assertOpen(await dial());
    await assertOpen(early);
    await turnsUntil(() => idle.filter(({ closed }) => !closed).length === 2, "two stay open");
  });
}

test("at the connection limit, the oldest idle connection of the busiest address is closed", () => {
  const limit = new ConnectionLimit(4);
  const add = (value: string): Socket => {
    const socket = Object.defineProperty(new Socket(), "remoteAddress", { value });
    limit.add(socket);
    return socket;
  };

  const distant = add("a");
  const busy = add("b");
  limit.mark(busy, "busy");
  const idle = Array.from({ length: 4 }, () => add("b"));

  for (const socket of idle.slice(0, 2)) assert.equal(socket.destroyed, true, "older and idle");
  for (const socket of idle.slice(2)) assert.equal(socket.destroyed, false, "newer and idle");
  assert.equal(distant.destroyed, false);
  assert.equal(busy.destroyed, false);

  for (const socket of [distant, busy, ...idle]) limit.mark(socket, "trusted");
  assert.ok(add("c").destroyed, "all others are trusted");
});

test("a tunnel keeps its caller during its handshake, so other callers displace only their own", () => {
  const limit = new ConnectionLimit(4);
  const addAdvancingTunnel = (caller: string): Socket => {
    const socket = Object.defineProperty(new Socket(), "remoteAddress", { value: "proxy" });
    limit.add(socket);
    limit.mark(socket, "silent", [caller]);
    limit.mark(socket, "advancing");
    return socket;
  };
  const client = addAdvancingTunnel("192.0.2.1");

  const others = Array.from({ length: 4 }, () => addAdvancingTunnel("192.0.2.2"));

  assert.equal(client.destroyed, false);
  assert.equal(others[0]?.destroyed, true);
});
