// The Locks view agrees with the clients and the server that have written the keys.
import assert from "node:assert/strict";
import { test } from "node:test";
import { leaseIdText } from "../../src/base/text/leaseIdText.ts";
import { json } from "../../src/client/codecs/codec.ts";
import { op } from "../../src/client/kv/txn.ts";
import { Cluster } from "../../src/cluster/cluster.ts";
import { enableTestUsers } from "../../src/cluster/testing/users.ts";
import { encode } from "../../src/protocol/proto/message.ts";
import { ownCtl } from "../cli/testEnvironment.ts";
import { retryTransient } from "../support/turns.ts";
import { launch, skip, Tab } from "./browser.ts";

const ttl = 600;
const markup = "<img src=x onerror=alert(1)>";

test("the dashboard shows locks, semaphores and job queues", { skip }, async (t) => {
  await using cluster = await Cluster.start({ members: 1, ui: "write" });
  await using browser = await launch();
  const client = cluster.client();
  await using tab = await Tab.open(browser, `http://${cluster.endpoints[0]}/ui/#/locks`);
  const { page } = tab;

  /** The calls that are still waiting at the end fail with their clients. */
  const leaveWaiting = (call: Promise<unknown>): void => void call.catch(() => {});

  function waitForKeys(prefix: string, count: number): Promise<void> {
    return retryTransient(
      async () => assert.equal((await client.getAll({ prefix }, { countOnly: true })).count, count),
      `${prefix} has ${count} keys`,
    );
  }

  function waitForTags(card: string, tags: readonly string[]): Promise<void> {
    return retryTransient(
      async () => assert.deepEqual(await tab.card(card).locator(".tag").allTextContents(), tags),
      `${card} shows ${tags.join(", ")}`,
    );
  }

  async function putMany(prefix: string, count: number, lease = 0n): Promise<void> {
    for (let first = 0; first < count; first += 100) {
      const puts = Array.from({ length: 100 }, (_, i) =>
        op.put(prefix + (first + i), "", { lease }),
      );
      await client
        .txn()
        .then(...puts)
        .commit();
    }
  }

  await t.test("other programs' folders are not taken for job queues", async () => {
    for (const folder of ["jobs", "claims", "failed-jobs", "invalid", "producers"]) {
      await client.put(`registry/${folder}/1`, "{}");
    }
    await page.reload();
    await tab.waitForText("No job queues, locks, elections or semaphores to show.");
  });

  await t.test("a queue shows its counts and holders, and its producers are no lock", async () => {
    const producers = [client, cluster.client(), cluster.client()];
    for (let i = 0; i < 40; i++) await producers[i % 3]?.queue("resize").push(`${i}`);
    for (let i = 0; i < 5; i++) {
      const job = await client.queue("resize").take({ worker: `host-${i}`, ttl });
      if (i < 2) await job.done();
    }

    await tab.waitForText(/35 waiting\s*3 active\s*0 delayed\s*0 failed/, "resize");
    for (const worker of ["host-2", "host-3", "host-4"]) {
      await tab.waitForText(`held by ${worker} · since`, "resize");
    }
    await client.lock("kafka/producers", { ttl });
    await waitForTags("kafka/producers", ["holder"]);
    assert.equal(await tab.card("resize/producers").count(), 0);
  });

  await t.test("failed jobs show their errors as text, and are retried or discarded", async () => {
    const queue = client.queue("team/mail");
    for (const error of [markup, "mailbox full", "unknown host"]) {
      await queue.push(error);
      const job = await queue.take({ attemptsMax: 1 });
      await job.fail(new Error(error));
    }
    const item = (text: string) => tab.card("team/mail").locator("ol > li", { hasText: text });

    await item("unknown host").getByRole("button", { name: "Discard" }).click();
    await tab.confirm();
    await item("unknown host").waitFor({ state: "detached" });
    await item("mailbox full").getByRole("button", { name: "Retry" }).click();
    await tab.waitForText(/1 waiting\s*0 active\s*0 delayed\s*1 failed/, "team/mail");

    await using retried = await queue.take();
    assert.equal(retried.value, "mailbox full");
    await item(markup).waitFor();
    assert.equal(await page.locator("main img").count(), 0);
  });

  await t.test("a queue of plain puts is found by its worker", async () => {
    await client.put("plain/jobs/a", "not JSON");
    await client.put("plain/jobs/b", "{}");
    await client.queue("plain", json()).take({ ttl });
    await waitForTags("plain", ["active", "invalid"]);
  });

  await t.test("a semaphore shows its limit, its holders, and its waiters in order", async () => {
    const leases: string[] = [];
    for (let i = 1; i <= 5; i++) {
      const caller = cluster.client();
      const lease = await caller.lease({ ttl });
      leases.push(leaseIdText(lease.id));
      leaveWaiting(caller.semaphore("uploads", 2).acquire({ lease }));
      await waitForKeys("uploads/", i);
    }
    await client.semaphore("uploads/eu", 1).acquire({ ttl });

    await waitForTags("uploads/eu", ["holder"]);
    await waitForTags("uploads", ["holder", "holder", "waiting", "waiting", "waiting"]);
    await tab.waitForText("semaphore · limit 2 · 3 waiting", "uploads");
    assert.deepEqual(await tab.card("uploads").getByRole("link").allTextContents(), leases);

    await client.put("uploads/eu/config", "x");
    await assert.rejects(client.semaphore("uploads/eu", 1).acquire(), /must have the same limit/);
    await tab.waitForText("New calls fail, because the value of uploads/eu/config", "uploads/eu");
  });

  await t.test("a later key under a lock's name is no waiter", async () => {
    const stop = new AbortController();
    const command = ownCtl({
      tool: "quorlet",
      args: ["lock", "app", `--endpoints=${cluster.endpoints[0]}`],
      interrupted: stop.signal,
    });
    await waitForKeys("app/", 1);
    const { id } = await client.lease({ ttl });
    const request = encode("v3lockpb.LockRequest", { name: "app", lease: id });
    const waiter = cluster.asOwner((channel) => channel.unary("/v3lockpb.Lock/Lock", request));
    await waitForKeys("app/", 2);
    await client.put("app/config", "x");

    await page.reload();
    await waitForTags("app", ["holder", "waiting"]);
    await tab.waitForText("lock · 1 waiting", "app");

    stop.abort();
    await Promise.all([command, waiter]);
    await waitForTags("app", ["holder"]);
    await tab.waitForText(leaseIdText(id), "app");
  });

  await t.test("a nested lock is held on its own, and blocks only later callers", async () => {
    await client.lock("reports", { ttl });
    await client.lock("reports/daily", { ttl });
    await waitForTags("reports/daily", ["holder"]);
    await waitForTags("reports", ["holder"]);

    leaveWaiting(client.lock("reports", { ttl }));
    await waitForTags("reports", ["holder", "Blocked by", "waiting"]);
  });

  await t.test("a lock behind other keys has no holder until they are deleted", async () => {
    const replica = await client.lock("db/replica", { ttl });
    await client.put("db/x", "x");
    const acquired = client.lock("db", { ttl });

    await waitForTags("db", ["Blocked by", "waiting"]);
    await tab.waitForText(/Blocked by\s*db\/replica\/\w+\s*and 1 other key/, "db");
    await replica.unlock();
    await tab.waitForText(/^Blocked by\s*db\/x$/, "db");

    await client.delete("db/x");
    await acquired;
    await waitForTags("db", ["holder"]);
  });

  await t.test("an election behind many other keys shows its candidate", async () => {
    await putMany("chief/config/", 100);
    leaveWaiting(client.election("chief").campaign(markup, { ttl }));

    await tab.card("chief").getByRole("button", { name: "Show as election" }).click();
    await waitForTags("chief", ["Blocked by", "waiting"]);
    await tab.waitForText(markup, "chief");
    assert.equal(await client.election("chief").leader(), undefined);
  });

  await t.test("a lock with a large lease is shown, and omitted keys are counted", async () => {
    const lease = await client.lease({ ttl });
    await putMany("sessions/", 2_100, lease.id);
    await client.lock("large", { lease });
    await waitForTags("large", ["holder"]);

    await putMany("large/data/", 5_000);
    await tab.waitForText("Waiters among the other 1 are not shown.", "large");
  });

  await t.test("the view fits a phone", async () => {
    await page.setViewportSize({ width: 360, height: 740 });
    assert.equal(await page.evaluate("document.documentElement.scrollWidth"), 360);
  });

  await t.test("a user who may read one prefix sees only what is under it", async () => {
    await client.lock("team/lock", { ttl });
    await client.semaphore("team/slots", 3).acquire({ ttl });
    const users = { root: { password: "r" }, ann: { password: "a", read: ["team/"] } };
    await cluster.asOwner((channel) => enableTestUsers(channel, users));

    await tab.logIn("ann", "a");
    await tab.waitForText(markup, "team/mail");
    await tab.card("team/slots").waitFor();
    const titles = await page.getByRole("heading", { level: 2 }).allTextContents();
    assert.deepEqual(titles, ["team/mail", "team/lock", "team/slots"]);
    assert.equal(await tab.button(/Retry|Discard/).count(), 0);
  });
});
