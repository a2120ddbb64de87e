// The load by client and prefix in `top`, on real members.
import assert from "node:assert/strict";
import { test } from "node:test";
import { enableTestUsers } from "../../../src/cluster/testing/users.ts";
import type { ClientLoad, PrefixLoad } from "../../../src/protocol/inspect/loadReport.ts";
import { encode } from "../../../src/protocol/proto/message.ts";
import { Cluster } from "../../../src/quorlet.ts";
import { GatewayClient } from "../../support/clients/gatewayClient.ts";
import { WatchClient } from "../../support/clients/watchClient.ts";
import { WireClient } from "../../support/clients/wireClient.ts";
import { retryTransient } from "../../support/turns.ts";
import { ownCtl } from "../testEnvironment.ts";

interface Listed {
  readonly client?: string;
  readonly key?: string;
  readonly rangeEnd?: string;
}

interface Update {
  readonly members: readonly { readonly role: string; readonly errors: readonly string[] }[];
  readonly clients: readonly ClientLoad[];
  readonly prefixes: readonly PrefixLoad[];
  readonly slowest: readonly (Listed & { readonly method: string })[];
  readonly lagging: readonly (Listed & { readonly revisionsBehind: number })[];
}

async function topOnce({ endpoints }: Cluster, ...flags: string[]): Promise<Update> {
  const args = ["top", "--once", "-w=json", "--interval=100ms", `--endpoints=${endpoints[0]}`];
  const { code, stdout, stderr } = await ownCtl({ tool: "quorlet", args: [...args, ...flags] });
  assert.equal(code, 0, stderr);
  return JSON.parse(stdout);
}

/** Repeats `round` until it is disposed. */
function repeated(round: () => Promise<unknown>): AsyncDisposable {
  let isRunning = true;
  const ended = (async () => {
    while (isRunning) await round();
  })();
  return {
    [Symbol.asyncDispose]: () => {
      isRunning = false;
      return ended;
    },
  };
}

const base64 = (text: string): string => Buffer.from(text).toString("base64");

test("of three clients, top names first those with 90% of the reads and 90% of the bytes", async (t) => {
  await using cluster = await Cluster.start({ members: 3 });
  const reader = new WireClient(cluster.endpoints[1] ?? "");
  const writer = new GatewayClient(cluster.endpoints[2] ?? "");
  const embedded = cluster.client();
  t.after(() => [reader.close(), writer.close()]);

  const range = encode("etcdserverpb.RangeRequest", { key: "/app/config/flags/a" });
  const blob = { key: base64("/app/blobs/1"), value: base64("x".repeat(6_000)) };
  await using _ = repeated(() =>
    Promise.all([
      ...Array.from({ length: 9 }, () => reader.call("/etcdserverpb.KV/Range", range)),
      writer.post("/v3/kv/put", blob),
      embedded.get("/app/jobs/1"),
    ]),
  );

  // The first report, which is ready after a second, must be right.
  const { members, clients, prefixes, slowest } = await topOnce(cluster);
  assert.equal(members.length, 3);
  for (const rows of [clients, prefixes]) {
    assert.equal(rows.length, 3);
    for (const measure of ["readsPerSec", "bytesPerSec"] as const) {
      const [first = 0, second = 0, third = 0] = rows.map((row) => row[measure]);
      const share = Math.max(first, second) / (first + second + third);
      assert.ok(share > 0.8 && share < 0.97, `${measure}: ${JSON.stringify(rows)}`);
    }
  }
  assert.deepEqual(
    clients.map(({ client }) => client.replace(/\d+$/, "PORT")),
    ["127.0.0.1:PORT", "127.0.0.1:PORT", "local"],
  );
  assert.ok(slowest.length > 0 && slowest.every(({ key }) => key?.startsWith("/app/")));

  const byReads = await topOnce(cluster, "--sort=reads");
  const byBytes = await topOnce(cluster, "--sort=bytes", "--depth=3");
  assert.equal(byReads.prefixes[0]?.prefix, "/app/config/");
  assert.equal(byReads.clients[0]?.writesPerSec, 0);
  assert.equal(byBytes.clients[0]?.readsPerSec, 0);
  assert.deepEqual(byBytes.prefixes.map(({ prefix }) => prefix).slice(0, 2), [
    "/app/blobs/",
    "/app/config/flags/",
  ]);
});

