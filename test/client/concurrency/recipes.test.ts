// Locks, elections and registrations give the right result when a program uses them concurrently.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { type Client, Cluster, op, StatusCode } from "../../../src/quorlet.ts";
import { interceptClient } from "../interceptedClient.ts";

const ttl = 3_600;
let cluster: Cluster;
let client: Client;

before(async () => {
  cluster = await Cluster.start({ members: 1 });
  client = cluster.client();
});
after(() => cluster.close());

const readRevision = async (): Promise<number> => (await client.getAll("any")).header.revision;

test("calls of withLock that share a lease take turns", async () => {
  await using lease = await client.lease({ ttl });
  const increment = async (): Promise<void> => {
    const count = Number((await client.get("count"))?.text() ?? 0);
    await client.put("count", `${count + 1}`);
  };

  // Both names have the same key.
  const calls = Array.from({ length: 5 }, () => [
    client.withLock("turns/job", increment, { lease }),
    client.namespace("turns/").withLock("job", increment, { lease }),
  ]);
  await Promise.all(calls.flat());

  assert.equal((await client.get("count"))?.text(), "10");
});

test("the wait for a turn ends with its timeout or its lease, and does not block later calls", async () => {
  await using lease = await client.lease({ ttl });
  const neverRuns = (): void => assert.fail("the lock is held");
  let later: Promise<string> | undefined;
  const run = async (): Promise<void> => {
    const impatient = client.withLock("wait", neverRuns, { lease, timeoutMs: 1 });
    later = client.withLock("wait", () => "later", { lease });
    await assert.rejects(impatient, { reason: "deadline", operation: 'withLock "wait"' });
    assert.equal(await client.withLock("other", () => "other", { lease }), "other");
  };
  await client.withLock("wait", run, { lease });
  assert.equal(await later, "later");

  using closing = cluster.client();
  const options = { lease: await closing.lease({ ttl }) };
  const close = async (): Promise<void> => {
    const waiting = closing.withLock("wait", neverRuns, options);
    closing.close();
    await assert.rejects(waiting, { reason: "closed" });
  };
  await assert.rejects(closing.withLock("wait", close, options), { reason: "closed" });
});

test("a tryLock that fails writes no key", async () => {
  await using lease = await client.lease({ ttl });
  await using _held = await client.lock("taken", { ttl });
  const revision = await readRevision();

  assert.equal(await client.tryLock("taken"), undefined);
  assert.equal(await client.tryLock("taken", { lease }), undefined);

  assert.equal(await readRevision(), revision);
});

test("exactly one of many concurrent calls of tryLock succeeds", async () => {
  const locks = await Promise.all(Array.from({ length: 20 }, () => client.tryLock("contested")));
  const [winner, ...others] = locks.filter((lock) => lock !== undefined);

  assert.equal(others.length, 0);
  assert.equal((await client.getAll({ prefix: "contested/" })).count, 1);
  await winner?.unlock();
});

