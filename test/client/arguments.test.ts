// Invalid ranges and conditions throw before anything is sent, and unknown options warn once.
import assert from "node:assert/strict";
import { test } from "node:test";
import { BatchChannel } from "../../src/client/connection/batchChannel.ts";
import { parseKeyRange } from "../../src/client/kv/requests.ts";
import { Client, compare, connect, type KeyRange, op } from "../../src/quorlet.ts";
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
          /^TypeError: .*(received|did you mean)/,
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
    await assert.rejects(async () => call(), /^TypeError: .*has no dry run/);
  }

  t.mock.method(process, "emitWarning", () => {});
  assert.deepEqual(op.put("k", "v", untyped({ dryRun: false, value: "v" })), op.put("k", "v"));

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

test("an unknown option warns once with a suggestion, and valid options never warn", async (t) => {
  const warnings: string[] = [];
  t.mock.method(process, "emitWarning", (message: string) => warnings.push(message));

  const run = await testCluster(t, untyped({ datadir: "x", requests: { txnOpMax: 5 } }));
  assert.deepEqual(warnings.splice(0), [
    'testCluster: unknown option "datadir"; did you mean "dataDir"?',
    'Cluster.start: unknown option "requests.txnOpMax"; did you mean "requests.txnOpsMax"?',
  ]);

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
      () =>
        connect(endpoints, {
          limits: untyped({ idleTimeout: 1, idleTimeoutMs: 900, silenceMsMax: 900 }),
        }).close(),
    ],
    ["timeoutMs", () => client.maintenance.alarms(timeout)],
    ["user", () => run.cluster.client(untyped({ username: "ann" }))],
    ["lease", () => client.create("k", "v", untyped({ leaseId: 1n, previous: true }))],
    [
      "revision",
      () => assert.rejects(client.update("k", "v", untyped({ modRevision: 1 })), TypeError),
    ],
    ["previous", () => op.delete("k", untyped({ prev_kv: true }))],
    ["keysOnly", () => client.scan("k", untyped({ keyOnly: true })).next()],
    ["from", () => client.watch("k", untyped({ startRevision: 1 })).close()],
    ["ttl", async () => (await client.lock("l", untyped({ TTL: 5 }))).unlock()],
    ["seed", () => keySpace(t, untyped({ seeds: {}, cluster: run }))],
  ];

  for (const [intended, call] of rows) {
    await call();
    await call();
    assert.deepEqual(
      warnings.splice(0).map((text) => text.split("; ")[1]),
      [`did you mean "${intended}"?`],
    );
  }
});

test("dryRun does not revoke a lease or publish a leader's value", async (t) => {
  const { client } = await keySpace(t);
  const leadership = await client.election("e").campaign("old", { ttl: 600 });
  const dryRun = untyped({ dryRun: true });

  await assert.rejects(leadership.proclaim("new", dryRun), /has no dry run/);
  await assert.rejects(async () => leadership.lease.revoke(dryRun), /has no dry run/);

  assert.equal((await client.get(leadership.key))?.text(), "old");
  await leadership.resign();
});

test("addMember suggests learner for etcd's isLearner", async (t) => {
  const warnings: string[] = [];
  t.mock.method(process, "emitWarning", (message: string) => warnings.push(message));
  using client = new Client(new BatchChannel());
  const options = untyped({ isLearner: true, signal: AbortSignal.abort() });

  await assert.rejects(client.maintenance.addMember(["http://127.0.0.1:1"], options));
  assert.deepEqual(warnings, ['MemberAdd: unknown option "isLearner"; did you mean "learner"?']);
});
