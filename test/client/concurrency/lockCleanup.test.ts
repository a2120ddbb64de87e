// Once a lock or a campaign has succeeded, no request of an earlier or failed call removes its key.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { errTimeoutConnectionLost } from "../../../src/base/errors.ts";
import type { CallOptions, Channel } from "../../../src/client/connection/channel.ts";
import { Client, Cluster, type Lease, type LockOptions } from "../../../src/quorlet.ts";
import { retryTransient, turnsUntil } from "../../support/turns.ts";

const ttl = 3_600;
let cluster: Cluster;
let other: Client;

before(async () => {
  cluster = await Cluster.start({ members: 1 });
  other = cluster.client();
});
after(() => cluster.close());

type Fault = "delay" | "loseRequest" | "loseResponse";

/** A client whose next KV requests have the given faults. `deliver` sends the delayed ones. */
function faultyClient(beforeRequest?: () => Promise<unknown>) {
  const inner = cluster.connect();
  const faults: Fault[] = [];
  const delayed: (() => void)[] = [];
  let pending = 0;

  async function unary(path: string, message: Uint8Array, options?: CallOptions) {
    const fault = path.includes(".KV/") ? faults.shift() : undefined;
    const copy = Uint8Array.from(message);
    if (fault === "loseRequest") throw errTimeoutConnectionLost;
    if (fault === "delay") await new Promise<void>((resolve) => delayed.push(resolve));
    if (beforeRequest !== undefined) await beforeRequest();
    pending++;
    const response = await inner.unary(path, copy, options).finally(() => pending--);
    if (fault === "loseResponse") throw errTimeoutConnectionLost;
    return response;
  }

  const channel: Channel = {
    closed: false,
    unary,
    stream: (...args) => inner.stream(...args),
    close: () => inner.close(),
  };
  const client = new Client(channel);

  /** Also waits for the requests that follow from the responses. */
  async function deliver(): Promise<void> {
    for (const send of delayed.splice(0)) send();
    await new Promise(setImmediate);
    await turnsUntil(() => pending === 0, "the delayed requests are complete");
  }
  const untilDelayed = (): Promise<void> => turnsUntil(() => delayed.length > 0, "a delay");
  return { client, faults, deliver, untilDelayed, [Symbol.dispose]: () => client.close() };
}

const countOf = async (name: string): Promise<number> =>
  (await other.getAll({ prefix: `${name}/` })).count;

const untilCount = (name: string, count: number): Promise<void> =>
  retryTransient(async () => assert.equal(await countOf(name), count), `${count} keys`);

const kinds = {
  lock: (client: Client, name: string, options: LockOptions) => client.lock(name, options),
  campaign: (client: Client, name: string, options: LockOptions) =>
    client.election(name).campaign("me", options),
};

const laterCallers = {
  "the same client": async (client: Client, lease: Lease) => ({ client, lease }),
  "another process": async (_: Client, { id }: Lease) => ({
    client: other,
    lease: await other.keepLease(id),
  }),
};

