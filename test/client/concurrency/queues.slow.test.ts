// Queues and semaphores, with Quorlet and with etcd.
import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { deadlineExceeded } from "../../../src/client/callError.ts";
import {
  CallError,
  type Client,
  json,
  op,
  StatusCode,
  type TxnResult,
} from "../../../src/quorlet.ts";
import { withEachServer } from "../../support/servers/clientServers.ts";
import { retryTransient, turnsUntil } from "../../support/turns.ts";

const long = { ttl: 3_600 };
const details = { reason: "unavailable", maybeApplied: true } as const;
const lostResponse = new CallError(StatusCode.unavailable, "the response was lost", details);

const numbers = (count: number): string[] => Array.from({ length: count }, (_, at) => `${at}`);

const countKeys = async (client: Client, prefix: string): Promise<number> =>
  (await client.getAll({ prefix }, { countOnly: true })).count;

/** Passes the result of each transaction to `onResult`, which may delay it or throw. */
function interceptCommits(client: Client, onResult: (result: TxnResult) => unknown): void {
  const createTxn = client.txn.bind(client);
  client.txn = () => {
    const txn = createTxn();
    const commit = txn.commit.bind(txn);
    txn.commit = async (options) => {
      const result = await commit(options);
      await onResult(result);
      return result;
    };
    return txn;
  };
}

/** Loses the response of the next transaction that writes, after `meanwhile` has run. */
function loseNextWrite(client: Client, meanwhile?: () => Promise<unknown>, error = lostResponse) {
  let isArmed = true;
  interceptCommits(client, async ({ results }) => {
    if (!isArmed || !results.some(({ kind }) => kind === "put")) return;
    isArmed = false;
    await meanwhile?.();
    throw error;
  });
}

