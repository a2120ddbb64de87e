// Invalid ranges, conditions and options throw before anything is sent.
import assert from "node:assert/strict";
import { test } from "node:test";
import { BatchChannel } from "../../src/client/connection/batchChannel.ts";
import { parseKeyRange } from "../../src/client/kv/requests.ts";
import { Client, Cluster, compare, connect, type KeyRange, op } from "../../src/quorlet.ts";
import { keySpace, testCluster } from "../../src/testing.ts";

/** Passes a value as JavaScript would, without a type check. */
const untyped = (value: unknown): never => value as never;

test("invalid ranges and conditions throw a TypeError and send nothing", async (t) => {
  const channel = new BatchChannel();
  t.mock.method(channel, "unary", () => assert.fail("a request was sent"));
  t.mock.method(channel, "stream", () => assert.fail("a stream was opened"));
  const root = new Client(channel);
  t.after(() => root.close());

  const ranges = [
    { prefix: "a", all: false },
    { prefix: "a", all: undefined },
    { prefix: "a", all: true },
    { all: "false" },
    { all: true, prefx: "a" },
    { all: true, except: "a" },
    { prefix: undefined },
    { prefix: "a", from: "ab" },
    { prefix: "a", form: "ab" },
    { prefix: "a", key: "ab" },
    { prefix: "a", limit: 1 },
    { from: "a", to: undefined },
    { from: "a", to: null },
    { from: "a", to: "" },
    { from: "a", To: "b" },
    { from: "a", before: "b" },
    { from: undefined, to: "b" },
    { key: "a", rangeEnd: "z", to: "b" },
    { key: "a" },
    {},
    ["a", "b"],
    null,
    undefined,
  ];

  for (const client of [root, root.namespace("n/")]) {
    const calls: readonly ((range: KeyRange) => unknown)[] = [
      op.get,
      op.delete,
      (range) => client.delete(range),
      (range) => client.getAll(range),
      (range) => client.watch(range),
      (range) => client.scan(range).next(),
      (range) => client.pages(range).next(),
      (range) => client.follow(range).next(),
      (range) => client.revert(range, { revision: 1 }),
    ];
    for (const call of calls) {
      for (const range of ranges) {
        await assert.rejects(
          async () => call(untyped(range)),
          /^TypeError: .*(received|did you mean|expected)/,
          `${call} ${JSON.stringify(range)}`,
        );
      }
    }
  }

  const missing = untyped(undefined);
  for (const call of [
    () => root.update("k", "v", untyped({ revision: undefined })),
    () => root.update("k", "v", missing),
    () => root.compact(missing),
    () => root.revert("k", untyped({})),
    ...Object.values(compare("k")).map((method) => () => method("=", missing)),
    () => root.txn().if(missing).commit(),
    () =>
      root
        .txn()
        .if(untyped(compare("k")))
        .commit(),
    () =>
      root
        .txn()
        .else(untyped([op.get("k")]))
        .commit(),
    () => root.lock("k", { lease: untyped(5n) }),
    () => testCluster(t, { users: { ann: { password: "p", write: [missing] } } }),
  ]) {
    await assert.rejects(async () => call(), /^TypeError: .*received/, String(call));
  }

  for (const name of ["dryrun", "dry_run", "dry-run", "dyrRun", "isDryRun", "dry"]) {
    await assert.rejects(
      root.revert("k", { revision: 1, [name]: true }),
      /^TypeError: .*did you mean "dryRun"/,
    );
  }
  await assert.rejects(root.put("k", "", untyped({ ignore_value: true })), /"ignoreValue"/);

  const dryRun = untyped({ dryRun: true });
  for (const call of [
    () => root.delete("k", dryRun),
    () => root.create("k", "v", dryRun),
    () => root.maintenance.addMember(["http://127.0.0.1:1"], dryRun),
    () => root.maintenance.removeMember(1n, dryRun),
    () => root.compact(1, dryRun),
    () => root.revokeLease(1n, dryRun),
    () => root.txn().commit(dryRun),
    () => op.delete("k", dryRun),
  ]) {
    await assert.rejects(async () => call(), /^TypeError: .*unknown option "dryRun"/);
  }

  assert.throws(() => root.watch("k", { filters: [untyped("delete")] }), /noDelete/);

  assert.deepEqual(
    parseKeyRange(untyped({ prefix: "a", from: undefined })),
    parseKeyRange({ prefix: "a" }),
  );
});

