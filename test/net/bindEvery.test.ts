// A name that stands for several addresses is bound on all of them, with one port.

import assert from "node:assert/strict";
import { createServer } from "node:net";
import { test } from "node:test";
import { freePorts } from "../../bench/harness/ports.ts";
import type { Address } from "../../src/net/address.ts";
import { BindError } from "../../src/net/bindError.ts";
import { type Bound, bindEvery } from "../../src/net/bindEvery.ts";
import { bindClientListeners } from "../../src/server/host/listeners/clientListeners.ts";
import { Listener } from "../../src/server/listener/listener.ts";
import { noLoopbackReason } from "../support/needs.ts";

const skip = await noLoopbackReason();

/** In place of a hosts file. */
const named =
  (...hosts: readonly string[]) =>
  () =>
    Promise.resolve(hosts);

async function bind({ host, port }: Address): Promise<Bound & Address> {
  const server = createServer();
  await new Promise<void>((resolve, reject) => {
    server.once("error", reject).listen(port, host, resolve);
  });

  const address = server.address();
  assert.ok(address !== null && typeof address === "object");
  const close = (): Promise<void> => new Promise((resolve) => server.close(() => resolve()));
  return { host, port: address.port, close };
}

const hostsOf = (bound: readonly Address[]): readonly string[] => bound.map(({ host }) => host);

test("all addresses of a host name are bound on one port, and non-local ones are skipped", {
  skip,
}, async () => {
  // "::2" stands for IPv6 that is off.
  const addresses = named("::2", "127.0.0.1", "127.0.0.2");

  const bound = await bindEvery({ host: "name", port: 0 }, bind, addresses);

  const chosen = bound[0]?.port ?? 0;
  assert.deepEqual(hostsOf(bound), ["127.0.0.1", "127.0.0.2"]);
  assert.ok(chosen > 0 && bound.every((one) => one.port === chosen));
  await Promise.all(bound.map((one) => one.close()));

  // Taken on one of them: nothing stays bound on the others.
  const [port = 0] = await freePorts(1);
  const occupant = await bind({ host: "127.0.0.2", port });

  await assert.rejects(
    bindEvery({ host: "name", port }, bind, addresses),
    new BindError(
      `name:${port} (127.0.0.2:${port}) is in use by another process: stop that process or choose another port`,
    ),
  );

  await (await bind({ host: "127.0.0.1", port })).close();
  await occupant.close();
});

test("with port 0, another port is tried if the chosen one is in use on a later address", {
  skip,
}, async () => {
  const [taken = 0] = await freePorts(1);
  const other = await bind({ host: "127.0.0.2", port: taken });
  let first = true;
  const unlucky = (at: Address): Promise<Bound & Address> => {
    const port = first ? other.port : at.port;
    first = false;
    return bind({ host: at.host, port });
  };

  const bound = await bindEvery(
    { host: "name", port: 0 },
    unlucky,
    named("127.0.0.1", "127.0.0.2"),
  );

  assert.equal(bound.length, 2);
  assert.notEqual(bound[0]?.port, other.port);
  await Promise.all([other, ...bound].map((one) => one.close()));
});

test("a host name without a usable address fails with an error that names it", async () => {
  await assert.rejects(
    bindEvery({ host: "name", port: 2379 }, bind, named("::2")),
    new BindError("name:2379 ([::2]:2379) is not an address of this machine"),
  );
});

test("a permission error names the port that could not be bound", async () => {
  const rejection = Object.assign(new Error("listen EACCES"), { code: "EACCES" });
  await assert.rejects(
    bindEvery({ host: "127.0.0.1", port: 80 }, () => Promise.reject(rejection)),
    new BindError(
      "127.0.0.1:80 cannot be used: ports below 1024 need root or CAP_NET_BIND_SERVICE",
    ),
  );
});

test("a client address that is listed twice is bound once", async () => {
  const listener = new Listener();
  const [port = 0] = await freePorts(1);
  await bindClientListeners(listener, { host: "127.0.0.1", port });
  const manner = { secure: false, serves: "all" } as const;
  const again = [{ at: { host: "127.0.0.1", port }, ...manner }];
  const other = new Listener();

  await assert.rejects(bindClientListeners(other, { host: "127.0.0.1", port }), BindError);

  await listener.close({ graceMs: 0 });
  assert.equal(
    await bindClientListeners(other, { host: "127.0.0.1", port }, { more: again }),
    port,
  );
  await other.close({ graceMs: 0 });
});
