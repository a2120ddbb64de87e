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

  test("a semaphore admits its limit in order, and a release wakes one waiter", async (t) => {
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
      // The next waiter starts to watch the holders, and the others sleep on.
      const expected = 6 + Math.min(at + 1, 5);
      await turnsUntil(() => watches.mock.callCount() >= expected, "the next call waits");
      assert.equal(watches.mock.callCount(), expected);
    }

    for (const holder of holders) await holder?.unlock();
    assert.equal(await countKeys(client, "s/"), 0);
  });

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
