// The gateway between real sockets: its backpressure, its limits, and how connections end.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { ADDRCONFIG } from "node:dns";
import { lookup } from "node:dns/promises";
import { once } from "node:events";
import { createServer as createHttpServer } from "node:http";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import type { Duplex } from "node:stream";
import { buffer } from "node:stream/consumers";
import { type TestContext, test } from "node:test";
import { WebSocket, WebSocketServer } from "ws";
import { dialsMax, Gateway, type GatewayOptions } from "../../src/gateway/gateway.ts";
import { parseUpstream } from "../../src/gateway/upstreams.ts";
import { parseProxyOption } from "../../src/net/proxyRules.ts";
import { keepAliveMs, TunnelStream } from "../../src/net/tunnelStream.ts";
import { retryTransient } from "../support/turns.ts";

async function listen(t: TestContext, server: Server) {
  const sockets: Socket[] = [];
  server.on("connection", (socket) => sockets.push(socket.on("error", () => {})));
  t.after(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });

  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address() as AddressInfo;
  return { port, sockets, address: `127.0.0.1:${port}` };
}

async function startGateway(
  t: TestContext,
  endpoints: readonly string[],
  options: Partial<GatewayOptions> = {},
) {
  const log: string[] = [];
  const gateway = new Gateway({
    upstreams: endpoints.map((endpoint) => parseUpstream(endpoint)),
    retryDelayMs: 600_000,
    proxy: undefined,
    filesMax: 1_024,
    log: (message) => log.push(message),
    ...options,
  });
  const { port, sockets } = await listen(t, gateway.createServer());

  const newClient = (): Socket => {
    const client = connect(port, "127.0.0.1").on("error", () => {});
    t.after(() => client.destroy());
    return client;
  };
  return { gateway, log, sockets, newClient };
}

async function untilClosed(stream: Duplex): Promise<void> {
  if (!stream.closed) await new Promise((resolve) => stream.resume().on("close", resolve));
}

/** Connects one client to a server that stands for a member. */
async function connectPair(t: TestContext, route: "TCP" | "a tunnel") {
  const server = route === "TCP" ? createServer({ allowHalfOpen: true }) : createHttpServer();
  const { address } = await listen(t, server);
  const gateway = await startGateway(t, [route === "TCP" ? address : `tunnel+http://${address}`]);
  const client = gateway.newClient();
  if (route === "TCP") {
    const [member] = await once(server, "connection");
    return { gateway, client, member: member as Duplex };
  }

  const [webSocket, request] = await once(
    new WebSocketServer({ server: server as never }),
    "connection",
  );
  const member: Duplex = new TunnelStream(webSocket, request.socket, "the gateway");
  return { gateway, client, member, webSocket };
}

for (const route of ["TCP", "a tunnel"] as const) {
  test(`over ${route}, a slow reader stops the member, and later receives every byte`, async (t) => {
    const { gateway, client, member } = await connectPair(t, route);
    const sent = randomBytes(24 << 20);
    member.end(sent, () => member.destroy());

    const [accepted = assert.fail()] = gateway.sockets;
    await retryTransient(
      () => assert.ok(accepted.writableLength > 0),
      "the kernel's buffers are full",
    );
    let queuedBytesMax = 0;
    const received: Buffer[] = [];
    for await (const chunk of client) {
      queuedBytesMax = Math.max(queuedBytesMax, accepted.writableLength);
      received.push(chunk);
      await new Promise(setImmediate);
    }

    assert.ok(Buffer.concat(received).equals(sent));
    assert.ok(queuedBytesMax <= 256 << 10, `${queuedBytesMax} bytes were queued`);
  });

  test(`over ${route}, the member receives a client's last bytes and their end`, async (t) => {
    const { client, member } = await connectPair(t, route);
    const sent = randomBytes(1 << 20);
    client.end(sent);
    assert.ok((await buffer(member)).equals(sent));
    await untilClosed(client);
  });

  test(`over ${route}, the failure of either side closes the other`, async (t) => {
    const first = await connectPair(t, route);
    first.member.destroy();
    await untilClosed(first.client);

    const { client, member } = await connectPair(t, route);
    client.resetAndDestroy();
    await untilClosed(member.on("end", () => member.end()));
  });
}

