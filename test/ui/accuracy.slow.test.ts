// What the views of the data show is complete and current, and they offer only permitted actions.
import assert from "node:assert/strict";
import { test } from "node:test";
import { leaseIdText } from "../../src/base/text/leaseIdText.ts";
import { Cluster } from "../../src/cluster/cluster.ts";
import { enableTestUsers } from "../../src/cluster/testing/users.ts";
import { encodePairRequest } from "../../src/protocol/proto/authCodec.ts";
import { Writer } from "../../src/protocol/proto/writer.ts";
import { launch, skip, Tab } from "./browser.ts";

test("the dashboard shows the data as it is", { skip }, async (t) => {
  await using cluster = await Cluster.start({ members: 1, ui: "write" });
  const browser = await launch();
  t.after(() => browser.close());
  const client = cluster.client();
  const url = `http://${cluster.endpoints[0]}/ui/#`;
  await using tab = await Tab.open(browser, url);
  const { page } = tab;

  const row = (name: string) => page.getByRole("treeitem", { name, exact: true });
  const offered = (names: RegExp) => page.getByRole("button", { name: names }).allTextContents();

  await t.test("a search drops a key that is deleted or no longer matches", async () => {
    for (const name of "abc") await client.put(`found/${name}`, "needle");
    await page.goto(`${url}/keys/found/a?search=needle&values=true`);
    await row("found/c").waitFor();

    await client.delete("found/a");
    await client.put("found/b", "other");
    await row("found/a").waitFor({ state: "detached" });
    await row("found/b").waitFor({ state: "detached" });
    assert.deepEqual(await page.getByRole("treeitem").allTextContents(), ["found/c"]);

    await tab.button(/created$/).click();
    await tab.button("Restore").click();
    await row("found/a").waitFor();
  });

  await t.test("revisions that differ only in white space show where", async () => {
    await client.put("spaced", '{"a":1}');
    await client.put("spaced", '{"a": 1}\t');
    await page.goto(`${url}/keys/spaced`);

    await tab.waitForText("Only white space differs");
    assert.equal(await page.locator("del").textContent(), '{"a":1}\n');
    assert.equal(await page.locator("ins").textContent(), '{"a":·1}→\n');
  });

  await t.test("compacted revisions leave an open list", async () => {
    const { header } = await client.put("other", "");
    await client.compact(header.revision);

    await tab.button(/created$/).waitFor({ state: "detached" });
    await page.locator("ins", { hasText: '"a": 1' }).waitFor();
    assert.equal(await page.getByRole("alert").count(), 0);
  });

  await t.test("a long key can be read in full", async () => {
    const key = `${"k".repeat(2_000)}-end`;
    await client.put(key, "");
    await page.goto(`${url}/keys/${key}`);
    assert.equal(await tab.card("Full key").textContent(), key);
  });

  await t.test("a lock can list all of its waiters", async () => {
    for (let i = 0; i < 24; i++) {
      const { id } = await client.lease({ ttl: 600 });
      await client.put(`queue/${id.toString(16)}`, "", { lease: id });
    }

    await tab.visit("Locks");
    await tab.waitForText("23 waiting", "queue");
    await tab.button("Show 4 more").click();
    await tab.card("queue").getByRole("link").nth(23).waitFor();

    await page.keyboard.press("Tab");
    const firstAdded = await tab.card("queue").getByRole("link").nth(20).innerText();
    assert.equal(await tab.focusedName(), firstAdded);
  });

  await t.test("a search that fails does not say that it is loading", async () => {
    await tab.visit("Keys");
    await tab.field("Search").fill("x".repeat(251));
    await tab.waitForText("text must have at most 250 bytes");
    assert.doesNotMatch(await tab.card("Keys").innerText(), /Loading/);
  });

  await t.test("a conflict and the history show a change of only the lease", async () => {
    const change = "The lease changed from none to 00000000000000cd.";
    const { id } = await client.lease({ ttl: 600, id: 0xcdn });
    await client.put("attached", "same");
    await page.goto(`${url}/keys/attached`);
    await tab.button("Edit").click();
    await tab.field("New value").fill("edited");

    await client.put("attached", "same", { lease: id });
    await tab.button("Save").click();
    await tab.waitForText("The value is unchanged.", "Conflicting change");
    await page.locator("form").getByText(change).waitFor();
    await page.getByText(change).nth(1).waitFor();

    await tab.button("Overwrite").click();
    await tab.button("Edit").waitFor();
  });

  await t.test("a key links to its lease, which can list and counts all of its keys", async () => {
    const { id } = await client.lease({ ttl: 600, id: 0xabn });
    await Promise.all(
      Array.from({ length: 30 }, (_, i) => client.put(`l/${i}`, "", { lease: id })),
    );
    const keyLinks = tab.card("Leases").getByRole("link", { name: /^l\// });

    await tab.visit("Leases");
    await tab.button("Show 10 more").click();
    await keyLinks.nth(29).click();
    await page.getByRole("link", { name: "00000000000000ab" }).click();
    await tab.button("Show 10 more").click();
    await keyLinks.nth(29).waitFor();

    await tab.button("Revoke").click();
    await tab.waitForText(`Revoke the lease ${leaseIdText(id)}, and delete its 30 keys?`);
    await tab.confirm();
    await tab.waitForText("The lease 00000000000000ab does not exist.");
  });

  await t.test("a watch shows whole keys on a phone, and the change of a long value", async () => {
    const key = "config/payments/provider/europe/timeout";
    const padded = (word: string): string => `${"x".repeat(60_000)}${word}${"y".repeat(900)}`;
    await client.put(key, padded("one"));
    await page.goto(`${url}/watch/config/`);
    await tab.waitForText("Waiting for a change…");
    await client.put(key, padded("two"));

    const size = page.viewportSize() ?? assert.fail();
    await page.setViewportSize({ width: 360, height: 740 });
    await tab.card("Changes").locator("mark", { hasText: "two" }).click();
    await page.locator("del mark", { hasText: "one" }).waitFor();
    const clipped = `[...document.querySelectorAll("td, .scroller")].filter((box) => box.scrollWidth > box.clientWidth)`;
    assert.equal(await page.evaluate(`${clipped}.length`), 0);
    await page.setViewportSize(size);
  });

  await t.test("the history shows a difference at the end of a long line", async () => {
    await tab.card("Changes").getByRole("link").click();
    assert.match((await page.locator("ins").textContent()) ?? "", /^…x{200}twoy{200}…\n$/);

    await tab.button("Show all").click();
    assert.equal((await page.locator("ins").textContent())?.length, 60_904);
  });

  await t.test("the last revision of a page is compared with the one before it", async () => {
    await Promise.all(Array.from({ length: 205 }, (_, i) => client.put("busy", `${i}`)));
    await page.goto(`${url}/keys/busy`);
    await tab.button("Older").waitFor();

    await tab.card("List of revisions").getByRole("button").last().click();
    await tab.card("Difference").getByText("6", { exact: true }).waitFor();
    assert.equal(await page.locator("del").textContent(), "5\n");

    await tab.button("Older").click();
    await tab.button(/version 6$/).waitFor();
  });

  await t.test("on a phone, similar keys show their difference, and fields stay wide", async () => {
    const pod = "/registry/pods/kube-system/metrics-server-5d78c9869d-";
    for (const suffix of ["abcde", "vwxyz"]) await client.put(pod + suffix, "");
    const size = page.viewportSize() ?? assert.fail();
    await page.setViewportSize({ width: 360, height: 740 });
    await page.goto(`${url}/keys/?search=metrics-server`);

    for (const suffix of ["abcde", "vwxyz"]) {
      const ending = row(pod + suffix).getByText(suffix);
      const isWhole = await ending.evaluate(
        (part) => part.scrollWidth <= part.clientWidth && part.getBoundingClientRect().right < 360,
      );
      assert.ok(isWhole, suffix);
    }

    await tab.field("Prefix to delete").fill(pod);
    await tab.button("Count keys").click();
    await tab.button("Delete 2 keys").waitFor();
    const { width } = (await tab.field("Prefix to delete").boundingBox()) ?? assert.fail();
    assert.ok(width > 180, `the field is ${width} px wide`);
    await page.setViewportSize(size);
  });

  await t.test("the password field has the focus after a wrong password", async () => {
    const users = {
      root: { password: "r" },
      reader: { password: "r", read: ["found/", "queue/"] },
      writer: { password: "w", read: ["found/", "spaced"], write: ["found/"] },
    };
    await cluster.asOwner((channel) => enableTestUsers(channel, users));

    await tab.logIn("reader", "wrong");
    await tab.waitForText("Incorrect user name or password.");
    await page.keyboard.type("r");
    await page.keyboard.press("Enter");
    await tab.button("Log out reader").waitFor();
  });

  await t.test("a user who may only read is offered no change", async () => {
    const changes = /Edit|Create|Delete|Restore|Import|Count keys|Revoke|sample load/;
    await tab.waitForText("read only");

    await page.goto(`${url}/keys/found/b`);
    await tab.card("Difference").waitFor();
    assert.deepEqual(await offered(changes), []);

    for (const [view, text] of [
      ["Keys", "Open a key"],
      ["Leases", "queue/"],
      ["Cluster", "Recent activity"],
    ] as const) {
      await tab.visit(view);
      await tab.waitForText(text);
      assert.deepEqual(await offered(changes), [], view);
    }
  });

  await t.test("a denied or cancelled watch is shown as ended, with its own events", async () => {
    const root = cluster.client({ user: "root", password: "r" });
    const request = encodePairRequest(new Writer(), ["reader", "reader"]);
    const changeRole = (method: string) =>
      cluster.asOwner((channel) => channel.unary(`/etcdserverpb.Auth/${method}`, request));

    await page.goto(`${url}/watch/found/`);
    await tab.waitForText("Waiting for a change…");
    await root.put("found/d", "");
    await tab.waitForText("found/d", "Changes");

    const denial = /^The watch is not running: etcdserver: permission denied$/;
    await tab.field("Prefix").fill("forbidden/");
    await tab.button("Watch").click();
    await tab.waitForText(denial);
    assert.deepEqual(await offered(/Stop|Watch/), ["Watch"]);
    assert.doesNotMatch((await tab.card("Changes").textContent()) ?? "", /found|event/);

    await page.goBack();
    await tab.waitForText("found/d", "Changes");
    await changeRole("UserRevokeRole");
    await tab.waitForText(denial);
    assert.deepEqual(await offered(/Stop|Watch/), ["Watch"]);

    await changeRole("UserGrantRole");
    await tab.button("Watch").click();
    await tab.waitForText("Waiting for a change…");
  });

  await t.test("a user is offered changes only for the keys that it may write", async () => {
    await tab.button("Log out reader").click();
    await tab.logIn("writer", "w");
    await page.goto(`${url}/keys/found/b`);
    await tab.button("Edit").waitFor();

    await page.goto(`${url}/keys/spaced`);
    await tab.waitForText('"a": 1', "Value");
    assert.deepEqual(await offered(/Edit|Delete/), []);

    await tab.visit("Keys");
    await tab.field("Prefix to delete").fill("spaced");
    await tab.button("Count keys").click();
    await tab.waitForText("This user may not write all keys with this prefix.");
  });

  await t.test("an open search does not use up the user's rate limit", async () => {
    const root = cluster.client({ user: "root", password: "r" });
    const writer = cluster.client({ user: "writer", password: "w" });
    for (let i = 10; i < 30; i++) await root.put(`found/many-${i}`, "");
    await root.config.set("user.writer.requests-per-second", 5);
    await tab.field("Search").fill("many-");

    for (const key of ["found/many-10", "found/many-11"]) {
      await row(key).waitFor();
      await writer.delete(key);
      await row(key).waitFor({ state: "detached" });
    }

    const metrics = await fetch(`http://${cluster.endpoints[0]}/metrics`);
    assert.doesNotMatch(await metrics.text(), /^quorlet_slowed_client\{/m);
  });
});