test("a tryLock that succeeds makes two requests", async () => {
  const intercepted = interceptClient(cluster);
  using counted = intercepted.client;
  const methods: string[] = [];
  intercepted.failureOf = (path) => void methods.push(path.replace(/.*\//, ""));

  await using lock = await counted.tryLock("free", { ttl });

  assert.notEqual(lock, undefined);
  assert.deepEqual(methods, ["LeaseGrant", "Txn", "Watch"]);
});

test("a slow observer receives every leader", async () => {
  const election = client.election("slow");
  const first = await election.campaign("0", { ttl });
  const observed = election.observe();
  assert.equal((await observed.next()).value?.text(), "0");

  await first.resign();
  for (const value of ["1", "2", "3"]) await (await election.campaign(value, { ttl })).resign();
  await using _last = await election.campaign("4", { ttl });

  const values: string[] = [];
  for await (const pair of observed) {
    values.push(pair.text());
    if (pair.text() === "4") break;
  }
  assert.deepEqual(values, ["1", "2", "3", "4"]);
});

test("an observer catches up without a watch for each past leader", async (t) => {
  const election = client.election("behind");
  const first = await election.campaign("first", { ttl });
  const observed = election.observe();
  await observed.next();
  await first.resign();

  const expected: string[] = [];
  for (let i = 0; i < 20; i++) {
    await using leadership = await election.campaign(`${i}`, { ttl });
    await leadership.proclaim(`${i} again`);
    expected.push(`${i}`, `${i} again`);
  }
  // A candidate that is deleted together with the leader has never led.
  await client.put("behind/b", "leader");
  await client.put("behind/a", "candidate");
  await client.delete({ prefix: "behind/" });
  await using last = await election.campaign("last", { ttl });
  expected.push("leader", "last");

  const watch = t.mock.method(client, "watch");
  const values: (string | undefined)[] = [];
  for (const _ of expected) values.push((await observed.next()).value?.text());
  assert.deepEqual(values, expected);
  assert.equal(watch.mock.callCount(), 3);

  await last.proclaim("present");
  assert.equal((await observed.next()).value?.text(), "present");
  await observed.return();
});

test("an observer that falls behind a compaction continues with the current leader", async () => {
  const election = client.election("compacted");
  const first = await election.campaign("first", { ttl });
  const observed = election.observe();
  await observed.next();

  await first.resign();
  await using last = await election.campaign("last", { ttl });
  await client.compact(last.revision);

  assert.equal((await observed.next()).value?.text(), "last");
  await observed.return();
});

test("other keys under the prefix of an election are not its leader", async () => {
  const election = client.election("db");
  const replica = await client.election("db/replica").campaign("replica", { ttl });
  await client.put("db/settings", "text");
  const observed = election.observe();
  const next = observed.next();

  assert.equal(await election.leader(), undefined);
  await replica.resign();
  assert.equal(await election.leader(), undefined);
  await client.delete("db/settings");
  await using _primary = await election.campaign("primary", { ttl });

  assert.equal((await next).value?.text(), "primary");
  await observed.return();
});

test("register replaces a permanent key only with overwrite", async () => {
  await client.put("service", "permanent");
  await assert.rejects(client.register("service", "up"), {
    code: StatusCode.alreadyExists,
    message: /overwrite: true/,
  });
  assert.equal((await client.get("service"))?.text(), "permanent");

  await using _registration = await client.register("service", "up", { overwrite: true, ttl });
  assert.equal((await client.get("service"))?.text(), "up");
});

test("a deletion of all keys must say so", async () => {
  const space = client.namespace("all/");
  await space.put("k", "v");

  const error = { name: "TypeError", message: /\{ all: true \}/ };
  for (const range of [{ prefix: "" }, { prefix: new Uint8Array() }, { from: "" }]) {
    await assert.rejects(space.delete(range), error);
    await assert.rejects(
      space.transaction((tx) => tx.delete(range)),
      error,
    );
    assert.throws(() => op.delete(range), error);
  }

  assert.equal((await space.getAll({ prefix: "" })).count, 1);
  assert.equal((await space.delete({ from: "", to: "a" })).deleted, 0);
  assert.equal((await space.delete({ all: true })).deleted, 1);
});

test("an empty namespace cannot delete or revert all keys of its parent", async () => {
  const parent = client.namespace("parent/");
  const revision = await readRevision();
  await parent.put("k", "v");

  const all = { all: true } as const;
  const error = { name: "TypeError", message: /namespace must not be empty/ };
  for (const space of [client.namespace(""), parent.namespace(new Uint8Array())]) {
    await assert.rejects(space.delete(all), error);
    await assert.rejects(space.revert(all, { revision }), error);
    assert.throws(() => space.txn().else(op.delete(all)), error);

    // The commit would split this deletion at the key of the put.
    const replaceAll = space.transaction((tx) => {
      tx.delete(all);
      tx.put("new", "v");
    });
    await assert.rejects(replaceAll, error);
  }
  assert.equal((await parent.getAll(all)).count, 1);
});

test("an empty namespace permits all other deletions and reverts", async () => {
  const space = client.namespace("optional/").namespace("");
  const revision = await readRevision();
  for (const key of ["a/1", "b/1", "c/1", "d/1"]) await space.put(key, "v");

  await space.revert({ all: true }, { revision, dryRun: true });
  await space.revert({ all: true }, { onlyRevision: await readRevision() });
  assert.equal((await space.delete({ from: "c" })).deleted, 1);
  assert.equal((await space.delete({ prefix: "b/" })).deleted, 1);
  assert.equal((await space.namespace("a/").delete({ all: true })).deleted, 1);
  assert.equal((await space.getAll({ all: true })).count, 0);
});
