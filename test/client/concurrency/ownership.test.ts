// `lost` reports every loss of a lock or a leadership, and nothing else.
import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import type { Leadership, Lock } from "../../../src/quorlet.ts";
import { withEachServer } from "../../support/servers/clientServers.ts";

/** Long enough that no keep-alive can reveal a loss during a test. */
const ttl = 3_600;

const untilAborted = async (signal: AbortSignal): Promise<unknown> =>
  signal.aborted || once(signal, "abort");

withEachServer(({ client, server }) => {
  const losses: Readonly<Record<string, (holder: Lock | Leadership) => Promise<unknown>>> = {
    "the key is deleted": ({ key }) => client().delete(key),
    "the key is overwritten": ({ key }) => client().put(key, "other"),
    "the key is recreated": async ({ key, lease }) => {
      await client().delete(key);
      await client().put(key, "", { lease: lease.id });
    },
    "another client revokes the lease": ({ lease }) => client().revokeLease(lease.id),
    "the holder revokes the lease": ({ lease }) => lease.revoke(),
  };

  for (const [name, cause] of Object.entries(losses)) {
    test(`the lost signal aborts when ${name}`, async () => {
      const own = server().newClient();
      for (const acquire of [
        () => own.lock(name, { ttl }),
        () => own.tryLock(name, { ttl }),
        () => own.election(name).campaign("me", { ttl }),
      ]) {
        await using holder = (await acquire()) ?? assert.fail("the lock was not released");
        assert.equal(holder.lost.aborted, false);

        await cause(holder);
        await untilAborted(holder.lost);
      }
    });
  }

  test("proclaim() and resign() do not abort the lost signal", async () => {
    const leadership = await client().election("calm").campaign("a", { ttl });
    const watch = client().watch(leadership.key, { filters: ["noPut"] });
    await watch.ready();

    await leadership.proclaim("b");
    await leadership.resign();
    for await (const _ of watch) break;

    assert.equal(leadership.lost.aborted, false);
  });

  test("a lock is reentrant for its lease, and a stale unlock has no effect", async () => {
    const scoped = client().namespace("team/");
    await using lease = await scoped.lease({ ttl });
    await scoped.lock("job", { lease });
    const first = (await scoped.tryLock("job", { lease })) ?? assert.fail("not reentrant");

    await scoped.delete(first.key);
    await untilAborted(first.lost);
    await using second = await scoped.lock("job", { lease });
    await first.unlock();

    assert.ok((await scoped.txn().if(second.held).commit()).succeeded);
    assert.equal(lease.lost.aborted, false);
  });
});
