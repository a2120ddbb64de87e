// Every public method that fails with valid arguments rejects with a CallError.
import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { errLeaseNotFound, errPermissionDenied, StatusCode } from "../../src/base/errors.ts";
import { CallError, Client, CompactedError, type Lock, op } from "../../src/quorlet.ts";
import { startCluster } from "../support/servers/pooledCluster.ts";
import { retryTransient, turnsUntil } from "../support/turns.ts";
import { world } from "./fakeMember.ts";
import { interceptClient } from "./interceptedClient.ts";

const ttl = 3_600;

async function failureOf(call: Promise<unknown>, label = "the call"): Promise<CallError> {
  const error = await call.then(
    () => assert.fail(`${label} succeeded`),
    (failure: unknown) => failure,
  );
  assert.ok(error instanceof CallError, `${label} failed with ${error}`);
  return error;
}

async function drain(items: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of items);
}

function listMethods(object: object): string[] {
  const prototype = Object.getPrototypeOf(object);
  if (prototype === Object.prototype) return [];

  const own = Object.entries(Object.getOwnPropertyDescriptors(prototype))
    .filter(([name, { value }]) => name !== "constructor" && typeof value === "function")
    .map(([name]) => name);
  return [...own, ...listMethods(prototype)];
}

async function createObjects(client: Client) {
  const election = client.election("election");
  const queue = client.queue("queue");
  await queue.push("value");
  return {
    queue,
    job: await queue.take({ ttl }),
    semaphore: client.semaphore("semaphore", 1),
    client,
    maintenance: client.maintenance,
    config: client.config,
    quotas: client.quotas,
    lease: await client.lease({ ttl }),
    lock: await client.lock("held", { ttl }),
    election,
    leadership: await election.campaign("value", { ttl }),
  };
}

/** These methods send no request, or are internal. */
const localMethods = [
  ...["namespace", "on", "close", "election", "fullKey", "getHeldKey", "watchHeldKey"].map(
    (name) => `client.${name}`,
  ),
  "client.queue",
  "queue.stagePush",
  "client.semaphore",
  ...["stopKeepAlive", "toJSON", "onRenewed", "onLost"].map((name) => `lease.${name}`),
  "lease.discard",
  "lease.isLeftToExpire",
];

test("every method reports a rejected request as a CallError", async () => {
  await using cluster = await startCluster({ members: 1 });
  const intercepted = interceptClient(cluster);
  const objects = await createObjects(intercepted.client);
  const { client, maintenance, config, quotas, lease, lock, election, leadership } = objects;
  const { queue, job, semaphore } = objects;
  const calls: Readonly<Record<string, () => Promise<unknown>>> = {
    "client.get": () => client.get("key"),
    "client.getAll": () => client.getAll({ all: true }),
    "client.put": () => client.put("key", "value"),
    "client.delete": () => client.delete("key"),
    "client.create": () => client.create("key", "value"),
    "client.update": () => client.update("key", "value", { revision: 1 }),
    "client.increment": () => client.increment("counter"),
    "client.pages": () => drain(client.pages({ all: true })),
    "client.scan": () => drain(client.scan({ all: true })),
    "client.follow": () => drain(client.follow({ all: true }, { from: 1 })),
    "client.history": () => client.history("key"),
    "client.revisionAt": () => client.revisionAt("1s"),
    "client.txn": () => client.txn().then(op.put("key", "value")).commit(),
    "client.transaction": () => client.transaction((tx) => tx.put("key", "value")),
    "client.modify": () => client.modify("key", () => "value"),
    "client.compact": () => client.compact(1),
    "client.watch": () => drain(client.watch("key")),
    "client.historyId": () => client.historyId(),
    "client.lease": () => client.lease({ ttl }),
    "client.keepLease": () => client.keepLease(lease.id),
    "client.renewLease": () => client.renewLease(lease.id),
    "client.revokeLease": () => client.revokeLease(lease.id),
    "client.leases": () => client.leases(),
    "client.timeToLive": () => client.timeToLive(lease.id),
    "client.tryLock": () => client.tryLock("job"),
    "client.lock": () => client.lock("job"),
    "client.withLock": () => client.withLock("job", () => {}),
    "client.register": () => client.register("key", "value"),
    "client.view": () => client.view("prefix/"),
    "client.revert": () => client.revert("key", { revision: 1 }),
    "client.usage": () => client.usage(),
    "client.memberList": () => client.memberList(),
    "client.status": () => client.status(),
    "maintenance.addMember": () => maintenance.addMember(["inproc://m2"]),
    "maintenance.removeMember": () => maintenance.removeMember(1n),
    "maintenance.updateMember": () => maintenance.updateMember(1n, ["inproc://m2"]),
    "maintenance.promoteMember": () => maintenance.promoteMember(1n),
    "maintenance.moveLeader": () => maintenance.moveLeader(1n),
    "maintenance.defragment": () => maintenance.defragment(),
    "maintenance.hash": () => maintenance.hash(),
    "maintenance.alarms": () => maintenance.alarms(),
    "maintenance.disarm": () => maintenance.disarm({ memberId: 1n, kind: "noSpace" }),
    "maintenance.snapshot": () => drain(maintenance.snapshot()),
    "config.list": () => config.list(),
    "config.get": () => config.get("retention"),
    "config.set": () => config.set("retention", "1h"),
    "config.unset": () => config.unset("retention"),
    "quotas.list": () => quotas.list(),
    "quotas.set": () => quotas.set("prefix/", { keys: 1 }),
    "quotas.remove": () => quotas.remove("prefix/"),
    "lease.timeToLive": () => lease.timeToLive(),
    "lease.revoke": () => lease.revoke(),
    "lock.unlock": () => lock.unlock(),
    "queue.push": () => queue.push("value"),
    "queue.preparePush": () => queue.preparePush("value"),
    "queue.work": () => queue.work(() => {}),
    "queue.counts": () => queue.counts(),
    "queue.list": () => queue.list("failed"),
    "queue.retry": () => queue.retry("id"),
    "queue.discard": () => queue.discard("id"),
    "queue.take": () => queue.take(),
    "queue.jobs": () => drain(queue.jobs()),
    "job.done": () => job.done(),
    "job.fail": () => job.fail("error"),
    "job.release": () => job.release(),
    "semaphore.acquire": () => semaphore.acquire(),
    "semaphore.tryAcquire": () => semaphore.tryAcquire(),
    "semaphore.run": () => semaphore.run(() => {}),
    "election.campaign": () => election.campaign("value"),
    "election.lead": () => election.lead("value", () => {}).done,
    "election.leader": () => election.leader(),
    "election.observe": () => drain(election.observe()),
    "leadership.proclaim": () => leadership.proclaim("value"),
    "leadership.resign": () => leadership.resign(),
  };
  const methods = Object.entries(objects).flatMap(([owner, object]) =>
    listMethods(object).map((name) => `${owner}.${name}`),
  );
  assert.deepEqual(methods.toSorted(), [...Object.keys(calls), ...localMethods].toSorted());

  // Without the stream of the earlier watches, a new watch meets the failure.
  lock.lease.stopKeepAlive();
  leadership.lease.stopKeepAlive();
  intercepted.failureOf = () => errPermissionDenied;

  for (const [name, call] of Object.entries(calls)) {
    const { code, message, reason, operation } = await failureOf(call(), name);
    assert.equal(code, errPermissionDenied.code, name);
    assert.equal(message, errPermissionDenied.message, name);
    assert.equal(reason, "refused", name);
    assert.notEqual(operation, "", name);
  }
});

