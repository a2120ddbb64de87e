// In a call that waits, the timeout of one request ends only that attempt.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { errPermissionDenied, errTimeout } from "../../../src/base/errors.ts";
import { deadlineExceeded } from "../../../src/client/callError.ts";
import { Client } from "../../../src/client/client.ts";
import { asUser } from "../../../src/client/connection/authChannel.ts";
import type { CallOptions } from "../../../src/client/connection/channel.ts";
import { Cluster } from "../../../src/quorlet.ts";
import { interceptClient } from "../interceptedClient.ts";

const ttl = 3_600;
let cluster: Cluster;

before(async () => {
  cluster = await Cluster.start({ members: 1 });
});
after(() => cluster.close());

const isStream = (path: string): boolean => /\/(Watch|LeaseKeepAlive)$/.test(path);

const calls: Record<string, (client: Client, name: string) => Promise<unknown>> = {
  lease: (client) => client.lease({ ttl }),
  withLock: (client, name) => client.withLock(name, () => {}, { ttl }),
  "lock and unlock with a given lease": async (client, name) => {
    await using lease = await client.lease({ ttl });
    const lock = await client.lock(name, { lease });
    await lock.unlock();
    assert.equal(await cluster.client().get(lock.key), undefined);
  },
  "campaign, proclaim and resign": async (client, name) => {
    const leadership = await client.election(name).campaign("first", { ttl });
    await leadership.proclaim("second");
    await leadership.resign();
  },
  observe: async (client, name) => {
    await using _leadership = await cluster.client().election(name).campaign("first", { ttl });
    for await (const _leader of client.election(name).observe()) break;
  },
  "semaphore.run": (client, name) => client.semaphore(name, 2).run(() => {}, { ttl }),
  "push, take and done": async (client, name) => {
    await client.queue(name).push("job");
    const job = await client.queue(name).take({ ttl });
    await job.done();
  },
  register: async (client, name) => {
    const registration = await client.register(name, "up", { ttl });
    await registration.close();
  },
  follow: async (client, name) => {
    for await (const _batch of client.follow(name)) break;
  },
};

for (const [title, call] of Object.entries(calls)) {
  test(`the timeout of any one request does not fail ${title}`, async () => {
    for (let lateIndex = 1; ; lateIndex++) {
      const intercepted = interceptClient(cluster);
      using client = intercepted.client;
      let count = 0;
      intercepted.failureOf = (path) => {
        if (isStream(path)) return undefined;
        count++;
        return count === lateIndex ? deadlineExceeded(true) : undefined;
      };

      await call(client, `${title} ${lateIndex}`);

      if (count < lateIndex) return;
    }
  });
}

test("a given timeout ends a call whose attempts keep timing out", async () => {
  const intercepted = interceptClient(cluster);
  using client = intercepted.client;
  intercepted.failureOf = () => deadlineExceeded(true);

  const options = { ttl, timeoutMs: 50 };
  await assert.rejects(client.lease(options), { reason: "deadline", maybeApplied: true });
  await assert.rejects(client.lock("late", options), { reason: "deadline", maybeApplied: false });
});

test("a revocation fails at its first timeout, so that a script ends", async () => {
  const intercepted = interceptClient(cluster);
  using client = intercepted.client;
  const lease = await client.lease({ ttl });
  const failures = [deadlineExceeded(true), deadlineExceeded(true)];
  intercepted.failureOf = (path) => (isStream(path) ? undefined : failures.shift());

  await assert.rejects(lease.revoke(), { reason: "deadline", maybeApplied: true });
  await assert.rejects(client.revokeLease(lease.id), { reason: "deadline", maybeApplied: true });
});

test("a login that times out is repeated only within the given timeout of a call", async (t) => {
  const real = cluster.connect();
  const send = real.unary.bind(real);
  let lateLogins = 2;
  t.mock.method(real, "unary", (path: string, message: Uint8Array, options?: CallOptions) => {
    if (!path.endsWith("/Authenticate") || lateLogins === 0) return send(path, message, options);
    lateLogins--;
    return Promise.reject(deadlineExceeded());
  });
  const channel = Object.assign(real, { header: (): void => {} });
  using client = new Client(asUser(channel, { user: "ann", password: "secret" }));

  await assert.rejects(client.get("missing"), { reason: "deadline" });
  assert.equal(await client.get("missing", { timeoutMs: 60_000 }), undefined);
  assert.equal(lateLogins, 0);
});

test("a grant with an unknown outcome does not set maybeApplied in the call that needs the lease", async () => {
  const intercepted = interceptClient(cluster);
  using client = intercepted.client;
  const failures = [errTimeout, errPermissionDenied];
  intercepted.failureOf = () => failures.shift();

  await assert.rejects(client.lock("denied"), { reason: "refused", maybeApplied: false });
});

for (const hasOwnLease of [true, false]) {
  const kind = hasOwnLease ? "its own" : "a given";
  test(`the release of a lock with ${kind} lease ends in a silent cluster once the TTL has elapsed`, async () => {
    const intercepted = interceptClient(cluster);
    using client = intercepted.client;
    const options = hasOwnLease ? { ttl } : { lease: await client.lease({ ttl }) };
    const lock = await client.lock(`silent ${kind}`, options);
    let attempts = 0;
    intercepted.failureOf = (path) => {
      if (isStream(path)) return undefined;
      attempts++;
      if (attempts === 3) lock.lease.deadlineMs = 0;
      return deadlineExceeded(true);
    };

    await lock.unlock();

    assert.equal(attempts, 3);
  });
}