test("a connection that the gateway closes is reset, so a partial response is an error", async (t) => {
  const { gateway, client, member } = await connectPair(t, "TCP");
  const [upstream = assert.fail()] = gateway.gateway.upstreams;
  member.write("part");
  await once(client, "data");

  gateway.gateway.closeConnections(upstream);

  await assert.rejects(once(client, "end"), { code: "ECONNRESET" });
});

/** Opens a tunnel. `tick` runs the timers of both its ends, as if their interval had passed. */
async function openQuietTunnel(t: TestContext) {
  const { mock } = t.mock.method(globalThis, "setInterval");
  const { webSocket = assert.fail(), ...pair } = await connectPair(t, "a tunnel");
  pair.client.write("open");
  await once(pair.member, "data");

  const tick = (count: number): void => {
    const timers = mock.calls.filter((call) => call.arguments[1] === keepAliveMs);
    for (let i = 0; i < count; i++) {
      for (const timer of timers) timer.arguments[0]();
    }
  };
  return { ...pair, webSocket, tick };
}

test("an idle tunnel is pinged", async (t) => {
  const { webSocket, tick } = await openQuietTunnel(t);

  tick(1);

  await once(webSocket, "ping");
});

test("a tunnel whose pings get no response is closed", async (t) => {
  const { gateway, client, webSocket, tick } = await openQuietTunnel(t);

  webSocket.pause();
  tick(3);

  await untilClosed(client);
  assert.match(gateway.log.join(), /no response to pings within 30 s/);
});

test("a slow download keeps a tunnel open although no pong arrives", async (t) => {
  const { gateway, client, member, webSocket, tick } = await openQuietTunnel(t);

  webSocket.pause();
  for (let i = 0; i < 10; i++) {
    tick(1);
    member.write("part");
    await once(client, "data");
  }

  assert.deepEqual(gateway.log, []);
});

test("a client that has paused keeps its tunnel", async (t) => {
  const { gateway, client, member, tick } = await openQuietTunnel(t);
  const sent = Buffer.alloc(24 << 20);
  const pause = t.mock.method(WebSocket.prototype, "pause");
  member.end(sent, () => member.destroy());
  const isPaused = (): boolean =>
    pause.mock.calls.some((call) => (call.this as WebSocket).isPaused);
  await retryTransient(() => assert.ok(isPaused()), "the gateway stops reading");

  tick(20);

  assert.equal((await buffer(client)).length, sent.length);
  assert.deepEqual(gateway.log, []);
});

test("an upload carries its own pings, and a member that has paused sends pongs", async (t) => {
  const { client, member, webSocket, tick } = await openQuietTunnel(t);
  const pong = t.mock.method(webSocket, "pong");

  client.write(Buffer.alloc(128 << 10));
  await once(webSocket, "ping");

  member.pause();
  client.write(Buffer.alloc(1 << 20));
  await retryTransient(() => assert.ok(webSocket.isPaused), "the member stops reading");
  pong.mock.resetCalls();
  tick(1);

  assert.equal(pong.mock.callCount(), 1);
});

test("it listens on every address of a name", async (t) => {
  const member = createServer((socket) => socket.end("response"));
  const { gateway } = await startGateway(t, [(await listen(t, member)).address]);
  const addresses = await lookup("localhost", { all: true, hints: ADDRCONFIG });

  const listeners = await gateway.listen({ host: "localhost", port: 0 });
  t.after(() => listeners.close());

  for (const { address } of addresses) {
    assert.equal(`${await buffer(connect(listeners.port, address))}`, "response", address);
  }
});

