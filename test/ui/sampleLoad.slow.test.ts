// The sample load of a development cluster, in a real browser.
import assert from "node:assert/strict";
import { test } from "node:test";
import { utf8Text } from "../../src/base/bytes.ts";
import { Cluster } from "../../src/cluster/cluster.ts";
import { enableTestUsers } from "../../src/cluster/testing/users.ts";
import { launch, skip, Tab } from "./browser.ts";

const prefix = "sample-load/";

test("the dashboard runs a sample load", { skip }, async (t) => {
  await using cluster = await Cluster.start({ ui: "write" });
  const browser = await launch();
  t.after(() => browser.close());
  const leader = await cluster.leader();
  const client = cluster.client({ retryForMs: 30_000 });
  await using tab = await Tab.open(browser, `http://${leader.endpoint}/ui/`, {
    reducedMotion: "reduce",
  });

  async function waitForPut(): Promise<{ key: string; lease: bigint }> {
    const signal = AbortSignal.timeout(60_000);
    for await (const { kind, pair } of client.watch({ prefix }, { signal })) {
      if (kind === "put") return { key: utf8Text(pair.key), lease: pair.lease };
    }
    assert.fail("the watch ended");
  }

  await t.test("nothing is written until the button is pressed", async () => {
    await tab.waitForText(prefix, "Recent activity");
    assert.deepEqual(await client.leases(), []);
    assert.equal((await client.getAll({ prefix })).count, 0);

    await tab.button("Start sample load").click();
    await tab.waitForText(/^revision \d+$/, "Changed keys");
    await tab.waitForText("Sample load latency");
    await tab.waitForText(/^1 write$/, "Recent activity");
    assert.notEqual((await waitForPut()).lease, 0n);
  });

  await t.test("the load continues after its lease has ended", async () => {
    const { lease } = await waitForPut();
    await client.revokeLease(lease);
    while ((await waitForPut()).lease === lease);
  });

  await t.test("the load and the simulator outlive the leader that served the page", async () => {
    // The page loads the simulator's worker in advance.
    if (tab.page.workers().length === 0) await tab.page.waitForEvent("worker");

    await tab.button(new RegExp(`^${leader.name}`)).click();
    await tab.button("Kill").click();
    await tab.button(new RegExp(`^${leader.name} down`)).waitFor();
    await cluster.leader({ except: leader.name });

    await tab.visit("Simulator");
    await tab.card("A tour of Raft").waitFor();
    await waitForPut();
    await tab.visit("Cluster");
  });

  await t.test("stopping removes the sample keys, but not one that a user wrote", async () => {
    const { key } = await waitForPut();
    await client.put(key, "mine", { repeatable: true });
    const directory = key.slice(0, -1);
    while ((await waitForPut()).key.startsWith(directory));

    await tab.button("Stop sample load").click();
    while ((await client.getAll({ prefix })).count > 1);
    assert.equal((await client.get(key))?.text(), "mine");
  });

  await t.test("an exceeded quota is shown until it is removed", async () => {
    await client.quotas.set(prefix, { keys: 1 });
    await tab.button("Start sample load").click();
    await tab.waitForText(/cannot write and is retrying: .*quota/);

    await client.quotas.remove(prefix);
    await tab.page.getByText("cannot write and is retrying").waitFor({ state: "detached" });
    await waitForPut();
  });

  await t.test("the load stops after ten minutes and reports it", async () => {
    await tab.page.evaluate("{ const now = Date.now; Date.now = () => now() + 600_000; void 0; }");
    await tab.waitForText("The sample load stopped after 10 minutes");
  });

  await t.test(
    "the load stops for a login, and is offered to a user who may write its keys",
    async () => {
      await tab.button("Start sample load").click();
      const users = {
        root: { password: "r" },
        bob: { password: "b", read: [prefix], write: [prefix] },
      };
      await leader.restart();
      await cluster.asOwner((channel) => enableTestUsers(channel, users));
      await tab.waitForText("The sample load stopped because");

      await tab.logIn("bob", "b");
      await tab.button("Start sample load").click();
      await tab.waitForText(/^1 write$/, "Recent activity");
    },
  );
});
