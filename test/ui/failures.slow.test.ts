// The dashboard tells the truth about actions that time out, and about members that cannot serve.
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import type { Browser } from "playwright-core";
import { Cluster } from "../../src/cluster/cluster.ts";
import { enableTestUsers } from "../../src/cluster/testing/users.ts";
import {
  AlarmAction,
  AlarmKind,
  encodeAlarmRequest,
} from "../../src/protocol/proto/maintenanceCodec.ts";
import { Writer } from "../../src/protocol/proto/writer.ts";
import { ownCtl } from "../cli/testEnvironment.ts";
import { retryTransient } from "../support/turns.ts";
import { launch, skip, Tab } from "./browser.ts";

const warning = "The action may still take effect";

async function hangDisks(cluster: Cluster, ...names: string[]): Promise<void> {
  for (const name of names) cluster.faults.hangDisk(name);
  await cluster.faults.applied();
}

// Most of the time is spent waiting for timeouts.
describe("the dashboard reports failures", { skip, concurrency: 2 }, () => {
  let browser: Browser;
  before(async () => {
    browser = await launch();
  });
  after(() => browser.close());

  const open = (cluster: Cluster, view: string): Promise<Tab> =>
    Tab.open(browser, `http://${cluster.endpoints[0]}/ui/#/${view}`, { reducedMotion: "reduce" });

  for (const { title, text } of [
    { title: "a Save that takes effect after its timeout is recognized", text: "first" },
    { title: "an edit continues after a Save that took effect late", text: "second" },
  ]) {
    test(title, async () => {
      await using cluster = await Cluster.start({ members: 1, ui: "write" });
      const client = cluster.client();
      await client.put("key", "old");
      await using tab = await open(cluster, "keys/key");
      await tab.button("Edit").click();
      await tab.field("New value").fill("first");

      await hangDisks(cluster, "m1");
      await tab.button("Save").click();
      await tab.waitForText(warning);
      cluster.faults.heal();
      await tab.waitForText("Your earlier Save has taken effect.");
      await tab.page.getByText(warning).waitFor({ state: "detached" });

      await tab.field("New value").fill(text);
      await tab.button("Save").click();
      await tab.waitForText(text, "Value");
      assert.equal((await client.get("key"))?.version, text === "first" ? 2 : 3);
    });
  }

  test("a member that is added after the timeout runs, and a late removal is announced", async () => {
    await using cluster = await Cluster.start({ members: 1, ui: "write" });
    await using tab = await open(cluster, "cluster");
    await tab.waitForText("1 of 1 up");

    await hangDisks(cluster, "m1");
    await tab.button("Add member").click();
    await tab.waitForText(warning);
    cluster.faults.heal();
    await tab.button(/^m2 follower/).click();
    await tab.page.getByText(warning).waitFor({ state: "detached" });
    await cluster.client().put("key", "", { retryForMs: 30_000, repeatable: true });

    await tab.button("Remove").click();
    await hangDisks(cluster, "m1", "m2");
    await tab.confirm();
    await tab.waitForText(`Remove (m2): ${warning}: no quorum of the members has confirmed`);
    cluster.faults.heal();
    await tab.waitForText("m2 was removed", "Events");
  });

  test("the error of an action is in sight, and a late fourth member runs", async () => {
    await using cluster = await Cluster.start({ ui: "write" });
    await using tab = await open(cluster, "cluster");
    const height = 720;
    await tab.page.setViewportSize({ width: 1280, height });
    await tab.waitForText("3 of 3 up");

    const leader = await cluster.leader();
    const followers = cluster.members.map(({ name }) => name).filter((one) => one !== leader.name);
    await hangDisks(cluster, ...followers);
    await tab.button("Add member").click();
    const box = (await tab.page.getByText(warning).boundingBox()) ?? assert.fail();
    assert.ok(box.y + box.height <= height, `the error begins at ${box.y} px`);

    await tab.button("Heal all").click();
    await tab.waitForText("4 of 4 up");
  });

  test("a member that never started is removed, and one without the leader is named", async () => {
    await using cluster = await Cluster.start({ ui: "write", changePolicy: { strict: false } });
    const client = cluster.client();
    const members = await client.maintenance.addMember(["inproc://absent"], { learner: true });
    const id = members.find(({ name }) => name === "")?.id.toString(16);
    await using tab = await open(cluster, "cluster");

    await tab.button(new RegExp(`^${id} `)).click();
    await tab.waitForText(`${id} is not started yet.`);
    await tab.waitForText("It does not run in this process.");
    const faults = tab.page.getByRole("group", { name: `Faults for ${id}` }).getByRole("button");
    assert.deepEqual(await faults.allTextContents(), ["Add member", "Heal all", "Remove"]);

    await tab.button("Remove").click();
    await tab.confirm();
    await tab.waitForText(`${id} was removed`, "Events");

    const leader = await cluster.leader();
    const follower = cluster.members.find(({ name }) => name !== leader.name) ?? assert.fail();
    cluster.faults.partition(leader.name, follower.name);
    await tab.waitForText(/m\d is cut off from the leader m\d, so it serves no writes/);
    await tab.page.locator("header .status.warn").waitFor();

    cluster.faults.heal();
    await tab.page.locator("header .status.good").waitFor();
  });

  test("without a quorum, Add says that nothing was changed, and a login explains the way out", async () => {
    await using cluster = await Cluster.start({ members: 2, ui: "write" });
    await cluster.asOwner((channel) => enableTestUsers(channel, { root: { password: "r" } }));
    await using tab = await open(cluster, "cluster");
    await tab.logIn("root", "r");
    await tab.waitForText("2 of 2 up");

    await cluster.member("m2").kill();
    await tab.button("Add member").click();
    await tab.waitForText("Add member: nothing was changed, because no quorum of the members");

    await tab.page.reload();
    await tab.logIn("root", "r");
    const explanation = tab.card("Waiting for a quorum");
    await explanation.getByText(/Heal all.* restart quorlet dev/).waitFor();

    await cluster.member("m2").restart();
    await tab.button("Log out root").waitFor();
  });

  test("a new password asks for a login, although the page's member is cut off", async () => {
    await using cluster = await Cluster.start({ ui: "read" });
    const users = { root: { password: "r" }, ann: { password: "old" } };
    await cluster.asOwner((channel) => enableTestUsers(channel, users));
    const leader = await cluster.leader();
    const home = cluster.members.find(({ name }) => name !== leader.name) ?? assert.fail();
    await using tab = await Tab.open(browser, `http://${home.endpoint}/ui/`);
    await tab.logIn("ann", "old");
    await tab.waitForText("3 of 3 up");

    for (const { name } of cluster.members) {
      if (name !== home.name) cluster.faults.partition(home.name, name);
    }
    await tab.waitForText(`${home.name} is cut off from the majority.`);
    const args = ["user", "passwd", "ann", "--interactive=false", "--user=root:r"];
    args.push(`--endpoints=${leader.endpoint}`);
    const { code, stderr } = await ownCtl({ args, input: "new\n" });
    assert.equal(code, 0, stderr);

    await tab.waitForText("You were logged out, because the password was changed", "Log in");
    await tab.logIn("ann", "old");
    await tab.waitForText("Incorrect user name or password.", "Log in");
    await tab.logIn("ann", "new");
    await tab.waitForText(`${leader.name} is leader in term`);
  });

  test("the renewal of the page's token does not show as a write", async () => {
    await using cluster = await Cluster.start({
      members: 1,
      ui: "read",
      auth: { tokenTtlSec: 10 },
    });
    await cluster.asOwner((channel) => enableTestUsers(channel, { root: { password: "r" } }));
    await using tab = await open(cluster, "cluster");
    await tab.logIn("root", "r");

    const readIndex = async () =>
      Number(await tab.card("Logs").getByRole("cell").last().textContent());
    const firstIndex = await readIndex();
    await retryTransient(
      async () => assert.ok((await readIndex()) > firstIndex + 3),
      "the token is renewed several times",
    );
    const plots = await tab.card("Recent activity").innerText();
    assert.match(plots, /Writes\s+0 per second\s+Batch size\s+– writes\s+Write latency\s+– ms/);
  });

  test("the banner of an alarm names its effect, its members and its remedies", async () => {
    await using cluster = await Cluster.start({ ui: "read", config: { "storage-quota": "2MiB" } });
    const client = cluster.client({ retryForMs: 30_000 });
    await using tab = await open(cluster, "cluster");
    await tab.waitForText("3 of 3 up");

    await retryTransient(async () => {
      const filling = client.put("large", "x".repeat(200_000));
      await assert.rejects(filling, /space exceeded/);
    }, "the store is full");
    await tab.waitForText(/writes that need space are rejected.* raise the quota/);
    await tab.waitForText("The alarm NOSPACE was raised", "Events");
    await tab.page.locator("header .status.warn").waitFor();

    const [alarm] = await client.maintenance.alarms();
    const raiser = cluster.members.find(({ id }) => id === alarm?.memberId) ?? assert.fail();
    await raiser.kill();
    await tab.waitForText(`raised it. It lasts at least until ${raiser.name} is up again`);

    await raiser.restart();
    await client.config.set("storage-quota", "1GiB", { repeatable: true });
    await tab.waitForText("The alarm NOSPACE ended", "Events");

    const request = encodeAlarmRequest(new Writer(), {
      action: AlarmAction.activate,
      memberId: cluster.member("m2").id,
      alarm: AlarmKind.corrupt,
    });
    const raise = () =>
      cluster.asOwner((channel) => channel.unary("/etcdserverpb.Maintenance/Alarm", request));
    await retryTransient(raise, "the alarm is raised");
    await tab.waitForText(/CORRUPT .* all writes are rejected.* replace m2, .* alarm disarm/);
  });
});