test("a stream that fails after a successful read is a CallError", async () => {
  await using cluster = await startCluster({ members: 1 });
  const intercepted = interceptClient(cluster);
  const { client } = intercepted;
  await Promise.all(Array.from({ length: 200 }, (_, i) => client.put(`key/${i}`, "value")));

  intercepted.failureOf = (path) => (path.endsWith("/Range") ? undefined : errPermissionDenied);

  assert.match((await failureOf(drain(client.scan({ prefix: "key/" })))).operation, /^scan /);
  assert.equal((await failureOf(client.history("key/1"))).operation, 'history "key/1"');
});

test("a method that is built on a transaction or a lease names itself and its key", async () => {
  await using cluster = await startCluster({ members: 1 });
  const intercepted = interceptClient(cluster);
  const { client, election, leadership } = await createObjects(intercepted.client);
  const revision = (await client.put("key", "changed")).header.revision - 1;
  const leaderKey = `election/${leadership.lease.id.toString(16)}`;
  const withLease: Readonly<Record<string, () => Promise<unknown>>> = {
    'create "key"': () => client.create("key", "value", { ttl }),
    'update "key"': () => client.update("key", "value", { revision, ttl }),
    'modify "key"': () => client.modify("key", () => "value", { ttl }),
    transaction: () => client.transaction((tx) => tx.put("key", "value", { ttl })),
    'lock "job"': () => client.lock("job"),
    'tryLock "job"': () => client.tryLock("job"),
    'withLock "job"': () => client.withLock("job", () => {}),
    'campaign "election"': () => election.campaign("value"),
  };
  const withTxn = {
    ...withLease,
    'create "new"': () => client.create("new", "value"),
    'update "new"': () => client.update("new", "value", { revision }),
    'revert "key"': () => client.revert("key", { revision }),
    'register "key"': () => client.register("key", "value"),
    [`proclaim "${leaderKey}"`]: () => leadership.proclaim("value"),
  };
  const callsByMethod = {
    Txn: withTxn,
    LeaseGrant: { ...withLease, 'put "key"': () => client.put("key", "value", { ttl }) },
  };

  for (const [method, calls] of Object.entries(callsByMethod)) {
    intercepted.failureOf = (path) => (path.endsWith(method) ? errPermissionDenied : undefined);
    for (const [operation, call] of Object.entries(calls)) {
      const error = await failureOf(call(), operation);
      assert.equal(error.operation, operation);
      assert.ok(error.stack?.startsWith(`EtcdError: ${operation}: `), error.stack);
    }
  }
});

