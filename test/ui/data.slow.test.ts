// The views of keys, watches, leases, locks and users in a real browser.
import assert from "node:assert/strict";
import { test } from "node:test";
import { op } from "../../src/client/kv/txn.ts";
import { Cluster } from "../../src/cluster/cluster.ts";
import { enableTestUsers } from "../../src/cluster/testing/users.ts";
import { retryTransient } from "../support/turns.ts";
import { launch, skip, Tab } from "./browser.ts";

test("the dashboard browses and edits a cluster's data", { skip }, async (t) => {
  await using cluster = await Cluster.start({ members: 1, ui: "write" });
  const browser = await launch();
  t.after(() => browser.close());
  const client = cluster.client();
  const url = `http://${cluster.endpoints[0]}/ui/#`;
  await using tab = await Tab.open(browser, url);
  const { page } = tab;

  const row = (name: string) => page.getByRole("treeitem", { name, exact: true });
  /** Performs an action that must open a dialog. */
  const answer = (choice: "accept" | "dismiss", act: () => Promise<unknown>): Promise<unknown> =>
    Promise.all([page.waitForEvent("dialog").then((dialog) => dialog[choice]()), act()]);

  await t.test("100,000 keys load during scrolling and can be searched", async () => {
    const fill = (part: number) => {
      const from = 100_000 + 125 * part;
      const puts = Array.from({ length: 125 }, (_, i) =>
        op.put(`many/${from + i}`, `v${from + i}`),
      );
      return client
        .txn()
        .then(...puts)
        .commit();
    };
    // In batches, so that no request times out in the queue.
    for (let part = 0; part < 800; part += 20) {
      await Promise.all(Array.from({ length: 20 }, (_, i) => fill(part + i)));
    }

    await tab.visit("Keys");
    await row("many/ 100,000").waitFor();
    const tree = page.getByRole("tree");

    await tree.press("ArrowRight");
    await row("100000").waitFor();
    for (const key of ["ArrowDown", "ArrowDown", "Enter"]) await tree.press(key);
    await tab.waitForText("v100001", "Value");

    while ((await tree.getByText(/^101\d{3}$/).count()) === 0) await tree.press("End");
    assert.ok((await page.getByRole("treeitem").count()) < 100);

    await tab.field("Search").fill("199998");
    await row("many/199998").waitFor();
    await tab.field("Search").fill("v177777");
    await tab.waitForText("No key matches.");
    await tab.field("Search values too").check();
    await row("many/177777").waitFor();
    await tab.field("Search").fill("");
  });

  await t.test(
    "a link scrolls to its key, JSON is formatted, and a prefix is deleted",
    async () => {
      await client.put("many/102500", '{"a":1.10}');
      await page.goto(`${url}/keys/many/102500`);
      await row("102500").waitFor();

      await tab.button("Edit").click();
      await tab.button("Format JSON").click();
      assert.equal(await tab.field("New value").inputValue(), '{\n  "a": 1.10\n}');

      await answer("accept", () => page.goto(`${url}/keys/`));
      await tab.field("Prefix to delete").fill("many/10000");
      await tab.button("Count keys").click();
      await tab.button("Delete 10 keys").click();
      await client.put("many/10000x", "");
      await tab.confirm();
      await tab.waitForText("Nothing was deleted");

      for (const label of ["Count keys", "Delete 11 keys", "Yes, delete"]) {
        await tab.button(label).click();
      }
      await tab.waitForText("Deleted 11 keys.");
    },
  );

  await t.test("an edit does not overwrite a concurrent change, and keeps the lease", async () => {
    await using lease = await client.lease({ ttl: 600 });
    await client.put("config", "first");
    await page.goto(`${url}/keys/config`);
    await tab.waitForText("first", "Value");

    await tab.button("Edit").click();
    await tab.field("New value").fill("mine");
    await client.put("config", "theirs", { lease: lease.id });

    // The page has reloaded the other change, and must still compare with the version that the edit
    // started from.
    await tab.waitForText(lease.id.toString(16));
    await tab.button("Save").click();
    await tab.waitForText("theirs", "Conflicting change");
    assert.equal((await client.get("config"))?.text(), "theirs");

    await tab.button("Overwrite").click();
    await tab.waitForText("mine", "Value");
    assert.equal((await client.get("config"))?.lease, lease.id);

    await tab.button("Delete").click();
    await tab.confirm();
    await tab.waitForText("This key does not exist.");
  });

  await t.test(
    "revisions show their time and can be compared, and a deleted key can be restored",
    async () => {
      await tab.button(/\d:\d\d:\d\d.* version 2$/).click();
      await page.locator("del", { hasText: "first" }).waitFor();
      await page.locator("ins", { hasText: "theirs" }).waitFor();
      await tab.button("Restore").click();
      // The key's lease was revoked.
      await tab.confirm();
      await tab.waitForText("theirs", "Value");
    },
  );

  await t.test(
    "script tags in keys and values are shown as text, including in a watch",
    async () => {
      const markup = `</pre><script>document.title="ran"</script><img src=x onerror="document.title='ran'">`;
      await page.goto(`${url}/watch/%3c`);
      await tab.waitForText("Waiting for a change…");

      await client.put(markup, markup.repeat(50));
      await tab.waitForText("<…", "Watchers");
      await tab.waitForText("127.0.0.1:", "Watchers");

      await tab.card("Changes").getByRole("link", { name: markup }).click();
      assert.equal(await tab.card("Value").textContent(), markup.repeat(50));
      await tab.waitForText(markup, "Difference");
      assert.equal(await page.locator("main script, main img").count(), 0);
      await retryTransient(
        async () => assert.equal(await page.title(), "Keys · Quorlet"),
        "the title is updated",
      );

      await tab.button("Bytes").click();
      await tab.waitForText("3c 2f 70 72 65 3e", "Value");
    },
  );

  await t.test("an export is imported again, byte for byte", async () => {
    const bytes = Buffer.from("out/\xff\0\r\n", "latin1");
    await client.put(bytes, bytes);
    await client.put("out/text", "old");

    await tab.visit("Keys");
    await tab.field("Prefix").fill("out/");
    const [download] = await Promise.all([
      page.waitForEvent("download"),
      tab.button("Export").click(),
    ]);

    await client.delete(bytes);
    await client.put("out/text", "new");
    await tab.field("File to import").setInputFiles(await download.path());
    await tab.button("Import 2 keys").click();
    await tab.waitForText("1 written, 1 skipped.");
    assert.deepEqual(Buffer.from((await client.get(bytes))?.value ?? []), bytes);

    await tab.field("Overwrite existing keys").check();
    await tab.button("Import 2 keys").click();
    await tab.confirm();
    await tab.waitForText("2 written");
    assert.equal((await client.get("out/text"))?.text(), "old");

    const buffer = Buffer.from(
      '{"key":"out/text","value":"old"}\n{"key":"l","value":"","lease":"7"}',
    );
    await tab
      .field("File to import")
      .setInputFiles({ name: "keys", mimeType: "text/plain", buffer });
    await tab.button("Import 1 key").waitFor();
    await tab.field("Skip keys with a lease").uncheck();
    await tab.waitForText(/1 key has a lease/);

    await tab.field("Skip keys with a lease").check();
    await tab.button("Import 1 key").click();
    await tab.confirm();
    await tab.waitForText("1 written, 1 skipped (1 with a lease).");
    assert.equal(await client.get("l"), undefined);
  });

  await t.test(
    "a lock shows its queue, and passes on when its holder's lease is revoked",
    async () => {
      await client.lock("job", { ttl: 300 });
      const waiter = client.lock("job", { ttl: 100 });
      await client.election("chief").campaign("node-a");

      await tab.visit("Locks");
      await tab.waitForText("lock · 1 waiting", "job");
      await tab.waitForText(/^1 registered$/, "chief");

      await tab.button("Show as election").click();
      await tab.waitForText(/leader\s*node-a/, "chief");

      await tab.visit("Leases");
      await page
        .getByRole("row", { name: /\dm\d+s of 5m0s job\// })
        .getByRole("button")
        .click();
      await tab.confirm();
      await waiter;
    },
  );

  await t.test("the usage view leads from a prefix to its keys, and names stay text", async () => {
    const prefix = "use/<img src=x>/";
    for (const value of ["old", "new"]) await client.put(`${prefix}key`, value);

    await tab.visit("Usage");
    await page.getByRole("link", { name: "Break down use/" }).click();
    const cells = tab
      .card("Storage by prefix")
      .getByRole("row", { name: prefix })
      .getByRole("cell");
    await cells.first().waitFor();
    assert.deepEqual(await cells.allTextContents(), ["1", "22 B", "22 B", "2"]);
    await tab.waitForText(`${prefix}key`, "Most rewritten keys");

    const watch = client.watch({ prefix: "observed/" });
    await tab.waitForText("observed/", "Load by prefix");
    await tab.card("Table of clients").waitFor();

    const size = page.viewportSize() ?? assert.fail();
    await page.setViewportSize({ width: 375, height: 740 });
    const clipped = `[...document.querySelectorAll(".scroller")].filter((box) => box.scrollWidth > box.clientWidth)`;
    assert.deepEqual(await page.evaluate(`${clipped}.map((box) => box.ariaLabel)`), []);
    await page.setViewportSize(size);
    watch.close();

    await tab.card("Storage by prefix").getByRole("link", { name: prefix, exact: true }).click();
    await row("key").waitFor();
  });

  await t.test("every way of leaving an unsaved edit asks first", async () => {
    await page.goto(`${url}/keys/out/text`);
    await tab.card("out/text").getByRole("button", { name: "Edit" }).click();
    await tab.field("New value").fill("unsaved");

    for (const leave of [
      () => tab.visit("Leases"),
      () => page.getByRole("link", { name: "New, import, export" }).click(),
      () => tab.button("Cancel").click(),
      () => page.evaluate("history.back()"),
      () => page.evaluate("location.reload()"),
    ]) {
      await answer("dismiss", leave);
      await retryTransient(
        async () => assert.equal(await page.evaluate("location.hash"), "#/keys/out/text"),
        "the address is restored",
      );
      assert.equal(await tab.field("New value").inputValue(), "unsaved");
    }
  });

  await t.test(
    "enabling authentication shows a login form and keeps an edit, and a user without permissions sees no keys",
    async () => {
      const users = {
        root: { password: "r" },
        ann: { password: "a", read: ["out/"], write: ["in/"] },
        bob: { password: "b" },
      };
      await cluster.asOwner((channel) => enableTestUsers(channel, users));

      await tab.logIn("ann", "a");
      assert.equal(await tab.field("New value").inputValue(), "unsaved");

      await answer("accept", () => tab.button("Log out ann").click());
      await tab.logIn("bob", "wrong");
      await tab.waitForText("Incorrect user name or password.");

      await tab.logIn("bob", "b");
      await page.goto(`${url}/keys/config`);
      await tab.waitForText("No keys are visible to this user.");
      await tab.waitForText("permission denied", "config");

      await tab.visit("Cluster");
      await tab.waitForText("Keys appear here as they are written.");
      assert.equal(await tab.button("Kill").count(), 0);
      await tab.button("Log out bob").click();
    },
  );

  await t.test("a user sees its own keys and permissions, and cannot import others", async () => {
    await tab.logIn("ann", "a");
    await page.goto(`${url}/keys/out/text`);
    await row("text").waitFor();
    assert.deepEqual(await page.getByRole("treeitem").allTextContents(), [
      "out/2",
      "text",
      "\\xff\\x00\\x0d\\x0a",
    ]);

    await tab.visit("Keys");
    const buffer = Buffer.from('{"key":"out/new","value":""}');
    await tab
      .field("File to import")
      .setInputFiles({ name: "keys", mimeType: "text/plain", buffer });
    await tab.button("Import 1 key").click();
    await tab.waitForText(/cannot import key "out\/new": .*permission denied/);

    await tab.visit("Usage");
    await tab.waitForText("Only the keys that this user may read are counted.");
    assert.deepEqual(await tab.card("Table of prefixes").locator(".code").allTextContents(), [
      "out/",
    ]);

    await tab.visit("Users");
    await tab.field("Check a key").fill("out/x");
    await tab.waitForText("ann can read this key through the role ann.");
    await tab.waitForText("ann cannot write this key.");
  });
});

test("under NOSPACE, the dashboard names the largest prefix and the remedy", {
  skip,
}, async (t) => {
  await using cluster = await Cluster.start({ members: 1, ui: "read", quota: { bytes: 2 << 20 } });
  const browser = await launch();
  t.after(() => browser.close());

  await assert.rejects(async () => {
    for (let i = 0; i < 1_000; i++) await cluster.client().put("state/a", "x".repeat(50_000));
  }, /space exceeded/);

  await using tab = await Tab.open(browser, `http://${cluster.endpoints[0]}/ui/`);
  await tab.waitForText(/The largest prefix is state\/, .* Compaction will help/);
  await tab.waitForText(/is state\/, with [1-9]\S* \w+ live .*Counted \d+ seconds? ago/s);

  await cluster.client().delete("state/a");
  await tab.button("Count again").click();
  await tab.waitForText(/is state\/, with 0 B live/);

  await tab.page.getByRole("link", { name: "Show usage" }).click();
  await tab.waitForText("state/a", "Most rewritten keys");
});
