// No slip of the mouse or the keyboard destroys data, and the keyboard keeps its focus.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Cluster } from "../../src/cluster/cluster.ts";
import { launch, skip, Tab } from "./browser.ts";

test("the dashboard destroys nothing by accident", { skip }, async (t) => {
  await using cluster = await Cluster.start({ members: 1, ui: "write" });
  const browser = await launch();
  t.after(() => browser.close());
  const client = cluster.client();
  const url = `http://${cluster.endpoints[0]}/ui/#`;
  await using tab = await Tab.open(browser, url);
  const { page } = tab;

  async function openKey(key: string): Promise<void> {
    await page.goto(`${url}/keys/${key}`);
    await tab.card(key).getByRole("link", { name: "Watch" }).waitFor();
  }

  async function countPrefix(prefix: string): Promise<void> {
    await tab.field("Prefix to delete").fill(prefix);
    await tab.button("Count keys").click();
  }

  await t.test("only a deliberate second action deletes a key", async () => {
    await client.put("kept", "value");
    await openKey("kept");
    await tab.repeatInputOn(tab.button("Delete"));
    assert.equal((await client.get("kept"))?.text(), "value");

    await tab.button("Delete").press("Enter");
    await tab.waitForText("Delete the key kept?");
    await page.keyboard.press("Tab");
    await page.keyboard.press("Enter");
    await tab.waitForText("This key does not exist.");
    assert.equal(await tab.focusedName(), "kept");
  });

  await t.test("a key that changes during the question is not deleted", async () => {
    await client.put("changing", "old");
    await openKey("changing");
    await tab.button("Delete").click();
    await client.put("changing", "new");
    await tab.waitForText("new", "Value");

    await tab.confirm();
    await tab.waitForText("Another client changed the key.");
    assert.equal((await client.get("changing"))?.text(), "new");
  });

  await t.test("Back cancels an open question", async () => {
    await tab.button("Delete").click();
    await page.goBack();
    await page.getByRole("dialog").waitFor({ state: "hidden" });
    assert.ok(await client.get("changing"));
  });

  await t.test("a prefix is deleted only deliberately, and only as it was counted", async () => {
    for (const name of "abc") await client.put(`many/${name}`, "old");
    await tab.visit("Keys");
    await countPrefix("many/");
    await tab.repeatInputOn(tab.button("Delete 3 keys"));

    await client.put("many/b", "new");
    await tab.button("Delete 3 keys").click();
    await tab.confirm();
    await tab.waitForText("Nothing was deleted, because keys were added or changed.");
    assert.equal((await client.getAll({ prefix: "many/" })).count, 3);

    await countPrefix("many/");
    await tab.button("Delete 3 keys").click();
    await tab.confirm();
    await tab.waitForText("Deleted 3 keys.");
    assert.equal(await tab.focusedName(), "Delete a prefix");
  });

  await t.test("a lease is revoked only deliberately, also on a phone", async () => {
    await using lease = await client.lease({ ttl: 600 });
    await client.put("leased", "", { lease: lease.id });
    await tab.visit("Leases");

    const size = page.viewportSize() ?? assert.fail();
    await page.setViewportSize({ width: 360, height: 400 });
    await tab.repeatInputOn(tab.button("Revoke"));
    await page.setViewportSize(size);
    assert.ok(await client.get("leased"));
  });

  await t.test("a restored key gets its lease, or else the page asks", async () => {
    const lease = await client.lease({ ttl: 600 });
    await client.put("lock", "first");
    await client.put("lock", "second", { lease: lease.id });
    await client.delete("lock");
    await openKey("lock");

    await tab.button(/created$/).click();
    await tab.button("Restore").click();
    await tab.waitForText("first", "Value");
    assert.equal((await client.get("lock"))?.lease, lease.id);

    await lease.revoke();
    await tab.waitForText("This key does not exist.");
    await tab.repeatInputOn(tab.button("Restore"));
    assert.equal(await client.get("lock"), undefined);

    await tab.button("Restore").click();
    await tab.waitForText(`The lease ${lease.id.toString(16)} of this key has ended.`);
    await tab.confirm();
    await tab.waitForText("first", "Value");
    assert.equal((await client.get("lock"))?.lease, 0n);
  });

  await t.test("overwriting a deleted key keeps its lease, or else the page asks", async () => {
    const lease = await client.lease({ ttl: 600 });
    await client.put("session", "old", { lease: lease.id });
    await openKey("session");

    async function overwriteAfter(deletion: () => Promise<unknown>, text: string): Promise<void> {
      await tab.button("Edit").click();
      await tab.field("New value").fill(text);
      await deletion();
      await tab.button("Save").click();
      await tab.button("Overwrite").click();
    }

    await overwriteAfter(() => client.delete("session"), "leased");
    await tab.waitForText("leased", "Value");
    assert.equal((await client.get("session"))?.lease, lease.id);
    await tab.waitForText(lease.id.toString(16));

    await overwriteAfter(() => lease.revoke(), "permanent");
    await tab.waitForText("It will never expire");
    assert.equal(await client.get("session"), undefined);
    await tab.confirm();
    await tab.waitForText("permanent", "Value");
  });

  await t.test("a refused Save keeps the focus, and repeating it overwrites nothing", async () => {
    await tab.button("Edit").click();
    await tab.field("New value").fill("mine");
    await client.put("session", "theirs");

    await tab.button("Save").press("Enter");
    await tab.waitForText("Not saved");
    assert.equal(await tab.focusedName(), "Save");

    await tab.button("Save").click({ clickCount: 2 });
    await tab.button("Save").click({ trial: true });
    assert.equal((await client.get("session"))?.text(), "theirs");

    await tab.button("Overwrite").click();
    await tab.waitForText("mine", "Value");
    assert.equal(await tab.focusedName(), "Edit");
  });

  await t.test("a new value is typed as text or as bytes, and the page says which", async () => {
    await openKey("typed");
    await tab.button("Create").click();
    await tab.field("New value").fill("A\\x00\\xff");
    await tab.waitForText(/Stored as text.* 9 bytes/);

    await tab.button("Bytes").click();
    await tab.waitForText(/Stored as bytes.* 3 bytes/);
    await tab.button("Save").click();
    await tab.waitForText("41 00 ff", "Value");
    assert.deepEqual([...((await client.get("typed"))?.value ?? [])], [0x41, 0x00, 0xff]);
  });
});
