// Queues in a cluster that is full or unavailable.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { errNoLeader, errNoSpace, errPermissionDenied } from "../../../src/base/errors.ts";
import { type Client, Cluster, type Job } from "../../../src/quorlet.ts";
import { retryTransient, turnsUntil } from "../../support/turns.ts";
import { interceptClient } from "../interceptedClient.ts";
import { finishJobs, interceptCommits, long, startWork, untilKeyCount } from "./support.ts";

let cluster: Cluster;
let client: Client;

before(async () => {
  cluster = await Cluster.start({ members: 1 });
  client = cluster.client();
});
after(() => cluster.close());

/** @returns the number of pushes that the quota has accepted. */
async function fill(push: (count: number) => Promise<unknown>): Promise<number> {
  for (let count = 0; ; count++) {
    try {
      await push(count);
    } catch (error) {
      assert.match(`${error}`, /quota exceeded/);
      return count;
    }
  }
}

const producers: Record<string, (name: string) => Promise<unknown>> = {
  push: (name) => client.queue(name).push("job"),
  "tx.push": (name) => client.transaction((tx) => tx.push(client.queue(name), "job")),
};

for (const [name, push] of Object.entries(producers)) {
  test(`a quota of keys that ${name} keeps full can be drained`, async (t) => {
    t.mock.method(process, "emitWarning", () => {});
    await client.quotas.set(`${name}/`, { keys: 20 });
    const queue = client.queue(name);
    let count = await fill(() => push(name));
    assert.ok(count >= 15);

    for (let round = 0; round < 10; round++) {
      await finishJobs(queue, 1);
      count += (await fill(() => push(name))) - 1;
    }

    await finishJobs(queue, count);
    await push(name);
  });
}

test("work keeps room for itself beside plain puts, and reports the full quota", async () => {
  await client.quotas.set("plain/", { keys: 20 });
  const queue = client.queue("plain");
  const idle = startWork(queue, () => {});
  await untilKeyCount(client, "plain/idle-workers/", 1);
  await idle.stop();
  await fill((count) => client.put(`plain/jobs/${count}`, "job"));

  const worker = startWork(queue, () => {}, { concurrency: 8 });
  await untilKeyCount(client, "plain/jobs/", 0);
  await worker.stop();

  assert.match(`${worker.errors[0]}`, /quota exceeded/);
});

/** Runs a worker whose producer refills the quota with plain puts after each of its requests. */
async function workBesidePuts(
  name: string,
  handle: (job: Job<string>) => unknown,
  attemptsMax = 15,
) {
  let putCount = 0;
  const refill = () => fill(() => client.put(`${name}/jobs/${1_000 + putCount++}`, "job"));
  await client.quotas.set(`${name}/`, { keys: 20 });
  await client.put(`${name}/jobs/0`, "job");

  const other = cluster.client();
  interceptCommits(other, async ({ results }) => {
    if (results.some(({ kind }) => kind !== "range")) await refill();
  });
  const queue = other.queue(name);
  return { queue, worker: startWork(queue, handle, { concurrency: 3, attemptsMax }) };
}

test("plain puts cannot take the room that a worker needs in a quota of keys", async () => {
  let doneCount = 0;
  const { worker } = await workBesidePuts("refilled", () => doneCount++);

  await turnsUntil(() => doneCount >= 8, "jobs are finished");
  await worker.stop();
});

test("a quota of keys that plain puts keep full drains once the handler stops failing", async () => {
  let runCount = 0;
  const { worker } = await workBesidePuts("recovering", async (job) => {
    runCount++;
    if (runCount <= 5) await job.fail("the service is down", { delay: 0 });
  });

  await turnsUntil(() => runCount >= 14, "jobs are finished");
  await worker.stop();
});

test("discarding the failed jobs that have used up the reserve lets a worker continue", async () => {
  const { queue, worker } = await workBesidePuts("discarding", () => assert.fail("refused"), 1);

  await untilKeyCount(client, "discarding/failed-jobs/", 3);
  await untilKeyCount(client, "discarding/claims/", 0);

  const [failed] = await queue.list("failed");
  await queue.discard(failed?.id ?? "");

  await untilKeyCount(client, "discarding/failed-jobs/", 4);
  await worker.stop();
});

test("a queue drains although its quota of keys was set below its size", async () => {
  const queue = client.queue("lowered");
  for (let count = 0; count < 4; count++) await queue.push("job");
  await client.quotas.set("lowered/", { keys: 1 });

  const worker = startWork(queue, () => {});
  await untilKeyCount(client, "lowered/jobs/", 0);
  await worker.stop();
});

test("a quota of bytes drains as the history is compacted, although a failure does not fit", async () => {
  await client.quotas.set("bytes/", { bytes: 200_000 });
  const queue = client.queue("bytes");
  await queue.push("large".repeat(10_000));
  await fill(() => queue.push("x".repeat(10_000)));
  await fill(() => queue.push("small"));
  const handle = ({ value }: Job<string>): void => {
    if (value.startsWith("large")) throw new Error("refused");
  };

  const worker = startWork(queue, handle, { attemptsMax: 1 });
  await retryTransient(async () => {
    await client.compact((await client.put("other", "")).header.revision, { physical: true });
    const { waiting, active, failed } = await queue.counts();
    assert.deepEqual([waiting, active, failed], [0, 0, 1]);
  }, "the queue is drained");
  await worker.stop();

  const [failed] = await queue.list("failed");
  assert.deepEqual([failed?.attempts, failed?.error], [1, "refused"]);
});

for (const failure of [errNoSpace, errNoLeader]) {
  test(`work reports and outlasts "${failure.message}"`, async () => {
    const intercepted = interceptClient(cluster);
    using other = intercepted.client;
    const name = `outlasting ${failure.code}`;
    const worker = startWork(other.queue(name), () => {});
    await untilKeyCount(client, `${name}/idle-workers/`, 1);

    intercepted.failureOf = (path) => (path.endsWith("/Txn") ? failure : undefined);
    await client.queue(name).push("job");
    await turnsUntil(() => worker.errors.length > 0, "the error is reported");
    intercepted.failureOf = () => undefined;

    await untilKeyCount(client, `${name}/jobs/`, 0);
    await worker.stop();
    assert.equal(worker.errors[0]?.message, failure.message);
  });
}

test("without onError, work warns; and it rejects if trying again cannot help", async (t) => {
  const warn = t.mock.method(process, "emitWarning", () => {});
  const intercepted = interceptClient(cluster);
  using other = intercepted.client;
  const failures = [errNoSpace, errPermissionDenied];
  intercepted.failureOf = () => failures.shift();

  const working = other.queue("denied").work(() => {}, long);

  await assert.rejects(working, { code: errPermissionDenied.code, operation: 'work "denied"' });
  assert.deepEqual(warn.mock.calls[0]?.arguments[1], { code: "QUORLET_WORKER" });
});