for (const [kind, acquire] of Object.entries(kinds)) {
  for (const [caller, callerOf] of Object.entries(laterCallers)) {
    const name = `${kind} of ${caller}`;

    test(`a ${name} survives the delayed cleanup of an aborted call`, async () => {
      using link = faultyClient();
      const lease = await link.client.lease({ ttl });
      const first = await other.lock(name, { ttl });
      const stop = new AbortController();
      const aborted = assert.rejects(acquire(link.client, name, { lease, signal: stop.signal }));
      await untilCount(name, 2);
      await link.client.get("x");
      await link.deliver();

      link.faults.push("delay");
      stop.abort();
      await link.untilDelayed();
      await first.unlock();

      const later = await callerOf(link.client, lease);
      await using holder = await acquire(later.client, name, { lease: later.lease });
      await link.deliver();
      await aborted;

      assert.ok((await other.txn().if(holder.held).commit()).succeeded);
    });

    test(`a ${name} survives an earlier release that timed out`, async () => {
      using link = faultyClient();
      const lease = await link.client.lease({ ttl });
      const first = await link.client.lock(name, { lease });
      link.faults.push("delay");
      await assert.rejects(first.unlock({ timeoutMs: 1 }), { reason: "deadline" });

      const later = await callerOf(link.client, lease);
      await using holder = await acquire(later.client, name, { lease: later.lease });
      await link.deliver();
      await first.unlock();

      assert.ok((await other.txn().if(holder.held).commit()).succeeded);
    });

    test(`a ${name} survives the cleanup of a call whose request was lost`, async () => {
      using link = faultyClient();
      const lease = await link.client.lease({ ttl });
      const stop = new AbortController();

      link.faults.push("loseRequest", "delay");
      const aborted = assert.rejects(acquire(link.client, name, { lease, signal: stop.signal }));
      stop.abort();
      await link.untilDelayed();

      const later = await callerOf(link.client, lease);
      await using holder = await acquire(later.client, name, { lease: later.lease });
      await link.deliver();
      await aborted;

      assert.ok((await other.txn().if(holder.held).commit()).succeeded);
    });

    test(`a ${name} survives a later call that is aborted`, async () => {
      using link = faultyClient();
      const lease = await link.client.lease({ ttl });
      const earlier = await callerOf(link.client, lease);
      await using holder = await acquire(earlier.client, name, { lease: earlier.lease });

      const stop = new AbortController();
      const aborted = acquire(link.client, name, { lease, signal: stop.signal });
      stop.abort();
      await assert.rejects(aborted, { reason: "aborted" });
      await link.deliver();

      assert.ok((await other.txn().if(holder.held).commit()).succeeded);
    });
  }
}

for (const [kind, acquire] of Object.entries(kinds)) {
  for (const leaseKind of ["its own lease", "a given lease"]) {
    for (const write of ["with the lease", "without the lease", "with the same value"]) {
      const name = `${kind} with ${leaseKind} deletes a key that was overwritten ${write}`;
      test(`an aborted ${name}`, async () => {
        await using holder = await other.lock(name, { ttl });
        const stop = new AbortController();
        const given =
          leaseKind === "a given lease" ? { lease: await other.lease({ ttl }) } : { ttl };
        const aborted = assert.rejects(acquire(other, name, { ...given, signal: stop.signal }));
        await untilCount(name, 2);

        const { pairs } = await other.getAll({ prefix: `${name}/` });
        const { key, lease, value } =
          pairs.find((pair) => pair.lease !== holder.lease.id) ?? assert.fail();
        await other.put(
          key,
          write === "with the same value" ? value : "host",
          write === "without the lease" ? {} : { lease },
        );

        stop.abort();
        await aborted;
        await untilCount(name, 1);
      });
    }
  }

  test(`a repeated ${kind} succeeds although its key is written before each of its requests`, async () => {
    const name = `busy ${kind}`;
    const lease = await other.lease({ ttl });
    const holder = await other.lock(name, { lease });
    using link = faultyClient(() => other.put(holder.key, "progress", { lease: lease.id }));

    const repeated = await acquire(link.client, name, {
      lease: await link.client.keepLease(lease.id),
    });

    assert.equal(repeated.revision, holder.revision);
  });
}

test("a tryLock writes an existing key again, and does not starve", async () => {
  const lease = await other.lease({ ttl });
  const holder = await other.lock("tried", { lease });
  let writeRevision = 0;
  using busy = faultyClient(async () => {
    writeRevision = (await other.put(holder.key, "progress", { lease: lease.id })).header.revision;
  });

  const again = await busy.client.tryLock("tried", {
    lease: await busy.client.keepLease(lease.id),
  });

  assert.equal(again?.revision, holder.revision);
  assert.ok(((await other.get(holder.key))?.modRevision ?? 0) > writeRevision);
});

