// The gateway between real sockets: its backpressure, its limits, and how connections end.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { createServer as createHttpServer } from "node:http";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import type { Duplex } from "node:stream";
import { buffer } from "node:stream/consumers";
import { type TestContext, test } from "node:test";
import { WebSocketServer } from "ws";
import {
  dialsMax,
  Gateway,
  type GatewayOptions,
  keepAliveMs,
} from "../../../src/cli/tcpGateway/gateway.ts";
import { parseUpstream } from "../../../src/cli/tcpGateway/upstreams.ts";
import { parseProxyOption } from "../../../src/protocol/net/proxyRules.ts";
import { TunnelStream } from "../../../src/protocol/net/tunnelStream.ts";
import { retryTransient } from "../../support/turns.ts";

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
  const { server } = new Gateway({
    upstreams: endpoints.map((endpoint) => parseUpstream(endpoint)),
    retryDelayMs: 600_000,
    proxy: undefined,
    filesMax: 1_024,
    log: (message) => log.push(message),
    ...options,
  });
  const { port, sockets } = await listen(t, server);

  const newClient = (): Socket => {
    const client = connect(port, "127.0.0.1").on("error", () => {});
    t.after(() => client.destroy());
    return client;
  };
  return { log, sockets, newClient };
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

test("an idle tunnel is pinged", async (t) => {
  t.mock.timers.enable({ apis: ["setInterval"] });
  const { client, member, webSocket } = await connectPair(t, "a tunnel");
  client.write("open");
  await once(member, "data");

  t.mock.timers.tick(keepAliveMs);
  await once(webSocket, "ping");
});

test("an endpoint that accepts connections but never responds is avoided", async (t) => {
  const hung = await listen(t, createServer());
  const healthy = await listen(
    t,
    createServer((socket) => socket.end("response")),
  );
  const { log, newClient } = await startGateway(t, [hung.address, healthy.address]);

  newClient().end("request");
  await retryTransient(() => assert.match(log.join(), /has failed/), "the warning");
  for (let i = 0; i < 3; i++) assert.equal(`${await buffer(newClient())}`, "response");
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
    retryTransient(
      () => assert.deepEqual([gateway.sockets.length, proxy.sockets.length], [dialsMax + 5, count]),
      `${count} dials`,
    );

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