test("option values match in any letter case, and null selects the default", async (t) => {
  const client = (await testCluster(t)).client();
  const { header } = await client.put("a", "1", untyped({ lease: null }));
  await client.put("b", "2");

  const sorted = untyped({ order: "DESCEND", sortBy: "Key", limit: null, revision: null });
  assert.equal((await client.getAll({ all: true }, sorted)).pairs[0]?.keyText(), "b");

  await client.delete("a");
  await client.put("a", "2");
  for (const [filter, expected] of [
    ["noput", "delete"],
    ["NODELETE", "put"],
  ]) {
    const options = { from: header.revision, filters: [untyped(filter)] };
    for await (const { kind } of client.watch("a", options)) {
      assert.equal(kind, expected);
      break;
    }
  }
});

test("the error for an unknown option suggests the right name", async (t) => {
  const run = await testCluster(t);
  const client = run.client();
  const { endpoints } = run.cluster;
  const timeout = untyped({ timeout: 1, retryForMs: 1 });
  const rows: readonly [string, () => unknown][] = [
    ["timeoutMs", () => client.get("k", timeout)],
    ["timeoutMs", () => client.pages("k", timeout).next()],
    ["timeoutMs", () => client.election("e").leader(timeout)],
    ["timeoutMs", () => client.txn().commit(timeout)],
    ["limits.timeoutMsDefault", () => connect(endpoints, timeout).close()],
    [
      "limits.idleTimeoutMs",
      () => connect(endpoints, { limits: untyped({ idleTimeout: 1 }) }).close(),
    ],
    ["timeoutMs", () => client.maintenance.alarms(timeout)],
    ["user", () => run.cluster.client(untyped({ username: "ann" }))],
    ["lease", () => client.create("k", "v", untyped({ leaseId: 1n, previous: true }))],
    ["revision", () => client.update("k", "v", untyped({ modRevision: 1 }))],
    ["tls", () => connect(endpoints, untyped({ ssl: {} })).close()],
    ["learner", () => client.maintenance.addMember(["http://a:1"], untyped({ isLearner: true }))],
    ["dataDir", () => Cluster.start(untyped({ datadir: "x" }))],
    ["requests.txnOpsMax", () => testCluster(t, untyped({ requests: { txnOpMax: 5 } }))],
    ["users", () => testCluster(t, untyped({ user: {} }))],
    ["previous", () => op.delete("k", untyped({ prev_kv: true }))],
    ["keysOnly", () => client.scan("k", untyped({ keyOnly: true })).next()],
    ["from", () => client.watch("k", untyped({ startRevision: 1 })).close()],
    ["ttl", async () => (await client.lock("l", untyped({ TTL: 5 }))).unlock()],
    ["seed", () => keySpace(t, untyped({ seeds: {}, cluster: run }))],
  ];

  for (const [intended, call] of rows) {
    const message = new RegExp(`: unknown option ".+"; did you mean "${intended}"\\?$`);
    await assert.rejects(async () => call(), { name: "TypeError", message });
  }
});

test("the test kit rejects options in place of the test context", async () => {
  await assert.rejects(testCluster(untyped({ members: 3 })), /testCluster\(undefined, options\)/);
  await assert.rejects(keySpace(untyped({ seed: {} })), /keySpace\(undefined, options\)/);
});

test("dryRun does not revoke a lease or publish a leader's value", async (t) => {
  const { client } = await keySpace(t);
  const leadership = await client.election("e").campaign("old", { ttl: 600 });
  const dryRun = untyped({ dryRun: true });

  await assert.rejects(leadership.proclaim("new", dryRun), /unknown option "dryRun"/);
  await assert.rejects(async () => leadership.lease.revoke(dryRun), /unknown option "dryRun"/);

  assert.equal((await client.get(leadership.key))?.text(), "old");
  await leadership.resign();
});
