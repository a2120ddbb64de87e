// Leases, locks and elections of the client.
import assert from "node:assert/strict";
import { test } from "node:test";
import { LeaseId } from "../../../src/base/brand.ts";
import { type EtcdError, StatusCode } from "../../../src/base/errors.ts";
import { queueKey } from "../../../src/base/queueKeys.ts";
import type { Client } from "../../../src/client/client.ts";
import { compare, op } from "../../../src/client/kv/txn.ts";
import { withEachServer } from "../../support/servers/clientServers.ts";
import { turnsUntil } from "../../support/turns.ts";

const aborted = (signal: AbortSignal): Promise<unknown> =>
  new Promise((resolve) => signal.addEventListener("abort", () => resolve(signal.reason)));

withEachServer(({ client, server }) => {
  test("a lease is granted, reports its TTL, and deletes its keys when revoked", async () => {
    const lease = await client().lease({ ttl: 30 });
    await client().put("leased", "v", { lease: lease.id });

    const time = await lease.timeToLive({ keys: true });
    assert.equal(time.grantedTtl, 30);
    assert.ok(time.ttl > 0 && time.ttl <= 30);
    assert.deepEqual(time.keys.map(String), [String(new TextEncoder().encode("leased"))]);

    await lease.revoke();
    assert.equal(await client().get("leased"), undefined);
    assert.equal((await lease.timeToLive()).ttl, -1);
    assert.equal(lease.lost.aborted, false, "it was ended, not lost");

    const chosen = await client().lease({ ttl: 30, id: 77n });
    assert.equal(chosen.id, 77n);
    await assert.rejects(
      client().lease({ ttl: 30, id: 77n }),
      (error: EtcdError) => error.code === StatusCode.failedPrecondition,
    );
    await chosen.revoke();
  });

  test("the holder of a lease is notified when it is lost", async () => {
    const lease = await client().lease({ ttl: 8 });
    const reported = aborted(lease.lost);

    await client().revokeLease(lease.id);
    assert.match(String(await reported), /requested lease not found/);
  });

  test("twenty clients acquire a lock one at a time, in the order of their keys", async () => {
    const clients = Array.from({ length: 4 }, () => server().newClient());
    let inside = 0;
    const revisions: number[] = [];
    const hold = async (i: number): Promise<void> => {
      const lock = await (clients[i % clients.length] ?? client()).lock("contended", { ttl: 30 });
      assert.equal(++inside, 1, "one at a time");
      revisions.push(lock.revision);
      // Fencing: an earlier holder can no longer write.
      const guard = compare("fence").value("<", String(lock.revision).padStart(12, "0"));
      const value = String(lock.revision).padStart(12, "0");
      const { succeeded } = await client().txn().if(guard).then(op.put("fence", value)).commit();
      assert.ok(succeeded);
      inside--;
      await lock.unlock();
    };

    await client().put("fence", "");
    await Promise.all(Array.from({ length: 20 }, (_, i) => hold(i)));

    assert.deepEqual(
      revisions,
      revisions.toSorted((a, b) => a - b),
    );
    assert.equal(new Set(revisions).size, 20);
    assert.equal((await client().getAll({ prefix: "contended/" })).count, 0, "nothing is left");

    for (const other of clients) other.close();
  });

  test("a waiter that aborts leaves the lock queue, and a crashed one is skipped", async () => {
    const first = await client().lock("line", { ttl: 30 });
    assert.equal(Buffer.from(first.key).toString(), `line/${first.lease.id.toString(16)}`);

    const abort = new AbortController();
    const second = client().lock("line", { ttl: 30, signal: abort.signal });
    const lines = async () => (await client().getAll({ prefix: "line/" })).count;
    while ((await lines()) < 2);

    abort.abort();
    await assert.rejects(second, (error: EtcdError) => error.code === StatusCode.canceled);
    assert.equal(await lines(), 1);

    // A waiter whose lease is revoked while it waits.
    const lease = await client().lease({ ttl: 30 });
    const third = assert.rejects(
      client().lock("line", { lease }),
      /lease not found/,
      "the key is checked when the lock is granted",
    );
    while ((await lines()) < 2);
    await client().delete(queueKey(Buffer.from("line"), LeaseId(lease.id)));

    await first.unlock();
    await third;
    await lease.revoke();
  });

  test("closing a client notifies the holders of its leases and locks", async () => {
    for (const close of [(own: Client) => own.close(), undefined]) {
      const own = server().newClient();
      const lock = await own.lock("closing", { ttl: 30 });
      const lease = await own.lease({ ttl: 30 });
      const leadership = await own.election("closing-too").campaign("me", { ttl: 30 });

      close?.(own);
      const isLost = close !== undefined;
      for (const { lost } of [lock, lease, leadership]) assert.equal(lost.aborted, isLost);

      for (const leave of [() => lock.unlock(), () => leadership.resign()]) {
        await leave();
        await leave();
      }

      if (isLost) {
        // What the closed client left behind, for the next round.
        await client().delete({ prefix: "closing" });
        continue;
      }
      await lease.revoke();
      await lease.revoke();
      own.close();
    }
  });

  test("a waiter whose lease expires rejoins the lock queue with a new lease", async () => {
    const first = await client().lock("long", { ttl: 30 });
    const leading = await client().election("long-lead").campaign("one", { ttl: 30 });
    const second = client().lock("long", { ttl: 8 });
    const next = client().election("long-lead").campaign("two", { ttl: 8 });
    const otherClient = server().newClient();

    for (const [prefix, own] of [
      ["long/", first.lease.id],
      ["long-lead/", leading.lease.id],
    ] as const) {
      const other = async () =>
        (await client().getAll({ prefix })).pairs.find(({ lease }) => lease !== own)?.lease;
      let id = await other();
      while (id === undefined) id = await other();

      await otherClient.revokeLease(id);
      let again = await other();
      while (again === undefined) again = await other();
      assert.notEqual(again, id);
    }

    await first.unlock();
    await leading.resign();
    await (await second).unlock();
    await (await next).resign();
    otherClient.close();
  });

  test("an election has one leader, whose value the other candidates read and observe", async () => {
    const election = client().election("election");
    assert.equal(await election.leader(), undefined);

    const stop = new AbortController();
    const seen: string[] = [];
    const observing = (async () => {
      for await (const pair of election.observe({ signal: stop.signal })) seen.push(pair.text());
    })();

    const one = await election.campaign("one", { ttl: 30 });
    await turnsUntil(() => seen.includes("one"), "the first is seen");

    const waiting = client().election("election").campaign("two", { ttl: 30 });
    await one.proclaim("one again");
    assert.equal((await election.leader())?.text(), "one again");
    await turnsUntil(() => seen.includes("one again"), "what it says is seen");

    const dead = await server().cluster?.leader();
    await dead?.kill();
    await one.resign();
    const two = await waiting;
    assert.ok(two.revision > one.revision);
    await turnsUntil(() => seen.includes("two"), "the next is seen", 30_000);
    assert.deepEqual(seen, ["one", "one again", "two"]);

    await assert.rejects(one.proclaim("too late"), /not leader/);

    await two.resign();
    stop.abort();
    await assert.rejects(observing, /canceled/);
    await dead?.restart();
  });
});
