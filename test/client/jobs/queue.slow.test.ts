// Pushing, taking and inspecting jobs, with Quorlet and with etcd.
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { deadlineExceeded } from "../../../src/client/callError.ts";
import { realTime } from "../../../src/client/platform.ts";
import { connect, type JobInfo, json, op, StatusCode } from "../../../src/quorlet.ts";
import { turnsUntil } from "../../support/turns.ts";
import {
  countKeys,
  finishJobs,
  interceptCommits,
  long,
  loseNextWrite,
  lostResponse,
  numbers,
  untilKeyCount,
  withSpaces,
} from "./support.ts";

const noJobs = { waiting: 0, active: 0, delayed: 0, failed: 0, invalid: 0, idleWorkers: 0 };
const hour = 3_600;

test("an empty name is refused outside a namespace", () => {
  using client = connect("127.0.0.1:1");

  assert.throws(() => client.queue(""), /name of a queue must not be empty/);
  assert.throws(() => client.namespace("").queue(""), /name of a queue must not be empty/);
  assert.ok(client.namespace("mail").queue(""));
});

test("invalid arguments are refused before anything is sent", async () => {
  using client = connect("127.0.0.1:1");
  const queue = client.queue("q");
  const ignore = (): void => {};

  await assert.rejects(queue.push("job", { delay: Number.NaN }), /delay must be a number/);
  await assert.rejects(queue.take({ attemptsMax: 0 }), /attemptsMax must be/);
  await assert.rejects(queue.take({ worker: "x".repeat(201) }), /worker must be/);
  await assert.rejects(queue.work(ignore, { concurrency: 1.5 }), /concurrency must be/);
  await assert.rejects(queue.work(ignore, { ttl: -1 }), /ttl must be/);
  await assert.rejects(queue.list("done" as never), /state must be one of/);
  await assert.rejects(queue.list("failed", { after: "id" as never }), /after.id must be/);
  await assert.rejects(queue.retry(undefined as never), /id must be a string/);
});

