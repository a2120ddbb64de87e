// Semaphores, with Quorlet and with etcd.
import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { type Client, StatusCode } from "../../../src/quorlet.ts";
import { withEachServer } from "../../support/servers/clientServers.ts";
import { retryTransient, turnsUntil } from "../../support/turns.ts";

const long = { ttl: 3_600 };

const countKeys = async (client: Client, prefix: string): Promise<number> =>
  (await client.getAll({ prefix }, { countOnly: true })).count;

withEachServer(({ client: root }) => {
  let spaceCount = 0;
  const newSpace = (): Client => root().namespace(`space${++spaceCount}/`);

  test("a semaphore admits its limit in order, and a release wakes few waiters", async (t) => {
    const client = newSpace();
    const semaphore = client.semaphore("s", 2);
    const watches = t.mock.method(client, "watch");
    const holders = [await semaphore.acquire(long), await semaphore.tryAcquire(long)];
    assert.equal(await semaphore.tryAcquire(long), undefined);

    const waiters = [];
    for (let count = 1; count <= 6; count++) {
      waiters.push(semaphore.acquire(long));
      await turnsUntil(() => watches.mock.callCount() === count, "the call waits");
    }

    for (const [at, waiter] of waiters.entries()) {
      await holders.pop()?.unlock();
      holders.push(await waiter);
      // One more waiter comes to the front, and the others sleep on.
      const expected = 6 + Math.min(at + 1, 4);
      await turnsUntil(() => watches.mock.callCount() >= expected, "the next call waits");
      assert.equal(watches.mock.callCount(), expected);
    }

    for (const holder of holders) await holder?.unlock();
    assert.equal(await countKeys(client, "s/"), 0);
  });

  test("places that become free together are filled without waiting for earlier calls", async (t) => {
    const client = newSpace();
    const semaphore = client.semaphore("s", 3);
    const watches = t.mock.method(client, "watch");
    const lease = await client.lease(long);
    for (let count = 0; count < 3; count++) await semaphore.acquire({ lease });
    // These waiters never notice their admission.
    await client.put("s/a-1", "3");
    await client.put("s/a-2", "3");
    const last = semaphore.run(() => "admitted", long);
    await turnsUntil(() => watches.mock.callCount() === 1, "the call waits");

    await lease.revoke();

    assert.equal(await last, "admitted");
  });

  test("further calls of a client wait without a key, behind the earlier ones", async () => {
    const client = newSpace();
    const holder = await client.semaphore("s", 1).acquire(long);
    const admitted: number[] = [];
    const calls = Array.from({ length: 40 }, (_, index) =>
      client.semaphore("s", 1).run(() => admitted.push(index), long),
    );
    await untilKeyCount(client, "s/", 33);

    const late = client.semaphore("s", 1).acquire({ timeoutMs: 20 });
    await assert.rejects(late, { reason: "deadline", maybeApplied: false });
    await assert.rejects(client.semaphore("s", 2).acquire(), /same limit/);
    assert.equal(await countKeys(client, "s/"), 33);

    await holder.unlock();
    await Promise.all(calls);
    assert.ok(admitted.slice(0, 32).every((index) => index < 32));
    assert.equal(new Set(admitted).size, 40);
  });

  for (const nestedLimit of [1, 20]) {
    test(`the holders of a nested name with the limit ${nestedLimit} do not count`, async (t) => {
      const client = newSpace();
      const semaphore = client.semaphore("up", 1);
      const watches = t.mock.method(client, "watch");
      const first = await semaphore.acquire(long);
      // This name sorts before the keys of the calls.
      const nested = client.semaphore("up/0", nestedLimit);
      await using lease = await client.lease(long);
      await Promise.all(Array.from({ length: nestedLimit }, () => nested.acquire({ lease })));

      assert.equal(await semaphore.tryAcquire(long), undefined);
      const second = semaphore.run(() => "admitted", long);
      await turnsUntil(() => watches.mock.callCount() === 1, "the call waits for the holder");
      await first.unlock();
      assert.equal(await second, "admitted");

      await using third = await semaphore.tryAcquire(long);
      assert.notEqual(third, undefined);
    });
  }

  test("a semaphore counts each call of a shared lease, and a failed call leaves", async () => {
    const client = newSpace();
    const semaphore = client.semaphore("s", 2);
    await using lease = await client.lease(long);
    await using _first = await semaphore.acquire({ lease });
    const second = await semaphore.acquire({ lease });

    const aborted = new AbortController();
    const waiting = semaphore.acquire({ lease, signal: aborted.signal });
    await untilKeyCount(client, "s/", 3);
    const last = semaphore.run(() => "admitted", { lease });
    await untilKeyCount(client, "s/", 4);
    aborted.abort();
    await assert.rejects(waiting, { reason: "aborted", operation: 'acquire "s"' });

    await second.unlock();
    assert.equal(await last, "admitted");
    await untilKeyCount(client, "s/", 1);
  });

  test("a semaphore refuses another limit, and reports a loss", async () => {
    const client = newSpace();
    const run = client.semaphore("s", 2).run(async ({ key, lost, held }) => {
      const message = /same limit; received 3, but key "s\/.*" has the limit 2/;
      await assert.rejects(client.semaphore("s", 3).acquire(), message);
      await assert.rejects(client.semaphore("s", 3).tryAcquire(), message);

      await Promise.all([once(lost, "abort"), client.delete(key)]);
      return (await client.txn().if(held).commit()).succeeded;
    }, long);

    await assert.rejects(run, { code: StatusCode.notFound, operation: 'run "s"' });
    for (const limit of [0, 1.5, Number.NaN]) {
      assert.throws(() => client.semaphore("s", limit), RangeError);
    }
  });
});

function untilKeyCount(client: Client, prefix: string, count: number): Promise<void> {
  const check = async (): Promise<void> => assert.equal(await countKeys(client, prefix), count);
  return retryTransient(check, `${prefix} has ${count} keys`);
}