test("after the loss of a lease, calls reject with a CallError that has the caller's frame", async () => {
  await using cluster = await startCluster({ members: 1 });
  const { client, lease, lock, leadership } = await createObjects(cluster.client());
  const expire = (): Promise<void> => cluster.clock.advance("2h");
  await expire();
  const calls = [
    () => client.lock("job", { lease }),
    () => client.tryLock("job", { lease }),
    () => client.election("other").campaign("value", { lease }),
    () => client.keepLease(lease.id),
    () => client.withLock("job", expire),
    () => leadership.proclaim("value"),
  ];

  for (const call of calls) {
    async function linesOfTheProgram(): Promise<void> {
      await call();
    }
    const error = await failureOf(linesOfTheProgram(), `${call}`);
    assert.equal(error.reason, "refused");
    assert.match(error.stack ?? "", /linesOfTheProgram/);
  }
  for (const { lost } of [lease, lock, leadership]) {
    assert.ok(lost.reason instanceof CallError);
    assert.equal(lost.reason.code, StatusCode.notFound);
  }
});

test("withLock rejects with the reason of its own lost lock, and names that lock", async () => {
  await using cluster = await startCluster({ members: 1 });
  const client = cluster.client();
  const lease = await client.lease({ ttl });
  const locks: Lock[] = [];
  const holdUntilLost = async (lock: Lock): Promise<void> => {
    locks.push(lock);
    await once(lock.lost, "abort");
  };

  const calls = ["a", "b"].map((name) => client.withLock(name, holdUntilLost, { lease }));
  const failures = Promise.all(calls.map((call) => failureOf(call)));
  await turnsUntil(() => locks.length === 2, "both locks are held");
  await cluster.clock.advance("2h");

  const errors = await failures;
  const operations = errors.map(({ operation }) => operation);
  assert.deepEqual(operations, ['withLock "a"', 'withLock "b"']);
  assert.ok(locks.every(({ lost }) => errors.includes(lost.reason)));
  assert.equal(lease.lost.reason.operation, "");
});

test("withLock rejects with the reason of a lost lock, whatever the function throws then", async () => {
  await using cluster = await startCluster({ members: 1 });
  const client = cluster.client();
  const own = new Error("the job has failed");
  const inDoubt = new CallError(StatusCode.canceled, "aborted", {
    reason: "aborted",
    maybeApplied: true,
  });
  const rows: readonly [(signal: AbortSignal) => Promise<unknown>, maybeApplied: boolean][] = [
    [(signal) => client.get("key", { signal }), false],
    [(signal) => once(new EventTarget(), "never", { signal }), false],
    [() => Promise.reject(own), false],
    [() => Promise.reject(inDoubt), true],
  ];

  for (const [work, maybeApplied] of rows) {
    let reason: unknown;
    const run = async ({ lease, lost }: Lock): Promise<void> => {
      await Promise.all([once(lost, "abort"), cluster.client().revokeLease(lease.id)]);
      reason = lost.reason;
      await work(lost);
    };

    const error = await failureOf(client.withLock("job", run, { ttl }));
    assert.equal(error, reason);
    assert.equal(error.maybeApplied, maybeApplied);
  }

  const failing = client.withLock("job", () => Promise.reject(own));
  await assert.rejects(failing, (error) => error === own);
});

test("a compacted watch and a rejected change of the members are CallErrors", async () => {
  await using cluster = await startCluster({ members: 1 });
  const client = cluster.client();
  await client.put("key", "1");
  await client.compact((await client.put("key", "2")).header.revision);

  const compacted = await failureOf(drain(client.watch("key", { from: 1 })));

  assert.ok(compacted instanceof CompactedError);
  assert.equal(compacted.reason, "compacted");
  assert.equal((await failureOf(cluster.removeMember(1n))).reason, "refused");
});

test("a write with an invalid response may have been applied", async (t) => {
  const { client: channel } = world(t, [(call) => call.respond(Uint8Array.of(0x0a, 0x7f))]);

  const error = await failureOf(new Client(channel).put("key", "value"));

  assert.equal(error.maybeApplied, true);
});

test("a lock whose own lease ends with its wait reports the abort, but a given lease its loss", async (t) => {
  await using cluster = await startCluster({ members: 1 });
  const client = cluster.client();
  await client.lock("job", { ttl });
  const grants = t.mock.method(client, "lease");
  const lease = await client.lease({ ttl });
  const ended = new AbortController();
  const { signal } = ended;

  const withOwnLease = failureOf(client.lock("job", { ttl, signal }));
  const withGivenLease = failureOf(client.lock("job", { lease, signal }));
  const checkQueue = async () => assert.equal((await client.getAll({ prefix: "job/" })).count, 3);
  await retryTransient(checkQueue, "both calls wait");

  const leases = await Promise.all(grants.mock.calls.map(({ result }) => result));
  for (const granted of leases) Object.assign(granted ?? {}, { deadlineMs: 0 });
  ended.abort();

  assert.equal((await withOwnLease).reason, "aborted");
  assert.equal((await withGivenLease).message, errLeaseNotFound.message);
});
