// Back and a reload return to what the user saw, and a copied address opens the same view.
import assert from "node:assert/strict";
import { test } from "node:test";
import { op } from "../../src/client/kv/txn.ts";
import { Cluster } from "../../src/cluster/cluster.ts";
import { retryTransient } from "../support/turns.ts";
import { launch, skip, Tab } from "./browser.ts";

test("the dashboard keeps the user's place", { skip }, async (t) => {
  await using cluster = await Cluster.start({ members: 1, ui: "read" });
  const browser = await launch();
  t.after(() => browser.close());
  const client = cluster.client();
  const url = `http://${cluster.endpoints[0]}/ui/#`;
  await using tab = await Tab.open(browser, url);
  const { page } = tab;

  const row = (name: string | RegExp) => page.getByRole("treeitem", { name, exact: true });
  const changedKeys = () => tab.card("Changes").getByRole("link").allTextContents();

  async function watch(prefix: string): Promise<void> {
    await tab.field("Prefix").fill(prefix);
    await tab.field("Prefix").press("Enter");
    await tab.waitForText("Waiting for a change…");
  }

  async function putMany(prefix: string, from: number, count: number): Promise<void> {
    const puts = Array.from({ length: count }, (_, i) => op.put(`${prefix}${from + i}`, "v"));
    await client
      .txn()
      .then(...puts)
      .commit();
  }

  await t.test(
    "Back returns to a watch with its events, and with those that it missed",
    async () => {
      await client.put("app/before", "");
      await tab.visit("Watch");
      await watch("app/");
      await client.put("app/a", "secret");
      await tab.card("Changes").getByRole("link", { name: "app/a" }).click();
      await tab.waitForText("secret", "Value");
      await client.put("app/b", "");

      await page.goBack();
      await tab.waitForText("2 events");
      assert.deepEqual(await changedKeys(), ["app/b", "app/a"]);
      assert.equal(await tab.field("Prefix").inputValue(), "app/");
      assert.doesNotMatch(await page.evaluate("JSON.stringify(sessionStorage)"), /secret/);
    },
  );

  await t.test("a reload watches the latest prefix, and keeps the count of events", async () => {
    await watch("job?/");
    await putMany("job?/", 100, 30);
    await putMany("job?/", 130, 30);
    await putMany("job?/", 160, 30);
    await tab.waitForText("90 events");
    const shown = await changedKeys();

    await page.reload();
    await tab.waitForText("90 events");
    assert.equal(await tab.field("Prefix").inputValue(), "job?/");
    assert.deepEqual(await changedKeys(), shown);
  });

  await t.test("a stopped watch stays stopped, with the same events", async () => {
    await tab.button("Stop").click();
    await client.put("job?/late", "");

    await page.reload();
    await tab.waitForText("90 events");
    await tab.button("Watch").waitFor();
    assert.equal((await changedKeys())[0], "job?/189");
  });

  await t.test("a watch continues after its events were compacted, and says so", async () => {
    const { header } = await client.put("other", "");
    await client.compact(header.revision);
    await page.goBack();
    await tab.waitForText(`Changes before revision ${header.revision} are no longer available`);

    await client.put("app/c", "");
    await tab.waitForText("app/c", "Changes");
  });

  await t.test("a watch of all keys survives a reload", async () => {
    await watch("");
    await page.reload();
    await tab.button("Stop").waitFor();
  });

  await t.test("Back and a reload restore the open folders and the position", async () => {
    for (let from = 1_000; from < 1_600; from += 100) await putMany("tree/deep/", from, 100);
    await tab.visit("Keys");
    for (const folder of [/^app\//, /^tree\//, /^deep\//]) await row(folder).click();

    const tree = page.getByRole("tree");
    while ((await row("1599").count()) === 0) await tree.press("End");
    await page.evaluate(`document.querySelector(".tree").scrollTop = 12_345`);
    await row("1440").waitFor();
    const box = await row("1440").boundingBox();
    const waitForPosition = () =>
      retryTransient(
        async () => assert.deepEqual(await row("1440").boundingBox(), box),
        "the row is in its former place",
      );

    await tab.visit("Leases");
    await client.put("app/added-above", "");
    await client.delete("app/c");
    await page.goBack();
    await waitForPosition();

    await row("1440").click();
    await tab.card("tree/deep/1440").waitFor();
    await page.reload();
    await waitForPosition();
    await tree.press("Home");
    await row("before").waitFor();
  });

  await t.test("Back, a reload and a copied address restore a search", async () => {
    await tab.field("Search").fill("secre");
    await tab.field("Search values too").check();
    await row("app/a").click();
    await tab.waitForText("secret", "Value");

    async function waitForSearch({ page }: Tab): Promise<void> {
      await page.getByRole("treeitem", { name: "app/a" }).waitFor();
      assert.equal(await page.getByLabel("Search", { exact: true }).inputValue(), "secre");
      assert.ok(await page.getByLabel("Search values too").isChecked());
    }

    await tab.visit("Locks");
    await page.goBack();
    await waitForSearch(tab);
    await page.reload();
    await waitForSearch(tab);
    await using copy = await Tab.open(browser, page.url());
    await waitForSearch(copy);
  });

  await t.test("a copied address opens the folders that were opened by clicking", async () => {
    await client.put("a,b/c/key", "");
    await page.goto(`${url}/leases`);
    await tab.visit("Keys");
    for (const folder of [/^app\//, /^a,b\//, /^c\//, /^app\//]) await row(folder).click();
    // A subfolder opens again with its folder.
    await row(/^a,b\//).click();
    await row(/^a,b\//).click();
    await row("key").waitFor();

    await using copy = await Tab.open(browser, page.url());
    await copy.page.getByRole("treeitem", { name: "key" }).waitFor();
    await copy.page.getByRole("treeitem", { name: /^app\//, expanded: false }).waitFor();
  });

  await t.test("Back and a reload restore the position in Leases and Locks", async () => {
    await Promise.all(
      Array.from({ length: 45 }, async (_, i) => {
        const { id } = await client.lease({ ttl: 600 });
        await client.put(`lock-${i}/${id.toString(16)}`, "", { lease: id });
      }),
    );

    for (const view of ["Leases", "Locks"]) {
      await tab.visit(view);
      const link = page.getByRole("main").getByRole("link").nth(44);
      await link.scrollIntoViewIfNeeded();
      const box = await link.boundingBox();
      const waitForPosition = () =>
        retryTransient(
          async () => assert.deepEqual(await link.boundingBox(), box),
          `the link is in its former place in ${view}`,
        );

      await link.click();
      await tab.card("Value").waitFor();
      await page.goBack();
      await waitForPosition();
      await page.reload();
      await waitForPosition();
    }
  });

  async function waitForAppliedIndex(): Promise<void> {
    const { raftAppliedIndex } = await client.status();
    const cell = tab.card("Logs").getByRole("cell").last();
    await retryTransient(
      async () => assert.ok(Number(await cell.textContent()) >= raftAppliedIndex),
      "the page has the latest sample",
    );
  }

  await t.test(
    "a list stands still while one of its keys has the focus, and Tab leaves it",
    async () => {
      for (const [view, card, following] of [
        ["watch/live/", "Changes", "List of watchers"],
        ["cluster", "Changed keys", "Table of storage"],
      ] as const) {
        await page.goto(`${url}/${view}`);
        if (card === "Changes") await tab.waitForText("Waiting for a change…");
        const links = tab.card(card).getByRole("link");
        await client.put("live/focused", "");
        await links.filter({ hasText: "live/focused" }).first().focus();
        await tab.waitForText("Paused", card);
        const shown = await links.allTextContents();

        await putMany("live/", 100, 60);
        if (card === "Changes") await tab.waitForText("61 events");
        else await waitForAppliedIndex();
        assert.equal(await tab.focusedName(), "live/focused");
        assert.deepEqual(await links.allTextContents(), shown);

        await tab.card(following).waitFor();
        await links.last().press("Tab");
        await links
          .filter({ hasText: /live\/1\d\d/ })
          .first()
          .waitFor();
        assert.equal(await tab.focusedName(), following);
      }
    },
  );

  await t.test("an open comparison stays while it has the focus", async () => {
    await page.goto(`${url}/watch/long/`);
    await tab.waitForText("Waiting for a change…");
    await client.put("long/value", "x".repeat(1_000));
    await tab.card("Changes").locator("summary").press("Enter");
    await tab.card("Changed value").waitFor();

    await putMany("long/", 100, 60);
    await tab.waitForText("61 events");
    await page.keyboard.press("Tab");
    await client.put("long/last", "");
    await tab.waitForText("62 events");
    assert.equal(await tab.focusedName(), "Changed value");
  });

  await t.test(
    "a long history keeps the chosen revision in sight, and is one tab stop",
    async () => {
      const write = (count: number) =>
        Promise.all(Array.from({ length: count }, (_, i) => client.put("busy", `${i}`)));
      const list = tab.card("List of revisions");
      const chosen = list.getByRole("button", { pressed: true });

      async function assertChosenInSight(): Promise<void> {
        const outer = (await list.boundingBox()) ?? assert.fail();
        const inner = (await chosen.boundingBox()) ?? assert.fail();
        const offsetPx = inner.y + inner.height / 2 - outer.y;
        assert.ok(offsetPx > 0 && offsetPx < outer.height, `at ${offsetPx} px of the list`);
      }

      await write(450);
      await page.goto(`${url}/keys/busy`);
      await chosen.press("End");
      const oldest = await chosen.filter({ hasNotText: "version 450" }).innerText();
      await tab.button("Older").click();
      await chosen.filter({ hasNotText: "version 450" }).waitFor();
      await assertChosenInSight();
      const versionOf = (text: string): number => Number(/version (\d+)/.exec(text)?.[1]);
      assert.equal(versionOf(await chosen.innerText()), versionOf(oldest) - 1);

      await tab.button("Newest").click();
      await tab.button(/version 441$/).click();
      await page.keyboard.press("ArrowDown");
      await chosen.filter({ hasText: "version 440" }).waitFor();
      await page.reload();
      await chosen.filter({ hasText: "version 440" }).waitFor();
      await assertChosenInSight();

      await list.focus();
      for (let i = 0; i < 2; i++) await page.keyboard.press("Tab");
      assert.equal(await tab.focusedName(), "Compare with");

      // The chosen revision no longer belongs to the newest page.
      await write(200);
      await tab.button("Newest").waitFor();
      assert.equal(await tab.focusedName(), "Compare with");
      assert.match(await chosen.innerText(), /version 440/);
    },
  );

  await t.test("a reload keeps the choices of other views", async () => {
    await tab.visit("Usage");
    await tab.field("Separator").fill("p");
    await page.getByRole("link", { name: "Break down ap", exact: true }).click();
    await page.reload();
    assert.equal(await tab.field("Separator").inputValue(), "p");

    await client.put("other", "second");
    await page.goto(`${url}/keys/other`);
    await tab.button(/created$/).click();
    await page.reload();
    await page.getByRole("button", { name: /created$/, pressed: true }).waitFor();
  });
});
