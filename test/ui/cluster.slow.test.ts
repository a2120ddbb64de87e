// The view of the cluster in a real browser, with real faults.
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import type { Browser } from "playwright-core";
import { Cluster } from "../../src/cluster/cluster.ts";
import type { ClusterOptions } from "../../src/cluster/clusterOptions.ts";
import { enableTestUsers } from "../../src/cluster/testing/users.ts";
import { devConfig } from "../../src/launch/dev/dev.ts";
import { startDev } from "../../src/launch/dev/devCluster.ts";
import { Server } from "../support/servers/server.ts";
import { stableTiming } from "../support/timing.ts";
import { retryTransient, turnsUntil } from "../support/turns.ts";
import { launch, skip, Tab } from "./browser.ts";

/** Advances the page's clock by two seconds just before it handles the next click. */
const interruptNextClick = `addEventListener("click", () => {
  const now = performance.now.bind(performance);
  performance.now = () => now() + 2_000;
}, { capture: true, once: true })`;

const bannerCoversFaults = `{
  const banner = document.querySelector(".banners").getBoundingClientRect();
  const faults = document.querySelector("fieldset.faults").getBoundingClientRect();
  banner.top < faults.bottom && faults.top < banner.bottom;
}`;

async function startWithGateway(options: ClusterOptions = {}) {
  const { scenario, warnings: _, ...config } = devConfig(["--gateway=0", "--", "unused"]);
  const stop = new AbortController();
  const printed: string[] = [];
  const print = (line: string): void => void printed.push(line);
  const started = await startDev({ ...config, ...options, signal: stop.signal }, scenario, print);

  async function close(): Promise<void> {
    stop.abort();
    await started.cluster.close();
  }
  return { ...started, printed, [Symbol.asyncDispose]: close };
}