test("top counts watchers and leases from before its start, and lists a watcher that lags", async (t) => {
  await using cluster = await Cluster.start({ members: 2 });
  const [granter, renewer] = cluster.endpoints.map((endpoint) => new WireClient(endpoint));
  const watcher = new WatchClient(cluster.endpoints[1] ?? "");
  t.after(() => [granter?.close(), renewer?.close(), watcher.close()]);
  const call = async (method: string, fields: Parameters<typeof encode>[1]): Promise<void> => {
    const request = encode(`etcdserverpb.${method.split("/")[1]}Request`, fields);
    const response = await granter?.call(`/etcdserverpb.${method}`, request);
    assert.equal(response?.kind, "ok", `${method}: ${JSON.stringify(response)}`);
  };

  for (const ID of [1n, 2n, 3n]) await call("Lease/LeaseGrant", { ID, TTL: 600 });
  await call("KV/Put", { key: "/locks/a/1", lease: 1n });
  await call("Lease/LeaseRevoke", { ID: 3n });
  const renewal = encode("etcdserverpb.LeaseKeepAliveRequest", { ID: 1n });
  const renewed = await renewer?.first("/etcdserverpb.Lease/LeaseKeepAlive", renewal);
  assert.equal(renewed?.kind, "ok", JSON.stringify(renewed));

  watcher.create({ key: Buffer.from("/feed/"), range_end: Buffer.from("/feed0") });
  await watcher.until("the watch is created", () => watcher.responses.length > 0);
  watcher.pause();

  const { clients, prefixes } = await topOnce(cluster);
  assert.deepEqual(clients.map(({ watchers, leases }) => `${watchers} ${leases}`).sort(), [
    "0 1",
    "0 1",
    "1 0",
  ]);
  assert.deepEqual(prefixes.map((row) => `${row.prefix} ${row.watchers} ${row.leases}`).sort(), [
    "/feed/ 1 0",
    "/locks/a/ 0 1",
  ]);

  const client = cluster.client();
  await retryTransient(async () => {
    for (let i = 0; i < 10; i++) await client.put("/feed/a", Buffer.alloc(1 << 20));
    const { lagging, clients: busy } = await topOnce(cluster);
    assert.deepEqual(
      { key: lagging[0]?.key, rangeEnd: lagging[0]?.rangeEnd },
      { key: "/feed/", rangeEnd: "/feed0" },
    );
    assert.ok((lagging[0]?.revisionsBehind ?? 0) > 0);
    assert.equal(busy.find((row) => row.watchers === 1)?.client, lagging[0]?.client);
  }, "the watcher lags");
});

test("a user sees only its own client and the keys that it may read, and root sees all", async () => {
  await using cluster = await Cluster.start({ members: 1 });
  const users = {
    root: { password: "r" },
    ann: { password: "a", read: ["/app/shared/ann/"] },
    bob: { password: "b", write: [""], read: [""] },
  };
  await cluster.asOwner((channel) => enableTestUsers(channel, users));

  const ann = cluster.client({ user: "ann", password: "a" });
  const bob = cluster.client({ user: "bob", password: "b" });
  await bob.put("/secret/leased", "", { ttl: 600 });
  // The login could otherwise last longer than top's sample.
  await ann.get("/app/shared/ann/config");
  await using _ = repeated(async () => {
    await bob.put("/app/shared/secret", "1");
    await bob.put("/app/shared/ann/inbox", "1");
    await ann.get("/app/shared/ann/config");
  });

  const forRoot = await topOnce(cluster, "--user=root:r");
  assert.deepEqual(forRoot.clients.map(({ client }) => client).sort(), ["ann", "bob"]);
  assert.deepEqual(
    forRoot.prefixes.map(({ prefix }) => prefix),
    ["/app/shared/", "/secret/"],
  );

  const forAnn = await topOnce(cluster, "--user=ann:a");
  assert.deepEqual(forAnn.members[0]?.errors, []);
  assert.deepEqual(
    forAnn.clients.map(({ client }) => client),
    ["ann"],
  );
  assert.deepEqual(
    forAnn.prefixes.map(({ prefix }) => prefix),
    ["/app/shared/ann/"],
  );
  assert.doesNotMatch(JSON.stringify(forAnn), /secret|bob/);

  const anonymous = new WireClient(cluster.endpoints[0] ?? "");
  const request = Buffer.from('{"depth":2,"groupBy":"user"}');
  assert.equal((await anonymous.call("/quorlet.Inspect/Load", request)).kind, "error");
  anonymous.close();
});
