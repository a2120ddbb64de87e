// The end of an `await using` block neither waits for an outage nor replaces the block's result.
import assert from "node:assert/strict";
import { test } from "node:test";
import { errNoLeader } from "../../../src/base/errors.ts";
import type { Client } from "../../../src/quorlet.ts";
import { startCluster } from "../../support/servers/pooledCluster.ts";
import { retryTransient } from "../../support/turns.ts";
import { interceptClient } from "../interceptedClient.ts";

const ttl = 3_600;

const acquisitions: readonly ((client: Client) => Promise<AsyncDisposable>)[] = [
  (client) => client.lease({ ttl }),
  (client) => client.lock("lock", { ttl }),
  (client) => client.election("election").campaign("value", { ttl }),
];

test("a lease, a lock and a leadership leave the result of their block alone in an outage", async () => {
  await using cluster = await startCluster({ members: 1 });

  const results = acquisitions.map(async (acquire) => {
    const proxy = await cluster.proxy();
    await using _held = await acquire(proxy.client());
    await proxy.isolate();
    return "result";
  });

  assert.deepEqual(await Promise.all(results), ["result", "result", "result"]);
});

test("the release of a lease, a lock and a leadership continues after the end of their block", async () => {
  await using cluster = await startCluster({ members: 1 });
  const intercepted = interceptClient(cluster);
  const { client } = intercepted;
  const held = await Promise.all(acquisitions.map((acquire) => acquire(client)));

  intercepted.failureOf = () => errNoLeader;
  await Promise.all(held.map((resource) => resource[Symbol.asyncDispose]()));
  intercepted.failureOf = () => undefined;

  const checkLeases = async () => assert.deepEqual(await client.leases(), []);
  await retryTransient(checkLeases, "the leases are revoked");
});
