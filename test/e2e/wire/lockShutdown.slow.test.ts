// A member that stops removes the keys of the calls that wait for a lock.
import assert from "node:assert/strict";
import { test } from "node:test";
import { ProcessCluster } from "../../../bench/harness/processCluster.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { Cluster } from "../../../src/quorlet.ts";
import { retryTransient } from "../../support/turns.ts";

const name = btoa("job");

async function post(
  endpoint: string,
  path: string,
  fields: object,
): Promise<{ count?: string; message?: string }> {
  const body = JSON.stringify(fields);
  return (await fetch(`http://${endpoint}/v3/${path}`, { method: "POST", body })).json() as object;
}

const keysAt = async (endpoint: string, options = {}): Promise<number> =>
  Number(
    (await post(endpoint, "kv/range", { key: name, range_end: btoa("job0"), ...options })).count,
  );

/** Acquires the lock, and lets two calls wait for it: one with a lease, and one without. */
async function queueAt(endpoint: string): Promise<{ errors: Promise<unknown[]> }> {
  for (const id of [1, 2]) await post(endpoint, "lease/grant", { ID: id, TTL: 600 });
  await post(endpoint, "lock/lock", { name, lease: 1 });
  const calls = [2, 0].map((lease) => post(endpoint, "lock/lock", { name, lease }));
  await retryTransient(async () => assert.equal(await keysAt(endpoint), 3), "two calls wait");
  return { errors: Promise.all(calls.map(async (call) => (await call).message)) };
}

const stopped = Array(2).fill("etcdserver: server stopped");

test("SIGTERM removes the keys of waiting calls, and ends the member without a quorum too", {
  timeout: 120_000,
  skip: process.platform === "win32" && "needs POSIX signals",
}, async () => {
  await using cluster = await ProcessCluster.start({ members: 2 });
  const first = cluster.member(0);
  const second = cluster.member(1);
  const { errors } = await queueAt(first.endpoint);
  const last = post(second.endpoint, "lock/lock", { name });
  await retryTransient(async () => assert.equal(await keysAt(second.endpoint), 4), "a third waits");

  await cluster.stop(0);
  assert.deepEqual(await errors, stopped);
  assert.doesNotMatch(cluster.output, /may remain/);
  const count = async (): Promise<void> =>
    assert.equal(await keysAt(second.endpoint, { serializable: true }), 2);
  await retryTransient(count, "the other member applies the deletions");

  await cluster.stop(1);
  assert.equal((await last).message, stopped[0]);
  assert.equal(second.child.ending, "ended with 0");
  assert.match(cluster.output, /may remain until their leases expire/);
});

test("Cluster.close removes the keys of waiting calls from its data directory", async () => {
  const options = { members: 3, dataDir: tempDir() };
  {
    await using cluster = await Cluster.start(options);
    const { errors } = await queueAt(cluster.endpoints[0] ?? assert.fail());

    await cluster.close();
    assert.deepEqual(await errors, stopped);
  }

  await using cluster = await Cluster.start(options);
  assert.equal(await keysAt(cluster.endpoints[0] ?? assert.fail()), 1);
});