withEachServer(({ server, client: root }) => {
  let spaceCount = 0;
  const newSpace = (): Client => root().namespace(`space${++spaceCount}/`);
  const join = (): Client => server().newClient().namespace(`space${spaceCount}/`);

  test("jobs are offered in the order of their pushes, and leave only the keys of the queue", async () => {
    const client = newSpace();
    using other = join();
    const values = numbers(100);
    const queue = client.queue("q");

    await Promise.all(values.slice(0, 60).map((value) => client.queue("q").push(value)));
    for (const [at, value] of values.slice(60).entries()) {
      await (at % 3 === 0 ? other.queue("q") : queue).push(value);
    }

    const taken: string[] = [];
    for await (const job of queue) {
      taken.push(job.value);
      await job.done();
      if (taken.length === values.length) break;
    }
    assert.deepEqual(taken, values);

    const { pairs } = await client.getAll({ all: true });
    const kinds = new Set(pairs.map((pair) => pair.keyText().split("/")[1]));
    assert.deepEqual([...kinds], ["end", "producers", "start"]);
    for (const pair of pairs) assert.equal(pair.lease !== 0n, /producers/.test(pair.keyText()));
  });

  test("a repeated push adds no job, even if the first one is already finished", async () => {
    const client = newSpace();
    using worker = join();
    const finish = async (): Promise<void> => await (await worker.queue("q").take()).done();

    for (const error of [lostResponse, deadlineExceeded(true)]) {
      loseNextWrite(client, finish, error);
      await client.queue("q").push("once");
      assert.equal(await countKeys(client, "q/jobs/"), 0);
    }
  });

  test("a push replaces an expired lease, unless an attempt is in doubt", async () => {
    const client = newSpace();
    const queue = client.queue("q");
    const expire = async (): Promise<void> => {
      const { pairs } = await client.getAll({ prefix: "q/producers/" });
      for (const { lease } of pairs) await client.revokeLease(lease);
    };

    await queue.push("1");
    await expire();
    loseNextWrite(client, expire);
    await assert.rejects(queue.push("2"), { maybeApplied: true, operation: 'push "q"' });
    await queue.push("3");
    assert.equal(await countKeys(client, "q/jobs/"), 3);
  });

  test("a rejected or aborted push does not affect the others", async () => {
    const client = newSpace();
    const queue = client.queue("q");
    const aborted = new AbortController();

    const pushes = [
      queue.push("first"),
      assert.rejects(queue.push("x".repeat(1_600_000)), { maybeApplied: false }),
      assert.rejects(queue.push("aborted", { signal: aborted.signal }), { maybeApplied: false }),
      assert.rejects(queue.push(7 as never), /a job must be a string; received 7/),
      queue.push("last"),
    ];
    aborted.abort();
    await Promise.all(pushes);

    const { pairs } = await client.getAll({ prefix: "q/jobs/" }, { sortBy: "create" });
    const values = pairs.map((pair) => pair.text());
    assert.deepEqual(values, ["first", "last"]);
  });

  test("done commits its operations once, also if its response is lost", async () => {
    const client = newSpace();
    await client.queue("q").push("job");
    const job = await client.queue("q").take(long);

    await assert.rejects(job.done(op.put("twice", ""), op.put("twice", "")), /duplicate key/);
    loseNextWrite(client);
    await job.done(op.put("result", "42"));
    await assert.rejects(job.done(op.put("result", "43")), { code: StatusCode.failedPrecondition });

    assert.equal((await client.get("result"))?.version, 1);
    assert.equal(await countKeys(client, "q/claims/"), 0);
    assert.ok(!job.lost.aborted);
  });

  test("a job returns to its place after a release, a loop's body and a lost lease", async () => {
    const client = newSpace();
    const queue = client.queue("q");
    await queue.push("first");
    await queue.push("second");
    {
      await using _job = await queue.take(long);
    }
    for await (const job of queue.jobs(long)) {
      if (job.attempts === 3) break;
    }

    const lost = await queue.take(long);
    const second = await queue.take(long);
    const waiting = queue.take(long);
    const claim = await client.get(Buffer.from(lost.key).toString().replace("jobs", "claims"));
    await client.revokeLease(claim?.lease ?? 0n);
    await using again = await waiting;

    const notFound = { code: StatusCode.notFound, maybeApplied: false };
    await assert.rejects(lost.done(op.put("result", "")), notFound);
    assert.deepEqual([again.value, again.attempts, second.attempts], ["first", 5, 1]);

    await second.release();
    await assert.rejects(second.done(op.put("result", "")), /the job has been released/);
    assert.equal(await client.get("result"), undefined);
  });

  test("a claim whose response is lost holds no job", async () => {
    const client = newSpace();
    const queue = client.queue("q");
    await Promise.all([queue.push("first"), queue.push("second")]);

    loseNextWrite(client);
    await using _job = await queue.take(long);
    const { pairs } = await client.getAll({ prefix: "q/claims/" });
    const leases = new Set(pairs.map(({ lease }) => lease));
    assert.equal(leases.size, pairs.length);
  });

  test("a value that cannot be decoded is set aside", async (t) => {
    const warn = t.mock.method(process, "emitWarning", () => {});
    const client = newSpace();
    const name = `typed${crypto.randomUUID()}`;
    await client.queue(name).push("not JSON");
    const queue = client.queue(name, json<number>());
    await queue.push(7);

    await using job = await queue.take(long);
    const { pairs } = await client.getAll({ prefix: `${name}/invalid/` });
    assert.deepEqual([job.value, pairs.length, pairs[0]?.text()], [7, 1, "not JSON"]);
    assert.deepEqual(warn.mock.calls[0]?.arguments[1], { code: "QUORLET_INVALID_JOB" });
  });

  test("a wait survives a compaction, and ends with its signal, timeout or client", async () => {
    const client = newSpace();
    const worker = join();
    const compact = async (): Promise<void> => {
      await client.queue("q").push("job");
      await client.compact((await client.put("other", "")).header.revision);
    };
    let readCount = 0;
    interceptCommits(worker, () => (++readCount === 1 ? compact() : undefined));
    await (await worker.queue("q").take(long)).done();

    const queue = worker.queue("q");
    await assert.rejects(queue.take({ ...long, timeoutMs: 1 }), { reason: "deadline" });

    readCount = 1;
    const aborted = new AbortController();
    const first = queue.take({ ...long, signal: aborted.signal });
    const second = queue.jobs(long).next();
    await turnsUntil(() => readCount >= 3, "both workers have found no job");
    aborted.abort();
    await assert.rejects(first, { reason: "aborted", maybeApplied: false });
    worker.close();
    await assert.rejects(second, { reason: "closed" });
  });

  test("workers that have read the same jobs each claim another one with one request", async () => {
    const client = newSpace();
    await Promise.all(numbers(16).map((value) => client.queue("q").push(value)));
    const allHaveRead = Promise.withResolvers<void>();
    let requestCount = 0;
    interceptCommits(client, () => {
      if (++requestCount === 16) allHaveRead.resolve();
      return allHaveRead.promise;
    });

    const jobs = await Promise.all(numbers(16).map(() => client.queue("q").take(long)));
    assert.equal(requestCount, 32);
    assert.deepEqual(jobs.map(({ value }) => value).sort(), numbers(16).sort());
    await Promise.all(jobs.map((job) => job.release()));
  });

  test("a take reads few keys, however many jobs wait or were finished behind a held one", async () => {
    const client = newSpace();
    const queue = client.queue("q");
    await Promise.all(numbers(3_200).map((value) => queue.push(value)));
    await using held = await queue.take(long);
    const finished = { from: Buffer.concat([held.key, Buffer.of(0)]), to: "q/jobs/000000000032" };
    await client.delete(finished);
    await (await queue.take(long)).done();

    using worker = join();
    const counts: number[] = [];
    interceptCommits(worker, ({ results }) => {
      for (const result of results) counts.push(result.kind === "range" ? result.count : 0);
    });
    await untilKeyCount(client, "q/start", 1);
    await using job = await worker.queue("q").take(long);

    assert.equal(job.value, "1601");
    assert.ok(counts.length < 20 && counts.reduce((a, b) => a + b) < 100, `${counts}`);
  });

  test("a queue refuses a name whose keys have another use", async () => {
    const client = newSpace();
    await client.put("q/end", "mine");
    const message = /"q\/end" does not belong to a queue/;

    await assert.rejects(client.queue("q").push("job"), { message, maybeApplied: false });
    await assert.rejects(client.queue("q").take(), message);
    assert.equal((await client.get("q/end"))?.text(), "mine");
  });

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