describe("the dashboard shows a live cluster", { skip }, () => {
  let browser: Browser;
  before(async () => {
    browser = await launch();
  });
  after(() => browser.close());

  test("dev prints the URL of a small, read-only dashboard that fits a phone screen", async () => {
    await using server = await Server.start({ flags: ["--ui=read"] });
    const url = /Dashboard: (\S+)/.exec(server.output)?.[1] ?? assert.fail(server.output);
    const byName = url.replace("127.0.0.1", "localhost");
    await using tab = await Tab.open(browser, byName, { viewport: { width: 360, height: 740 } });

    await tab.waitForText("3 of 3 up");
    await tab.waitForText(/m\d is leader in term \d/);
    await tab.waitForText("read only");
    await tab.waitForText("MessagePorts", "Members");
    await tab.waitForText(/History ID: [0-9a-f]{16}/);
    await tab.page.locator(".traffic .heartbeat").first().waitFor({ state: "attached" });
    assert.equal(await tab.button("Kill").count(), 0);
    assert.equal(await tab.button("Start sample load").count(), 0);
    assert.equal(await tab.page.evaluate("document.documentElement.scrollWidth"), 360);

    const files = await tab.page.evaluate<{ name: string; transferSize: number }[]>(
      "performance.getEntries().filter((entry) => entry.transferSize).map((entry) => entry.toJSON())",
    );
    const names = new Set(files.map(({ name }) => name.replace(byName, "/")));
    assert.deepEqual([...names].sort(), ["/", "/icon.svg", "/page.css", "/page.js"]);
    assert.ok(files.reduce((bytes, { transferSize }) => bytes + transferSize, 0) < 200_000);
  });

  test("the root URL opens the dashboard, whose faults and plots fit on a laptop's screen", async () => {
    await using cluster = await Cluster.start({ ui: "write", transport: "ws" });
    // What a browser's toolbars leave of 1366 × 768.
    const viewport = { width: 1366, height: 660 };
    await using tab = await Tab.open(browser, `http://${cluster.endpoints[0]}`, { viewport });

    await tab.waitForText("3 of 3 up");
    await tab.waitForText("WebSockets", "Members");
    await tab.waitForText(/direct \d+\.\d ms/, "Links");

    for (const part of [tab.button("Heal all"), tab.button("Kill"), tab.card("Recent activity")]) {
      const { y, height } = (await part.boundingBox()) ?? assert.fail(`${part}`);
      assert.ok(y + height <= viewport.height, `${part} ends at ${y + height}`);
    }
  });

  test("a banner is visible, moves no fault button, and covers neither them nor the events", async () => {
    await using cluster = await Cluster.start({ ui: "write" });
    const viewport = { width: 1366, height: 660 };
    await using tab = await Tab.open(browser, `http://${cluster.endpoints[0]}`, { viewport });
    await tab.waitForText("Killed members stay down.", "Members");
    const before = await tab.button("Heal all").boundingBox();

    await tab.button("Fill disk").click();
    await tab.button("Start sample load").click();
    const banner = tab.page.getByRole("alert").filter({ hasText: "m1 has a full disk." });
    await banner.waitFor();
    await tab.page.evaluate("scrollTo(0, 0)");

    const box = (await banner.boundingBox()) ?? assert.fail("the banner is hidden");
    const card = (await tab.card("Members").boundingBox()) ?? assert.fail("the card is hidden");
    assert.deepEqual(await tab.button("Heal all").boundingBox(), before);
    assert.ok(box.y + box.height <= viewport.height, "the banner is on the screen");
    assert.ok(box.x >= card.x + card.width, "the banner is beside the buttons");

    for (const width of [1366, 390]) {
      for (const height of [660, 800, 900, 1000]) {
        await tab.page.setViewportSize({ width, height });

        // The page is live, so its layout can change between two measurements.
        await retryTransient(async () => {
          await tab.page.evaluate("scrollTo(0, 0)");
          const shown = (await banner.boundingBox()) ?? assert.fail("the banner is hidden");
          const events = (await tab.card("Events").boundingBox()) ?? assert.fail("no events");
          const bottom = shown.y + shown.height;
          assert.ok(bottom <= height, "the banner is on the screen");
          assert.ok(bottom <= events.y, "the banner is above the events");
        }, `the banner is in its place at ${width} × ${height}`);
      }
    }

    await tab.page.setViewportSize({ width: 360, height: 740 });
    for (const top of [0, 200, 400, 600]) {
      await tab.page.evaluate(`scrollTo(0, ${top})`);
      assert.equal(await tab.page.evaluate(bannerCoversFaults), false, `scrolled to ${top}`);
    }
  });

  test("without any write, a banner names the members that have no quorum", async () => {
    await using cluster = await Cluster.start({ ui: "read" });
    const leader = await cluster.leader();
    const [survivor, other] = cluster.members.filter(({ name }) => name !== leader.name);
    assert.ok(survivor && other);
    await using tab = await Tab.open(browser, `http://${survivor.endpoint}/ui/`);
    await tab.waitForText("3 of 3 up");

    cluster.faults.partition("m1", "m2");
    cluster.faults.partition("m1", "m3");
    await tab.waitForText(/^m1 is cut off from the majority\.$/);

    cluster.faults.partition("m2", "m3");
    await tab.waitForText(/^m1, m2 and m3 have no quorum and cannot write\.$/);

    cluster.faults.heal();
    await tab.page.getByRole("alert").waitFor({ state: "detached" });

    await other.kill();
    await tab.visit("Keys");
    await tab.waitForText(new RegExp(`^${other.name} is down\\.$`));
    await tab.page.locator("header .status.warn").waitFor();

    await leader.kill();
    await tab.waitForText(`${survivor.name} has no quorum and cannot write.`);
  });

  test("through the gateway, the events report the end of each fault", async () => {
    await using started = await startWithGateway();
    const { cluster } = started;
    const killed = await cluster.leader();
    await using tab = await Tab.open(browser, `http://${started.gateway}/ui/`);

    await tab.button(new RegExp(`^${killed.name} leader`)).click();
    await tab.button("Kill").click();
    await tab.waitForText(`${killed.name} is down`, "Events");
    await tab.waitForText(`${killed.name} is no longer the leader`, "Events");
    const isolated = await cluster.leader({ except: killed.name });
    await tab.button("Restart").click();
    await tab.waitForText(`${killed.name} recovered`, "Events");

    await tab.button(new RegExp(`^${isolated.name} leader`)).click();
    await tab.button("Isolate").click();
    await tab.waitForText(`${isolated.name} lost its quorum`, "Events");
    await tab.button("Heal all").click();
    await tab.waitForText(`${isolated.name} recovered its quorum`, "Events");
  });

  test("the page of dev's gateway survives its member, and a member's page links to another", async () => {
    await using started = await startWithGateway();
    const { cluster } = started;
    await using shared = await Tab.open(browser, `http://${started.gateway}/ui/`);
    await using own = await Tab.open(browser, `http://${cluster.endpoints[0]}/ui/`);
    await shared.waitForText("3 of 3 up");
    await own.waitForText("3 of 3 up");

    await cluster.faults.kill(0);
    await shared.page.reload();
    await own.page.getByRole("link", { name: "Open the dashboard of a running member" }).click();

    await shared.waitForText("2 of 3 up");
    await own.waitForText("2 of 3 up");
    assert.notEqual(new URL(own.page.url()).host, cluster.endpoints[0]);
  });

  test("through the gateway, all members are replaced, beginning with an isolated one", async () => {
    const stopped = new Set<string>();
    await using started = await startWithGateway({
      timing: stableTiming,
      onMember: ({ name, kind }) => {
        if (kind === "removed") stopped.add(name);
      },
    });
    const { cluster, printed } = started;
    const { maintenance } = cluster.client();
    await retryTransient(() => maintenance.moveLeader(cluster.member("m1").id), "m1 leads");
    const url = `http://${started.gateway}/ui/`;
    await using tab = await Tab.open(browser, url, { reducedMotion: "reduce" });
    const select = (name: string) => tab.button(new RegExp(`^${name} `)).click();

    async function remove(name: string): Promise<void> {
      await select(name);
      await tab.button("Remove").click();
      await tab.confirm();
      await tab.waitForText(`${name} was removed`, "Events");
      // Until it has stopped, the page might send the next action to it.
      await turnsUntil(() => stopped.has(name), `${name} has stopped`);
    }

    async function addAndRemove(name: string): Promise<void> {
      await tab.button("Add member").click();
      await tab.waitForText("3 of 3 up");
      const learned = `using endpoint http://${cluster.endpoints.at(-1)}`;
      await retryTransient(() => assert.ok(printed.join().includes(learned)), learned);
      await remove(name);
    }

    await select("m1");
    await tab.button("Isolate").click();
    await tab.button(/^m[23] leader/).waitFor();
    await tab.button("Add member").click();
    await tab.waitForText(/^Add member: The cluster refused the change.* does not reach m1\.$/);

    await remove("m1");
    await addAndRemove("m2");
    await addAndRemove("m3");

    // The page's own connection has moved at least once, and has needed no reload.
    await retryTransient(async () => assert.ok((await fetch(url)).ok), "the gateway forwards");
    await tab.page.getByRole("link", { name: /dashboard/ }).waitFor({ state: "detached" });
    const events = await tab.card("Events").innerText();
    assert.doesNotMatch(events, /\b(m[4-9]|[\da-f]{8,}) (is down|recovered$)/m);

    await tab.page.reload();
    await tab.waitForText("2 of 2 up");
  });

  test("the fault buttons inject faults, and the dashboard shows them", async (t) => {
    await using cluster = await Cluster.start({ ui: "write", changePolicy: { strict: false } });
    const { name, endpoint } = await cluster.leader();
    await using tab = await Tab.open(browser, `http://${endpoint}/ui`);
    const seat = (words: string) => tab.button(new RegExp(`^${words}`));
    await tab.waitForText("3 of 3 up");

    await t.test(
      "the dashboard shows a new leader after the leader that served it is killed",
      async () => {
        await seat(name).click();
        await tab.button("Kill").click();
        await seat(`${name} down`).waitFor();
        await tab.page.getByRole("alert").getByText(`${name} is down.`).waitFor();
        await seat(`(?!${name})m\\d leader`).waitFor();
        await tab.waitForText(new RegExp(`(?!${name})m\\d is leader in term`), "Events");
        await cluster.client().put("after/election", "1", { retryForMs: 30_000, repeatable: true });
        await tab.waitForText("after/election", "Changed keys");
      },
    );

    await t.test("the timeline rewinds to before the failover", async () => {
      await tab.field("Time").press("Home");
      await seat(`${name} (leader|follower)`).waitFor();
      assert.ok(await tab.button("Kill").isDisabled());
      await tab.button("Go live").click();
    });

    await t.test("the killed member is restarted, even if the page was interrupted", async () => {
      await tab.page.evaluate(interruptNextClick);
      await tab.button("Restart").click();
      await tab.waitForText(`${name} recovered`, "Events");
    });

    await t.test("a partition and a pause are shown until all faults are healed", async () => {
      await tab.button("Partition one way").click();
      await tab.waitForText(`Partition: ${name} → m`, "Events");

      await tab.button("Partition").click();
      await tab.page.getByRole("img", { name: /^Partition: m\d ↔ m\d$/ }).waitFor();

      await tab.page
        .getByRole("group", { name: `Member ${name}` })
        .getByText("Isolate")
        .click();
      await tab.page.getByRole("img", { name: /↔.*↔/ }).waitFor();

      await tab.button("Pause").click();
      await tab.waitForText(`${name} is paused`, "Events");

      await tab.button("Heal all").click();
      await tab.waitForText("Partition healed", "Events");
      await tab.waitForText("3 of 3 up");
    });

    await t.test("a member is added and removed", async () => {
      // The faults may have caused an election, which would fail the membership change.
      await cluster.client().put("healed", "1", { retryForMs: 30_000, repeatable: true });
      await tab.button("Add member").click();
      await seat("m4 follower").click();
      await tab.waitForText("m4 was added", "Events");
      await tab.repeatInputOn(tab.button("Remove"));
      assert.equal(cluster.members.length, 4);

      await tab.button("Remove").click();
      await tab.waitForText("Remove m4 from the cluster?");
      await tab.confirm();
      await tab.waitForText("m4 was removed", "Events");
    });
  });

  test("a logged-in user sees a learner, and a watch resumes after its member crashes", async () => {
    await using cluster = await Cluster.start({ ui: "read", changePolicy: { strict: false } });
    await cluster.addMember({ learner: true });
    await cluster.asOwner((channel) => enableTestUsers(channel, { root: { password: "r" } }));
    const leader = await cluster.leader();

    await using tab = await Tab.open(browser, `http://${leader.endpoint}/ui/`);
    await tab.logIn("root", "r");
    await tab.waitForText("learner", "Members");

    await tab.visit("Watch");
    await tab.button("Watch").click();
    await tab.waitForText("Waiting for a change…");

    await leader.kill();
    await cluster.leader({ except: leader.name });
    const client = cluster.client({ user: "root", password: "r", retryForMs: 30_000 });
    await client.put("later", "1", { repeatable: true });

    await tab.waitForText("later", "Changes");
  });

  test("another cluster at a member's address receives neither the token nor the password", async () => {
    const first = await Cluster.start({ members: 1, ui: "read" });
    await first.asOwner((channel) => enableTestUsers(channel, { root: { password: "secret" } }));
    const [endpoint = ""] = first.endpoints;
    await using tab = await Tab.open(browser, `http://${endpoint}/ui/`);
    await tab.logIn("root", "secret");
    await tab.waitForText("leader", "Members");

    await first.close();
    const sent: string[] = [];
    let closedCount = 0;
    tab.page.on("websocket", (socket) => {
      socket.once("framesent", () => socket.on("close", () => closedCount++));
      socket.on("framesent", ({ payload }) => sent.push(`${payload}`));
    });
    const clientPorts = [Number(endpoint.split(":")[1])];
    await using _second = await Cluster.start({ members: 1, ui: "read", clientPorts });

    await turnsUntil(() => closedCount >= 2, "the page has left the other cluster twice");
    assert.doesNotMatch(sent.join(), /token|secret/);
  });

  test("a dashboard over TLS reconnects after its only member crashes", async () => {
    await using cluster = await Cluster.start({ members: 1, ui: "write", tls: "self-signed" });
    await using tab = await Tab.open(browser, `https://${cluster.endpoints[0]}/ui/`, {
      ignoreHTTPSErrors: true,
    });

    await tab.button("Kill").click();
    await tab.waitForText("cannot kill m1");

    await cluster.member(0).kill();
    await tab.waitForText("Cluster unreachable");

    await cluster.member(0).restart();
    await tab.waitForText("m1 is reachable again", "Events");
  });
});