withSpaces(({ newSpace, join }) => {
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
    assert.deepEqual([...kinds], ["producers", "quota-reserve"]);
    for (const pair of pairs) assert.equal(pair.lease !== 0n, /producers/.test(pair.keyText()));
  });

  test("a repeated push adds no job, even if the first one is already finished", async () => {
    const client = newSpace();
    using worker = join();
    let finishedId = "";
    const finish = async (): Promise<void> => {
      const job = await worker.queue("q").take();
      finishedId = job.id;
      await job.done();
    };

    for (const error of [lostResponse, deadlineExceeded(true)]) {
      loseNextWrite(client, finish, error);
      assert.equal(await client.queue("q").push("once"), finishedId);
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

  test("a claim whose response is lost yields its job, and costs no attempt", async () => {
    const client = newSpace();
    const queue = client.queue("q");
    await Promise.all([queue.push("first"), queue.push("second")]);

    loseNextWrite(client);
    await using job = await queue.take(long);

    assert.deepEqual([job.value, job.attempts], ["first", 1]);
    assert.equal(await countKeys(client, "q/claims/"), 1);
  });

  test("a done in doubt reports no effect if another worker has the job", async () => {
    const client = newSpace();
    using other = join();
    await client.queue("q").push("job");
    const job = await client.queue("q").take(long);

    await client.delete({ prefix: "q/claims/" });
    await using _again = await other.queue("q").take(long);
    let isArmed = true;
    interceptCommits(client, () => {
      if (!isArmed) return;
      isArmed = false;
      throw lostResponse;
    });

    await assert.rejects(job.done(), { code: StatusCode.notFound, maybeApplied: false });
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

    const [invalid] = await queue.list("invalid", { values: true });
    assert.equal(Buffer.from(invalid?.value ?? []).toString(), "not JSON");
    assert.ok(await queue.retry(invalid?.id ?? ""));
    assert.deepEqual(await finishJobs(client.queue(name), 1), ["not JSON"]);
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

    const aborted = new AbortController();
    const first = queue.take({ ...long, signal: aborted.signal });
    const second = queue.jobs(long).next();
    await untilKeyCount(client, "q/idle-workers/", 2);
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

  test("a take reads few keys, however many jobs wait, are delayed or were finished", async () => {
    const client = newSpace();
    const queue = client.queue("q");
    const ids = await Promise.all(numbers(1_000).map((value) => queue.push(value)));
    await Promise.all(numbers(500).map((value) => queue.push(value, { delay: hour })));
    await using _held = await queue.take(long);
    await client.delete({ from: `q/jobs/${ids[1]}`, to: `q/jobs/${ids[500]}` });

    using worker = join();
    let keyCount = 0;
    interceptCommits(worker, ({ results }) => {
      for (const result of results) keyCount += result.kind === "range" ? result.pairs.length : 0;
    });
    await using job = await worker.queue("q").take(long);

    assert.equal(job.value, "500");
    assert.ok(keyCount < 30, `${keyCount}`);
  });

  test("a job wakes only the first idle worker, and then its successor", async (t) => {
    // The later workers would otherwise read again after a few seconds.
    const { start } = realTime;
    t.mock.method(realTime, "start", (run: () => void, delayMs: number) =>
      start(run, delayMs % 2_000 === 0 && delayMs > 0 ? 600_000 : delayMs),
    );
    const client = newSpace();
    using workers = join();
    const stop = new AbortController();
    const woken = new Set<number>();
    const takes = [];
    for (let number = 0; number < 6; number++) {
      const worker = workers.namespace("");
      let requestCount = 0;
      // The first two requests list the jobs and enter the line.
      interceptCommits(worker, () => {
        requestCount++;
        if (requestCount > 2) woken.add(number);
      });
      takes.push(worker.queue("q").take({ ...long, signal: stop.signal }));
      await turnsUntil(() => requestCount >= 2, "the worker is in the line");
    }
    assert.equal((await client.queue("q").counts()).idleWorkers, 6);

    await client.queue("q").push("job");
    const job = await Promise.any(takes);
    await job.done();
    assert.deepEqual(
      [...woken].filter((number) => number > 1),
      [],
    );

    stop.abort();
    await Promise.allSettled(takes);
    assert.equal(await countKeys(client, "q/idle-workers/"), 0);
  });

  test("a worker that has died at the head of the line does not hold up the others", async () => {
    const client = newSpace();
    await client.put("q/idle-workers/000000000000-dead", "");
    const taken = client.queue("q").take(long);
    await untilKeyCount(client, "q/idle-workers/", 2);

    await client.queue("q").push("job");

    await using job = await taken;
    assert.equal(job.value, "job");
  });

  test("a plain put is a job, whatever its ID", async () => {
    const client = newSpace();
    const queue = client.queue("q");
    const keys = ["q/jobs/zoë/1", Buffer.from("q/jobs/\xff", "latin1"), "q/jobs/a"];
    for (const [number, key] of keys.entries()) await client.put(key, `${number}`);

    const ids: string[] = [];
    for (const expected of numbers(3)) {
      const job = await queue.take({ ...long, attemptsMax: 1 });
      assert.equal(job.value, expected);
      ids.push(job.id);
      await job.fail("failed");
    }

    assert.equal(ids[0], "zoë/1");
    for (const id of ids) assert.ok(await queue.discard(id));
    assert.equal(await countKeys(client, "q/"), 0);
  });

  test("a second job with the ID of a claimed or failed one loses neither value", async () => {
    const client = newSpace();
    const queue = client.queue("q");
    const options = { ...long, attemptsMax: 1 };
    await client.put("q/jobs/id", "replaced");
    const replaced = await queue.take(options);
    await client.put("q/jobs/id", "first");
    await assert.rejects(replaced.done(), { code: StatusCode.notFound });
    await (await queue.take(options)).fail("failed");

    await client.put("q/jobs/id", "second");
    await (await queue.take(options)).fail("failed");

    for (const { id } of await queue.list("failed")) await queue.retry(id);
    assert.deepEqual((await finishJobs(queue, 2)).sort(), ["first", "second"]);
  });

  test("jobs from a cluster with higher revisions are offered before later pushes", async () => {
    const client = newSpace();
    const queue = client.queue("q");
    await queue.push("first");
    await client.put("q/jobs/r00ffffffffff-imported", "imported");

    await queue.push("pushed");
    await client
      .txn()
      .then(await queue.preparePush("prepared"))
      .commit();

    const jobs = await queue.list("waiting", { values: true });
    const values = jobs.map(({ value }) => Buffer.from(value ?? []).toString());
    assert.deepEqual(values, ["first", "imported", "pushed", "prepared"]);
  });

  test("a note whose value is still missing keeps its job", async () => {
    const client = newSpace();
    const queue = client.queue("q");
    await client.put("q/not-before/000000000001-id", "");
    const taken = queue.take(long);
    await untilKeyCount(client, "q/not-before/000000000001", 0);

    await client.put("q/values/id", "imported");

    await using job = await taken;
    assert.equal(job.value, "imported");
  });

  test("the jobs of release 0.18.0 are offered in their order, with their attempts", async () => {
    const client = newSpace();
    const queue = client.queue("q");
    // Three clients of 0.18.0 took turns to push 100 jobs. Job 0 was then returned twice, and job 1 once.
    const path = new URL("release-0.18.0.jsonl", import.meta.url);
    for (const line of readFileSync(path, "utf8").trim().split("\n")) {
      const writes = Object.entries<string>(JSON.parse(line));
      await client
        .txn()
        .then(...writes.map(([key, value]) => op.put(key, value)))
        .commit();
    }
    await queue.push("100");

    const jobs = [await queue.take(long), await queue.take(long)];
    assert.deepEqual(
      jobs.map(({ attempts }) => attempts),
      [3, 2],
    );
    for (const job of jobs) await job.release();

    const stop = new AbortController();
    const values: string[] = [];
    const collect = ({ value }: { value: string }): void => {
      if (values.push(value) === 101) stop.abort();
    };
    await client.queue("q").work(collect, { ...long, concurrency: 4, signal: stop.signal });
    assert.deepEqual(values, numbers(101));
  });

  test("a delayed job is offered at its time, and wakes an idle worker", async (t) => {
    const client = newSpace();
    const queue = client.queue("q");
    await queue.push("in two hours", { delay: 2 * hour });
    await queue.push("in an hour", { delay: hour });
    const taken = queue.take(long);
    await untilKeyCount(client, "q/idle-workers/", 1);

    await queue.push("soon", { delay: 0.05 });
    const job = await taken;
    await job.done();
    assert.equal(job.value, "soon");

    t.mock.method(realTime, "wallMs", () => Date.now() + 1_000 * hour);
    assert.deepEqual(await queue.counts(), { ...noJobs, waiting: 1, delayed: 1 });
    assert.deepEqual(await finishJobs(queue, 1), ["in an hour"]);
  });

  test("fail backs off, stores the value once, and keeps the job after its last attempt", async (t) => {
    const client = newSpace();
    const queue = client.queue("q");
    let nowMs = Date.now();
    t.mock.method(realTime, "wallMs", () => nowMs);
    const id = await queue.push("job");

    for (const seconds of [1, 2, 4]) {
      await (await queue.take({ ...long, attemptsMax: 4 })).fail(new Error("refused"));
      const [{ dueMs = 0 } = {}] = await queue.list("delayed");
      assert.ok(dueMs >= nowMs + 1_000 * seconds && dueMs <= nowMs + 1_250 * seconds);
      nowMs = dueMs;
    }
    const last = await queue.take({ ...long, attemptsMax: 4 });
    loseNextWrite(client);
    await last.fail("x".repeat(5_000));

    const [failed] = await queue.list("failed");
    assert.deepEqual([failed?.id, failed?.attempts, failed?.error?.length], [id, 4, 1_000]);
    assert.equal((await client.get(`q/values/${id}`))?.version, 1);
    assert.deepEqual(await queue.counts(), { ...noJobs, failed: 1 });

    loseNextWrite(client);
    assert.equal(await queue.retry(id), true);
    assert.equal(await queue.retry(id), false);
    assert.equal(await queue.discard(id), false);
    await using again = await queue.take(long);
    assert.deepEqual([again.id, again.value, again.attempts], [id, "job", 1]);
  });

  test("a release with a delay does not count the attempt", async (t) => {
    const client = newSpace();
    const queue = client.queue("q");
    let nowMs = 1_000;
    t.mock.method(realTime, "wallMs", () => nowMs);
    await queue.push("job");
    await (await queue.take(long)).fail("refused", { delay: 0 });

    await (await queue.take(long)).release({ delay: 0 });
    nowMs = 2_000;

    await using job = await queue.take({ ...long, worker: "ann" });
    const [active] = await queue.list("active");
    const expected = { id: job.id, attempts: 2, error: "refused", worker: "ann", since: 2_000 };
    assert.deepEqual(active, { ...expected, dueMs: 1_001, value: undefined });
  });

  test("a prepared push is committed with its transaction or with done", async () => {
    const client = newSpace();
    const queue = client.queue("q");
    await queue.push("0");
    const pushes = [await queue.preparePush("1"), await client.queue("q").preparePush("2")];
    assert.equal((await queue.counts()).waiting, 1);
    await client
      .txn()
      .then(...pushes)
      .commit();

    const job = await queue.take(long);
    await job.done(await queue.preparePush("3"), await queue.preparePush("", { delay: hour }));

    assert.deepEqual(await finishJobs(queue, 3), ["1", "2", "3"]);
    assert.deepEqual(await queue.counts(), { ...noJobs, delayed: 1 });
  });

  test("a transaction pushes its jobs once, and only if it commits", async () => {
    const client = newSpace();
    const queue = client.queue("q");
    let runCount = 0;

    await client.transaction(async (tx) => {
      await tx.get("order");
      runCount++;
      if (runCount === 1) await client.put("order", "changed");
      tx.push(queue, `first of run ${runCount}`);
      tx.push(client.queue("q"), `second of run ${runCount}`);
      tx.push(queue, "delayed", { delay: hour });
    });
    const failing = client.transaction((tx) => {
      tx.push(queue, "abandoned");
      tx.push(client.namespace("other/").queue("q"), "misplaced");
    });

    await assert.rejects(failing, /same namespace as the transaction/);
    assert.deepEqual(await finishJobs(queue, 2), ["first of run 2", "second of run 2"]);
    assert.deepEqual(await queue.counts(), { ...noJobs, delayed: 1 });
  });

  test("a list is paged, and shows each job in one state", async (t) => {
    const client = newSpace();
    const queue = client.queue("q");
    const ids = await Promise.all(numbers(100).map((value) => queue.push(value)));
    await using active = await queue.take(long);
    const dueIds = await Promise.all(numbers(3).map((value) => queue.push(value, { delay: 60 })));
    t.mock.method(realTime, "wallMs", () => Date.now() + 60_000);

    for (const limit of [2, 50]) {
      const jobs: JobInfo[] = [];
      let page: JobInfo[];
      do {
        page = await queue.list("waiting", { limit, after: jobs.at(-1) });
        jobs.push(...page);
      } while (page.length === limit);
      assert.deepEqual(
        jobs.map(({ id }) => id),
        [...dueIds, ...ids.slice(1)],
      );
    }

    const [held] = await queue.list("active");
    assert.deepEqual([held?.id, held?.attempts], [active.id, 1]);
    assert.match(held?.worker ?? "", new RegExp(`:${process.pid}$`));
    assert.deepEqual(await queue.counts(), { ...noJobs, waiting: 102, active: 1 });
  });

  test("a claim that loses its lease aborts lost, and is deleted", async () => {
    const client = newSpace();
    await client.queue("q").push("job");
    const job = await client.queue("q").take(long);
    const claim = await client.get(`q/claims/${job.id}`);

    await Promise.all([once(job.lost, "abort"), client.put(`q/claims/${job.id}`, "no lease")]);

    await job.release();
    assert.equal(await countKeys(client, "q/claims/"), 0);
    assert.equal((await client.timeToLive(claim?.lease ?? 0n)).ttl, -1);
  });
});
