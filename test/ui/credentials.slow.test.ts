// The dashboard with credentials that the page does not ask for: those of the browser or a command.
import assert from "node:assert/strict";
import { test } from "node:test";
import { ownCtl } from "../cli/testEnvironment.ts";
import { startMutualTls } from "../support/servers/mutualTls.ts";
import { launch, skip, Tab } from "./browser.ts";

test("the dashboard works with mutual TLS", { skip }, async (t) => {
  const { cluster, variablesOf } = await startMutualTls({ members: 1, ui: "write" });
  t.after(() => cluster.close());
  await using browser = await launch();
  const environment = variablesOf("root");

  async function runAsRoot(args: string[], input = ""): Promise<string> {
    const { code, stdout, stderr } = await ownCtl({ args, environment, input });
    assert.equal(code, 0, stderr);
    return stdout;
  }

  await t.test("a client certificate logs its user in, with that user's permissions", async () => {
    await runAsRoot(["put", "app/key", "old"]);
    await runAsRoot(["put", "hidden", "value"]);
    const { ETCDCTL_CERT: certPath, ETCDCTL_KEY: keyPath } = variablesOf("alice");
    const origin = `https://${cluster.endpoints[0]}`;
    await using tab = await Tab.open(browser, `${origin}/ui/#/keys/app/key`, {
      ignoreHTTPSErrors: true,
      clientCertificates: [{ origin, certPath, keyPath }],
    });

    await tab.button("Edit").click();
    await tab.field("New value").fill("new");
    await tab.button("Save").click();
    await tab.button("Edit").waitFor();
    assert.equal(await runAsRoot(["get", "app/key", "--print-value-only"]), "new\n");

    await tab.page.getByRole("treeitem", { name: /^app/ }).first().waitFor();
    assert.equal(await tab.page.getByRole("treeitem", { name: "hidden" }).count(), 0);
  });

  await t.test("quorlet ui says that its password is rejected, while that lasts", async (t) => {
    const setPassword = (password: string) =>
      runAsRoot(["user", "passwd", "root", "--interactive=false"], `${password}\n`);
    const stop = new AbortController();
    const url = Promise.withResolvers<string>();
    const ended = ownCtl({
      tool: "quorlet",
      args: ["ui", "--user=root:secret"],
      environment,
      interrupted: stop.signal,
      onWrite: (output) => url.resolve(`${output}`.trim()),
    });
    void ended.then(({ stderr }) => url.reject(new Error(stderr)));
    t.after(async () => {
      stop.abort();
      await ended;
    });
    await using tab = await Tab.open(browser, await url.promise, { reducedMotion: "reduce" });
    await tab.waitForText("1 of 1 up");

    await setPassword("changed");
    await tab.waitForText("authentication failed", "Credentials rejected");
    assert.doesNotMatch(await tab.page.locator("body").innerText(), /unreachable/);

    await tab.page.reload();
    await tab.waitForText("authentication failed", "Credentials rejected");

    await setPassword("secret");
    await tab.waitForText("1 of 1 up");
  });
});
