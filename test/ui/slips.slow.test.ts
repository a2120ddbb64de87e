// No slip of the mouse or the keyboard destroys data, and the keyboard keeps its focus.
import assert from "node:assert/strict";
import { utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { Locator } from "playwright-core";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { leaseIdText } from "../../src/base/text/leaseIdText.ts";
import { Cluster } from "../../src/cluster/cluster.ts";
import { retryTransient } from "../support/turns.ts";
import { launch, skip, Tab } from "./browser.ts";

const warnsOnUnload = `!dispatchEvent(new Event("beforeunload", { cancelable: true }))`;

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
    await tab.waitForText("Nothing was written, because the key was changed meanwhile.");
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

  await t.test("a lease that gets keys during the question is not revoked", async () => {
    await using lease = await client.lease({ ttl: 600 });
    const attach = (key: string) => client.put(key, "", { lease: lease.id });
    await page.goto(`${url}/leases/${leaseIdText(lease.id)}`);
    await tab.button("Revoke").click();
    await tab.waitForText("which has no keys?");

    await attach("attached/first");
    await tab.confirm();
    await tab.waitForText(/^Nothing was revoked.* and delete its 1 key\?$/);
    assert.equal(await tab.focusedName(), "Cancel");

    // The question does not cover another key, although the count is the same.
    await client.delete("attached/first");
    await attach("attached/second");
    await tab.confirm();
    await page.getByRole("dialog").waitFor();
    assert.ok(await client.get("attached/second"));

    await tab.confirm();
    await tab.waitForText("does not exist.");
    assert.equal(await client.get("attached/second"), undefined);
  });

  await t.test("a key that was permanent gets an earlier lease only by choice", async () => {
    await using lease = await client.lease({ ttl: 600 });
    await client.put("promoted", "leased", { lease: lease.id });
    await client.put("promoted", "permanent");
    await openKey("promoted");
    await tab.button(/created$/).click();

    for (const [choice, expected] of [
      ["Yes, without a lease", 0n],
      ["Yes, with the lease", lease.id],
    ] as const) {
      await client.delete("promoted");
      await tab.waitForText("This key does not exist.");
      await tab.button("Restore").click();
      await tab.waitForText(`This revision had the lease ${leaseIdText(lease.id)}`);
      assert.equal(await client.get("promoted"), undefined);

      await tab.button(choice).click();
      await tab.waitForText("leased", "Value");
      assert.equal((await client.get("promoted"))?.lease, expected);
    }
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
    await tab.waitForText(`The lease ${leaseIdText(lease.id)} of this key has ended.`);
    await tab.confirm();
    await tab.waitForText("first", "Value");
    assert.equal((await client.get("lock"))?.lease, 0n);
  });

  await t.test("overwriting a deleted key keeps its lease, or else the page asks", async () => {
    const lease = await client.lease({ ttl: 600 });
    await client.put("session", "old", { lease: lease.id });
    await openKey("session");

    async function saveAfter(deletion: () => Promise<unknown>, text: string): Promise<void> {
      await tab.button("Edit").click();
      await tab.field("New value").fill(text);
      await deletion();
      await tab.button("Save").click();
    }

    async function deleteOnPage(): Promise<void> {
      await tab.button("Delete").click();
      await tab.confirm();
      await tab.button("Create").waitFor();
    }

    await saveAfter(deleteOnPage, "leased");
    await tab.waitForText("Not saved: the key was deleted while you were editing.");
    await tab.button("Overwrite").click();
    await tab.waitForText("leased", "Value");
    assert.equal((await client.get("session"))?.lease, lease.id);
    await tab.waitForText(lease.id.toString(16));

    await saveAfter(() => lease.revoke(), "permanent");
    await tab.waitForText(`Not saved: the lease ${leaseIdText(lease.id)} ended`);
    await tab.button("Overwrite").click();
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
    await tab.waitForText(/Stored as bytes.* 9 bytes/);
    await tab.field("New value").fill("A\\x00\\xff");
    await tab.waitForText(/Stored as bytes.* 3 bytes/);
    await tab.button("Save").click();
    await tab.waitForText("41 00 ff", "Value");
    assert.deepEqual([...((await client.get("typed"))?.value ?? [])], [0x41, 0x00, 0xff]);
  });

  await t.test("switching the input format never changes the value", async () => {
    for (const [key, value, format] of [
      ["crlf", "one\r\ntwo\r\n", "Text"],
      ["escape", "a\\x41\t", "Bytes"],
    ] as const) {
      await client.put(key, value);
      await openKey(key);
      await tab.button("Edit").click();
      await tab.field("Input format").getByText(format).click();
      await tab.button("Save").click();
      await tab.card("Value").waitFor();

      const saved = await client.get(key);
      assert.deepEqual([saved?.text(), saved?.version], [value, 2]);
    }
  });

  await t.test("a held Enter key neither types into the editor nor reopens it", async () => {
    async function holdEnter(button: string, effect: Locator): Promise<void> {
      await tab.button(button).focus();
      await page.keyboard.down("Enter");
      await effect.waitFor();
      for (let i = 0; i < 3; i++) await page.keyboard.down("Enter");
      await page.keyboard.up("Enter");
    }

    await client.put("held", "old");
    await openKey("held");
    await holdEnter("Edit", tab.field("New value"));
    assert.equal(await tab.field("New value").inputValue(), "old");

    await tab.field("New value").fill("new");
    await holdEnter("Save", tab.card("Value"));
    assert.equal(await tab.field("New value").count(), 0);
    assert.equal(await tab.card("Value").textContent(), "new");
  });

  await t.test("an error ends with a later action", async () => {
    await tab.button("Delete").click();
    await client.put("held", "theirs");
    await tab.confirm();
    await tab.waitForText("Nothing was written, because the key was changed meanwhile.");
    await tab.waitForText("theirs", "Value");

    await tab.button("Edit").click();
    await tab.button("Save").click();
    await tab.card("Value").waitFor();
    assert.equal(await page.getByRole("alert").count(), 0);
  });

  await t.test("a question shows its key exactly", async () => {
    const ending = "k".repeat(600);
    await client.put(`a  b\u00a0${ending}`, "");
    await page.goto(`${url}/keys/a%20%20b%c2%a0${ending}`);
    await tab.waitForText(ending, "Full key");
    await tab.button("Delete").click();

    // Only the rendered text can lose a space.
    const question = await page.locator("#question").innerText();
    assert.equal(question, `Delete the key a  b\\xc2\\xa0${ending}?`);
    await tab.button("Cancel").click();
  });

  await t.test("an import writes the file as it is now, or nothing", async () => {
    const path = join(tempDir(), "keys.jsonl");
    writeFileSync(path, '{"key":"imported","value":"typo"}');
    await tab.visit("Keys");
    await tab.field("File to import").setInputFiles(path);
    await tab.button("Import 1 key").waitFor();

    writeFileSync(path, '{"key":"imported","value":"right"}\n{"key":"added","value":""}');
    // Chromium detects a change by the time of modification.
    utimesSync(path, 0, 1);
    await tab.button("Import 1 key").click();
    await tab.waitForText("If it has changed, choose it again.");

    await tab.field("File to import").setInputFiles(path);
    await tab.button("Import 2 keys").click();
    await tab.waitForText("2 written");
    assert.equal((await client.get("imported"))?.text(), "right");
  });

  await t.test("an import accepts and refuses the same files as the command", async () => {
    async function choose(name: string, contents: string | Buffer): Promise<void> {
      const file = { name, mimeType: "text/plain", buffer: Buffer.from(contents) };
      await tab.field("File to import").setInputFiles(file);
    }

    await choose("twice", '{"key":"a","value":"1"}\n{"key":"a","value":"2"}');
    await tab.waitForText('key "a" must appear only once');
    await choose("broken", '{"key":"a","value":"1"}\n\n{');
    await tab.waitForText("Cannot import broken: line 3");
    await choose("app.env", "A=1");
    await tab.waitForText("pass --format env");

    await choose("large.json", JSON.stringify({ small: "", large: "x".repeat(1_600_000) }));
    await tab.button("Import 2 keys").click();
    await tab.waitForText(/cannot import key "large": .* \(0 written\)/);
    assert.equal(await client.get("small"), undefined);

    await choose("map.yaml", Buffer.from("\ufeffyaml: é\r\n", "utf16le"));
    await tab.button("Import 1 key").click();
    await tab.waitForText("1 written");
    assert.equal((await client.get("yaml"))?.text(), "é");

    await choose("dump", JSON.stringify({ header: { revision: 1 }, kvs: [{ key: btoa("yaml") }] }));
    await tab.waitForText("Warning: all values are empty");
    await tab.field("Overwrite existing keys").check();
    await tab.button("Import 1 key").click();
    await tab.waitForText("Cannot import dump: all values are empty");
  });

  await t.test("a Save that outlasts its editor warns of a reload only until it ends", async () => {
    await openKey("imported");
    await tab.button("Edit").click();
    await tab.button("Save").focus();
    await page.evaluate(`document.activeElement.click(); location.hash = "#/leases"`);

    await tab.card("Leases").waitFor();
    await retryTransient(
      async () => assert.equal(await page.evaluate(warnsOnUnload), false),
      "the action has ended",
    );
  });

  await t.test("an import that outlasts its card shows its progress and its error", async () => {
    const lines = Array.from({ length: 600 }, (_, i) => `{"key":"bulk/${i}","value":"${i}"}`);
    const file = { name: "bulk", mimeType: "text/plain", buffer: Buffer.from(lines.join("\n")) };

    /** Runs in one script, so that the import cannot end first on a slow machine. */
    async function importAndLeave(): Promise<{ readonly warnsOnUnload: boolean }> {
      await page.goto(`${url}/leases`);
      await tab.visit("Keys");
      await tab.field("File to import").setInputFiles(file);
      await tab.button("Import 600 keys").focus();
      return await page.evaluate(`(async () => {
        const button = document.activeElement;
        button.click();
        location.hash = "#/keys/imported";
        while (button.isConnected) await new Promise((resolve) => setTimeout(resolve));
        return { warnsOnUnload: ${warnsOnUnload} };
      })()`);
    }

    await importAndLeave();
    await tab.waitForText("Import: 600 written, 0 skipped.");
    await tab.button("Dismiss").click();

    cluster.faults.hangDisk("m1");
    await cluster.faults.applied();
    assert.deepEqual(await importAndLeave(), { warnsOnUnload: true });
    await tab.waitForText("Import: 0 written, 0 skipped, 600 remaining.");
    await tab.visit("Cluster");
    await tab.waitForText(/600 remaining\. .*cannot import key/);
    cluster.faults.heal();
  });
});