for (const route of ["TCP", "a tunnel"] as const) {
  test(`over ${route}, clients that leave early are not failures of the member`, async (t) => {
    // No time passes, however long the member takes to react.
    t.mock.method(performance, "now", () => 0);
    t.mock.timers.enable({ apis: ["setTimeout"] });
    for (const leave of ["end", "resetAndDestroy"] as const) {
      const { gateway, client, member } = await connectPair(t, route);
      client.write("request");
      await once(member, "data");

      client[leave]();
      await untilClosed(member.on("end", () => member.end()));
      await Promise.all(gateway.sockets.map(untilClosed));

      assert.deepEqual(gateway.log, [], leave);
    }
  });
}

test("an endpoint that closes a connection without a response has failed", async (t) => {
  const { gateway, client, member } = await connectPair(t, "TCP");
  client.write("request");
  await once(member, "data");

  member.end();
  await untilClosed(client);

  assert.match(gateway.log.join(), /has failed: it closed a client's connection/);
});

test("an endpoint that accepts connections but never responds is avoided", async (t) => {
  const hung = await listen(t, createServer({ allowHalfOpen: true }));
  const healthy = await listen(
    t,
    createServer((socket) => socket.end("response")),
  );
  const { log, newClient } = await startGateway(t, [hung.address, healthy.address]);

  newClient().end("request");
  await retryTransient(() => assert.match(log.join(), /has failed/), "the warning");
  for (let i = 0; i < 3; i++) assert.equal(`${await buffer(newClient())}`, "response");
});

test("an endpoint that never responds is also found by a client that resets its connection", async (t) => {
  const { gateway, client, member } = await connectPair(t, "TCP");
  client.write("request");
  await once(member, "data");

  client.resetAndDestroy();

  await retryTransient(() => assert.match(gateway.log.join(), /has failed/), "the warning");
});

test("clients beyond the limit are rejected with one warning, and the others continue", async (t) => {
  const member = await listen(
    t,
    createServer((socket) => socket.pipe(socket)),
  );
  const { log, newClient } = await startGateway(t, [member.address], { filesMax: 100 });
  const echo = async (client: Socket): Promise<void> => {
    client.write("a");
    await once(client, "data");
  };

  const admitted = [newClient(), newClient()];
  await Promise.all(admitted.map(echo));
  await Promise.all([newClient(), newClient()].map(untilClosed));
  assert.deepEqual(log, ["rejecting clients at the limit of 2 connections; raise ulimit -n"]);
  await Promise.all(admitted.map(echo));
});

test("a burst of clients opens a limited number of tunnels at a time", async (t) => {
  const proxy = await listen(t, createServer());
  const gateway = await startGateway(t, [`tunnel+http://${proxy.address}`]);
  for (let i = 0; i < dialsMax + 5; i++) gateway.newClient();
  const untilDials = (count: number): Promise<void> =>
    retryTransient(() => {
      assert.deepEqual(
        { clients: gateway.sockets.length, dials: proxy.sockets.length },
        { clients: dialsMax + 5, dials: count },
      );
    }, `${count} dials`);

  await untilDials(dialsMax);
  proxy.sockets[0]?.destroy();
  await untilDials(dialsMax + 1);
});

test("a proxy carries the connections, and receives a wrong password only once", async (t) => {
  let rejections = 0;
  const server = createHttpServer().on("connect", ({ headers, url }, socket) => {
    const isValid = headers["proxy-authorization"] === `Basic ${btoa("ann:right")}`;
    if (!isValid) rejections++;
    socket.write(`HTTP/1.1 ${isValid ? 200 : 407} Status\r\n\r\n`);
    socket.once("data", () => socket.end(url));
  });
  const { address } = await listen(t, server);
  const startWith = (password: string) =>
    startGateway(t, ["https://member.invalid:2379"], {
      proxy: parseProxyOption(`http://ann:${password}@${address}`, "--http-proxy", {}),
    });

  const { newClient, log } = await startWith("mistyped");
  await Promise.all(Array.from({ length: 20 }, () => untilClosed(newClient())));
  assert.equal(rejections, 1);
  assert.match(log.join(), /rejected the user and password/);
  assert.doesNotMatch(log.join(), /mistyped/);

  const client = (await startWith("right")).newClient().end("request");
  assert.equal(`${await buffer(client)}`, "member.invalid:2379");
});
