// TTLs, history, withLock, timeouts, JSON and fake timers.
import assert from "node:assert/strict";
import { test } from "node:test";
import { memberUrl } from "../../src/client/connection/memberUrl.ts";
import { SocketChannel } from "../../src/client/connection/socketChannel.ts";
import { Client, connect } from "../../src/client.ts";
import { keySpace, testCluster } from "../../src/testing.ts";

test("common client operations work against a cluster", async (t) => {
  const run = await testCluster(t);
  const [endpoint] = run.cluster.endpoints;
  using client = connect(`${endpoint}, ${endpoint}`);

  await t.test("a key with a TTL expires, and a failed write leaves no lease", async () => {
    await client.put("session", "1", { ttl: 600 });
    assert.equal(await client.create("session", "2", { ttl: 600 }), undefined);

    await assert.rejects(client.put("", "1", { ttl: 600 }));
    await assert.rejects(client.put("k", "1", { ttl: 0 }), /ttl must be a positive/);
    await assert.rejects(client.put("k", "1", { ttl: 1, lease: 1n }), /cannot be combined/);
    assert.equal((await client.leases()).length, 1);

    await run.clock.advance("11m");
    assert.equal(await client.get("session"), undefined);
  });

  await t.test("history includes deletions and starts at the compaction", async () => {
    const space = client.namespace("n/");
    const changes = async (limit = 9): Promise<string> =>
      (await space.history("k", { limit }))
        .map(({ kind, pair }) => (kind === "put" ? pair.text() : "-"))
        .join("");
    assert.equal(await changes(), "");

    await space.put("k", "a");
    await space.put("k", "b");
    const { header } = await space.put("other", "");
    await space.delete("k");
    await space.put("other", "");
    assert.equal(await changes(), "ab-");

    await space.put("k", "c");
    assert.equal(await changes(), "ab-c");
    assert.equal(await changes(1), "c");

    await client.compact(header.revision);
    assert.equal(await changes(), "b-c");
  });

  await t.test("withLock releases the lock and reports a loss", async () => {
    await assert.rejects(
      client.withLock("job", () => client.lock("job", { timeoutMs: 50 })),
      { reason: "deadline" },
    );

    assert.equal(await client.withLock("job", () => 42), 42);

    await assert.rejects(
      client.withLock("job", ({ lease }) => lease.revoke()),
      /lease not found/,
    );
  });

  await t.test("results can be converted to JSON", async () => {
    await using lock = await client.lock("json");
    const results = [
      client.put("k", "v"),
      client.getAll("k"),
      client.status(),
      client.memberList(),
      client.leases(),
      lock,
    ];

    for (const result of results) assert.match(JSON.stringify(await result), /"\d+"/);
  });

  await t.test("requests and timeouts ignore fake timers", async ({ mock }) => {
    await using _ = await client.lock("held");
    mock.timers.enable();
    await client.put("k", "v");
    await assert.rejects(client.lock("held", { timeoutMs: 20 }), { reason: "deadline" });
  });

  await t.test("gRPC requests ignore a fake process.nextTick", async (t) => {
    // Like Jest, leave the object that Node's own modules use unchanged.
    const real = process;
    t.after(() => Object.assign(globalThis, { process: real }));
    globalThis.process = Object.create(real, { nextTick: { value: () => {} } });

    const { dialGrpc } = await import("../../src/client/connection/grpcTransport.ts");
    using grpc = new Client(
      new SocketChannel([memberUrl(`${endpoint}`, { isSecure: false })], dialGrpc),
    );

    assert.equal((await grpc.get("k"))?.text(), "v");
  });

  await t.test("an iteration distinguishes a timeout from an abort", async () => {
    await assert.rejects(client.watch("idle", { timeoutMs: 20 }).batches().next(), {
      reason: "deadline",
    });

    const stop = new AbortController();
    const batches = client.follow("idle", { timeoutMs: 60_000, signal: stop.signal });
    assert.ok((await batches.next()).value?.isSnapshot);

    stop.abort("enough");
    await assert.rejects(batches.next(), { reason: "aborted", cause: "enough" });
  });

  await t.test("another client can use a key space", async (t) => {
    const { endpoints, prefix } = await keySpace(t, { cluster: run, seed: { a: "1" } });
    using other = connect(endpoints);
    assert.equal((await other.get(`${prefix}a`))?.text(), "1");
  });

  await t.test("waiting calls time out without a server", async () => {
    await run.cluster.member("m1").kill();
    using offline = run.client();
    const wait = { timeoutMs: 20 };
    const calls = [
      offline.lock("a", wait),
      offline.tryLock("a", wait),
      offline.election("a").campaign("", wait),
      offline.lease({ ttl: 5, ...wait }),
      offline.renewLease(1n, wait),
      offline.revokeLease(1n, wait),
      offline.pages("a", wait).next(),
      offline.watch("a").ready(wait),
      offline.watch("a", wait).ready(),
      offline.scan("a", wait).next(),
      offline.follow("a", wait).next(),
      offline.election("a").observe(wait).next(),
      offline.revert("a", { revision: 1, ...wait }),
      run.cluster.leader(wait),
    ];

    await Promise.all(calls.map((call) => assert.rejects(call, { reason: "deadline" })));
  });
});
