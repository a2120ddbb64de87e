// The wildcard addresses accept IPv4 and IPv6, as in etcd.
import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type ListenOptions, type Server } from "node:net";
import { networkInterfaces } from "node:os";
import { type TestContext, test } from "node:test";
import { freePorts } from "../../bench/harness/ports.ts";
import { remoteHostOf } from "../../src/base/addressOf.ts";
import { listenOn } from "../../src/net/listen.ts";
import { bindClientListeners } from "../../src/server/host/listeners/clientListeners.ts";
import { Listener } from "../../src/server/listener/listener.ts";

const addresses = Object.values(networkInterfaces()).flat();
const needsIpv6 = { skip: !addresses.some((one) => one?.address === "::1") && "needs IPv6" };
const wildcards = ["0.0.0.0", "::"];

/** Responds with the caller's address. */
function echoServer(t: TestContext): Server {
  const server = createServer((socket) => socket.end(`${remoteHostOf(socket)}`));
  t.after(() => server.close());
  return server;
}

const boundTo = (server: Server): AddressInfo => server.address() as AddressInfo;

async function seenAs(server: Server, host: string): Promise<string> {
  return `${await once(connect(boundTo(server).port, host), "data")}`;
}

test(
  "a wildcard accepts both families, and IPv4 callers keep their address",
  needsIpv6,
  async (t) => {
    for (const host of wildcards) {
      const server = echoServer(t);
      await listenOn(server, { host, port: 0 });
      for (const caller of ["127.0.0.1", "::1"]) assert.equal(await seenAs(server, caller), caller);

      const second = listenOn(echoServer(t), { host, port: boundTo(server).port });
      await assert.rejects(second, { code: "EADDRINUSE" });
    }
  },
);

test("a wildcard accepts IPv4 if the kernel has no IPv6", async (t) => {
  for (const host of wildcards) {
    const server = echoServer(t);
    const listen = server.listen.bind(server);
    const error = Object.assign(new Error("listen EAFNOSUPPORT"), { code: "EAFNOSUPPORT" });
    t.mock.method(server, "listen", (options: ListenOptions) => {
      if (options.host !== "::") return listen(options);
      process.nextTick(() => server.emit("error", error));
      return server;
    });

    await listenOn(server, { host, port: 0 });
    assert.equal(await seenAs(server, "127.0.0.1"), "127.0.0.1");
  }
});

test("0.0.0.0 can share its port with other listed addresses", needsIpv6, async () => {
  const others = [
    { host: "::1", serves: "metrics" },
    { host: "localhost", serves: "all" },
    { host: "::", serves: "all" },
  ] as const;

  for (const { host, serves } of others) {
    const [port = 0] = await freePorts(1);
    const listener = new Listener();
    const more = [{ at: { host, port }, secure: false, serves }];

    assert.equal(await bindClientListeners(listener, { host: "0.0.0.0", port }, { more }), port);
    for (const address of ["127.0.0.1", "::1"]) {
      const socket = connect(port, address);
      await once(socket, "connect");
      socket.destroy();
    }
    await listener.close({ graceMs: 0 });
  }
});
