// `queue.work`, with Quorlet and with etcd.
import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { type Job, op, type Queue, type WorkOptions } from "../../../src/quorlet.ts";
import { turnsUntil } from "../../support/turns.ts";
import {
  countKeys,
  interceptCommits,
  long,
  loseNextWrite,
  numbers,
  startWork,
  untilKeyCount,
  withSpaces,
} from "./support.ts";

const pushAll = (queue: Queue<string>, values: readonly string[]): Promise<string[]> =>
  Promise.all(values.map((value) => queue.push(value)));

/** Starts a worker whose handlers run until the test ends them. */
function startHolding(queue: Queue<string>, options: WorkOptions) {
  const jobs: Job<string>[] = [];
  const ends: (() => void)[] = [];
  const hold = (job: Job<string>): Promise<void> => {
    jobs.push(job);
    return new Promise((resolve) => ends.push(resolve));
  };

  const untilStarted = (count: number): Promise<void> =>
    turnsUntil(() => jobs.length >= count, `${count} handlers have started`);
  return { jobs, ends, untilStarted, worker: startWork(queue, hold, options) };
}

withSpaces(({ newSpace, join }) => {
  test("handlers start in order, and share a lease, listings and claims", async (t) => {
    const client = newSpace();
    const queue = client.queue("q");
    await pushAll(queue, numbers(16));
    const grants = t.mock.method(client, "lease");
    let requestCount = 0;
    interceptCommits(client, () => requestCount++);

    const { jobs, ends, untilStarted, worker } = startHolding(queue, { concurrency: 16 });
    await untilStarted(16);
    assert.deepEqual([requestCount, grants.mock.callCount()], [2, 1]);
    assert.deepEqual(
      jobs.map(({ value }) => value),
      numbers(16),
    );

    for (const end of ends) end();
    await worker.stop();
    assert.deepEqual(worker.errors, []);
    for (const folder of ["jobs", "tries", "claims", "idle-workers"]) {
      assert.equal(await countKeys(client, `q/${folder}/`), 0, folder);
    }
  });

  test("competing workers run each job once, and never claim more than they can run", async () => {
    const client = newSpace();
    const queue = client.queue("q");
    const values = numbers(200);
    await pushAll(queue, values);
    await using claims = client.watch({ prefix: "q/claims/" });
    await claims.ready();

    const handled: string[] = [];
    const workers = numbers(3).map(() =>
      startWork(client.queue("q"), ({ value }) => handled.push(value), { concurrency: 5 }),
    );

    const leases = new Map<string, bigint>();
    const order: string[] = [];
    for await (const { events } of claims.batches()) {
      for (const { kind, pair } of events) {
        if (kind === "put") leases.set(pair.keyText(), pair.lease);
        else leases.delete(pair.keyText());
      }
      const puts = events.filter(({ kind }) => kind === "put");
      order.push(...puts.map(({ pair }) => pair.keyText()).sort());

      for (const held of Map.groupBy(leases.values(), (lease) => lease).values()) {
        assert.ok(held.length <= 5);
      }
      if (order.length === values.length && leases.size === 0) break;
    }

    await Promise.all(workers.map((worker) => worker.stop()));
    assert.deepEqual(order, order.toSorted());
    assert.deepEqual(handled.sort(), values.sort());
  });

  test("the end or loss of one job leaves the other claims", async () => {
    const client = newSpace();
    const queue = client.queue("q");
    await pushAll(queue, numbers(4));
    const { jobs, ends, untilStarted, worker } = startHolding(queue, { concurrency: 4 });
    await untilStarted(4);
    const [finished, released, lost, kept] = jobs;
    assert.ok(finished && released && lost && kept);

    await finished.done();
    await released.release();
    await Promise.all([once(lost.lost, "abort"), client.delete(`q/claims/${lost.id}`)]);

    assert.ok(!kept.lost.aborted);
    assert.ok((await client.txn().if(kept.held).commit()).succeeded);
    assert.equal(jobs.length, 4);

    const stopped = worker.stop();
    for (const end of ends) end();
    await stopped;
    const waiting = await queue.list("waiting");
    assert.deepEqual(
      waiting.map(({ id }) => id),
      [released.id, lost.id],
    );
    assert.match(`${worker.errors}`, /claims\/.* was deleted/);
  });

  test("a worker continues with a new lease after a loss, and after a lost response", async () => {
    const client = newSpace();
    const queue = client.queue("q");
    await pushAll(queue, numbers(2));
    loseNextWrite(client);
    const { jobs, ends, untilStarted, worker } = startHolding(queue, { concurrency: 2 });
    await untilStarted(2);

    const claim = await client.get(`q/claims/${jobs[0]?.id}`);
    await client.revokeLease(claim?.lease ?? 0n);
    for (const end of ends) end();
    await untilStarted(4);

    const stopped = worker.stop();
    for (const end of ends) end();
    await stopped;
    assert.deepEqual(
      jobs.map(({ attempts }) => attempts),
      [1, 1, 2, 2],
    );
    assert.equal(await countKeys(client, "q/jobs/"), 0);
  });

  test("a stopped worker takes no job, and finishes those that it has claimed", async () => {
    const client = newSpace();
    const queue = client.queue("q");
    await pushAll(queue, numbers(3));
    const stop = new AbortController();
    interceptCommits(client, ({ results }) => {
      if (results[0]?.kind === "txn") stop.abort();
    });

    const handled: string[] = [];
    const handle = async (job: Job<string>): Promise<void> => {
      await client.get("anything");
      handled.push(job.value);
    };
    await queue.work(handle, { ...long, concurrency: 2, signal: stop.signal });

    assert.deepEqual(handled.sort(), ["0", "1"]);
    const [left, ...others] = await queue.list("waiting");
    assert.deepEqual([left?.attempts, others], [0, []]);
  });

  test("a job that fails is delayed and then kept, and holds up no other", async () => {
    const client = newSpace();
    const queue = client.queue("q");
    await pushAll(queue, ["bad", "good"]);
    const handled: string[] = [];
    const handle = ({ value }: Job<string>): void => {
      handled.push(value);
      if (value === "bad") throw new Error("refused");
    };

    const worker = startWork(queue, handle, { attemptsMax: 2 });
    await untilKeyCount(client, "q/failed-jobs/", 1);
    await untilKeyCount(client, "q/jobs/", 0);
    await worker.stop();

    const [failed] = await queue.list("failed");
    assert.deepEqual([failed?.attempts, failed?.error], [2, "refused"]);
    assert.deepEqual([handled.sort(), worker.errors], [["bad", "bad", "good"], []]);
  });

  test("a job that has ended all its attempts without a result fails without running", async () => {
    const client = newSpace();
    const queue = client.queue("q");
    await queue.push("fatal");
    await (await queue.take(long)).release();
    await (await queue.take(long)).release();

    const worker = startWork(queue, () => assert.fail("it must not run"), { attemptsMax: 2 });
    await untilKeyCount(client, "q/failed-jobs/", 1);
    await worker.stop();

    const [failed] = await queue.list("failed");
    assert.equal(failed?.attempts, 2);
    assert.match(failed?.error ?? "", /without a result/);
  });

  test("jobs that have often returned together do not share another crash", async () => {
    const client = newSpace();
    const queue = client.queue("q");
    await pushAll(queue, ["fatal", "innocent", "new"]);
    const returned = [await queue.take(long), await queue.take(long)];
    for (const job of returned) await job.release();

    const options = { concurrency: 4, attemptsMax: 2 };
    const { jobs, ends, untilStarted, worker } = startHolding(queue, options);
    await untilStarted(2);
    const [waiting] = await queue.list("waiting", { values: true });
    assert.deepEqual([waiting?.id, waiting?.attempts], [returned[1]?.id, 1]);

    ends[0]?.();
    await untilStarted(3);
    for (const end of ends) end();
    await worker.stop();
    assert.deepEqual(
      jobs.map(({ value }) => value),
      ["fatal", "new", "innocent"],
    );
  });

  test("a job whose own done was rejected fails, even if the handler ignores that", async () => {
    const client = newSpace();
    const queue = client.queue("q");
    await queue.push("job");
    const handle = (job: Job<string>): void => {
      job.done(op.put("twice", ""), op.put("twice", "")).catch(() => {});
    };

    const worker = startWork(queue, handle, { attemptsMax: 1 });
    await untilKeyCount(client, "q/failed-jobs/", 1);
    await worker.stop();

    const [failed] = await queue.list("failed");
    assert.match(failed?.error ?? "", /duplicate key/);
  });

  test("a burst of jobs reaches all idle workers", async () => {
    const client = newSpace();
    const holders = numbers(5).map(() => startHolding(client.queue("q"), {}));
    await untilKeyCount(client, "q/idle-workers/", 5);

    await pushAll(client.queue("q"), numbers(5));

    for (const { untilStarted, ends, worker } of holders) {
      await untilStarted(1);
      const stopped = worker.stop();
      ends[0]?.();
      await stopped;
    }
    assert.equal(await countKeys(client, "q/jobs/"), 0);
  });

  test("closing the client ends the worker, and aborts lost", async () => {
    const client = newSpace();
    const other = join();
    await client.queue("q").push("job");
    let reason: unknown;
    const handle = async ({ lost }: Job<string>): Promise<void> => {
      other.close();
      if (!lost.aborted) await once(lost, "abort");
      reason = lost.reason.reason;
    };

    await other.queue("q").work(handle, { ...long, onError: assert.ifError });

    assert.equal(reason, "closed");
  });
});
