// Old hosts return with a majority after their cluster was restored on its first host.
import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { initialClusterFlag } from "../../../../bench/harness/memberProcess.ts";
import { tempDir } from "../../../../bench/harness/tempDir.ts";
import { TestBackup } from "../../../backup/support.ts";
import { ownCtl } from "../../../cli/testEnvironment.ts";
import { retryTransient } from "../../../support/turns.ts";
import { addMember, createHosts, fetchPage, runCommand, succeed } from "./growingCluster.ts";

/** Only the first host runs afterwards. */
async function restoreOnFirstHost(t: TestContext): ReturnType<typeof createHosts> {
  const hosts = await createHosts(t);
  const [first, second, third] = hosts;
  const alone = initialClusterFlag([first]);
  const file = join(tempDir(), "state.db");

  await first.run([...first.serverFlags, alone]);
  await second.run(await addMember(second, [first]));
  await third.run(await addMember(third, [first, second]));
  await succeed(first, "put", "order", "open");
  await succeed(first, "snapshot", "save", file);
  await Promise.all(hosts.map((host) => host.kill()));

  rmSync(first.dataDir, { recursive: true });
  const args = ["snapshot", "restore", file, ...first.identityFlags, alone];
  assert.equal((await ownCtl({ tool: "quorlet", args })).code, 0);
  await first.run([...first.serverFlags, alone]);
  return hosts;
}

test("a restored member stands by although a backup and doctor have used it", async (t) => {
  const [first, second, third] = await restoreOnFirstHost(t);
  const backup = new TestBackup();
  await using _ = backup.start(first.endpoint);
  await backup.caughtUp();
  await runCommand(first, "doctor");
  await backup.caughtUp();

  await Promise.all([second.run(), third.run()]);
  await first.says(/is standing by/);
  await succeed(second, "put", "order", "shipped");
});

test("two histories with clients' writes keep serving, and both report it until one stops", async (t) => {
  const hosts = await restoreOnFirstHost(t);
  const [first, second, third] = hosts;
  await succeed(first, "put", "order", "paid");
  await Promise.all([second.run(), third.run()]);

  for (const host of hosts) {
    await host.says(/"error".*another history of this cluster also accepts writes/);
    await retryTransient(async () => {
      assert.match(await fetchPage(host, "/metrics"), /^quorlet_history_conflict 1$/m);
      assert.equal(await fetchPage(host, "/livez"), "ok\n");
      assert.equal(await fetchPage(host, "/readyz"), "ok\n");

      const { code, stdout } = await runCommand(host, "doctor");
      const text = stdout.replace(/\s+/g, " ");
      assert.equal(code, 1);
      assert.match(text, /with m1 \(history \w+, began with a restore, revision \d+\) at http/);
      assert.match(text, /with m2, m3 \(history \w+, began empty, revision \d+\) at http\S+, http/);
      assert.doesNotMatch(text, /m1, m2, m3|unknown on which side/);
      assert.match(text, /snapshot save.*To keep either side/);
    }, "the reports");
  }
  assert.match(await succeed(first, "get", "order"), /paid/);
  assert.match(await succeed(second, "get", "order"), /open/);

  await Promise.all([second.kill(), third.kill()]);
  await retryTransient(async () => {
    assert.match(await fetchPage(first, "/metrics"), /^quorlet_history_conflict 0$/m);
  }, "the end of the report");
});