test("a tryLock whose response was lost recognizes its own key", async () => {
  using link = faultyClient();
  link.faults.push("loseResponse");

  const lock = (await link.client.tryLock("tried twice", { ttl })) ?? assert.fail("it is free");

  assert.ok((await other.txn().if(lock.held).commit()).succeeded);
});

for (const [kind, acquire] of Object.entries(kinds)) {
  test(`a ${kind} writes its key again if a later call could delete it, and does not starve`, async () => {
    const name = `claimed ${kind}`;
    const first = await other.lock(name, { ttl });
    let claimRevision = 0;
    // Before the call looks at the queue, a member claims its key, and the lock becomes free.
    using link = faultyClient(async () => {
      const [, own] = (await other.getAll({ prefix: `${name}/` }, { sortBy: "create" })).pairs;
      if (own === undefined) return;
      claimRevision = (await other.put(own.key, "host", { lease: own.lease })).header.revision;
      await first.unlock();
    });
    const lease = await link.client.lease({ ttl });

    const holder = await acquire(link.client, name, { lease });

    const pair = (await other.get(holder.key)) ?? assert.fail();
    assert.ok(claimRevision > 0 && pair.modRevision > claimRevision, "the deletion has no effect");
    assert.deepEqual([Buffer.from(pair.value).toString(), pair.lease], ["host", lease.id]);

    using busy = faultyClient(() => other.put(holder.key, "progress", { lease: lease.id }));
    const adopted = await busy.client.keepLease(lease.id);
    assert.equal((await acquire(busy.client, name, { lease: adopted })).revision, holder.revision);
  });
}

for (const value of ["the same value", "another value"]) {
  test(`a campaign with ${value} succeeds after another process has aborted its call`, async () => {
    using link = faultyClient();
    const holder = await other.lock(value, { ttl });
    const lease = await other.lease({ ttl });
    const stop = new AbortController();
    const aborted = assert.rejects(
      other.election(value).campaign("the same value", { lease, signal: stop.signal }),
    );
    await untilCount(value, 2);

    const adopted = await link.client.keepLease(lease.id);
    const repeated = link.client.election(value).campaign(value, { lease: adopted });
    const key = `${value}/${lease.id.toString(16)}`;
    await retryTransient(async () => assert.equal((await other.get(key))?.version, 2), "a write");

    stop.abort();
    await aborted;
    assert.equal(await countOf(value), 1);

    await holder.unlock();
    const { held } = await repeated;
    assert.ok((await other.txn().if(held).commit()).succeeded);
  });
}

test("an aborted call deletes its key although the response was lost", async () => {
  using link = faultyClient();
  const lease = await link.client.lease({ ttl });
  // The lock of the same name in another namespace has another key.
  await link.client.namespace("other/").lock("lost", { lease });

  const stop = new AbortController();
  link.faults.push("loseResponse");
  const aborted = link.client.lock("lost", { lease, signal: stop.signal });
  stop.abort();

  await assert.rejects(aborted, { reason: "aborted" });
  await untilCount("lost", 0);
});

test("a release deletes a key whose last change the holder has not seen", async () => {
  const lease = await other.lease({ ttl });
  const leadership = await other.election("changed").campaign("a", { lease });

  // This also stops the holder's watch.
  lease.stopKeepAlive();
  await other.put(leadership.key, "b", { lease: lease.id });
  await leadership.resign();

  assert.equal(await countOf("changed"), 0);
});

test("a lease whose revocation has begun cannot acquire a lock", async () => {
  const lease = await other.lease({ ttl });
  await assert.rejects(lease.revoke({ signal: AbortSignal.abort() }));
  await assert.rejects(other.lock("revoked", { lease }), /lease not found/);
});

test("a lock that times out names the key that it waited for", async () => {
  await other.put("orders/1", "an ordinary key");
  const message = 'context deadline exceeded while waiting for the deletion of key "orders/1"';
  await retryTransient(
    () => assert.rejects(other.lock("orders", { timeoutMs: 200 }), { reason: "deadline", message }),
    "the lock waits for the key",
  );
});
