// Per-test clusters: fault injection, authentication, and the output for a failed test.
import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "../../../src/cluster/testing/runner.ts";
import { type HarmName, keySpace, testCluster } from "../../../src/testing.ts";

test("each fault can be injected and healed under its 0.2.0 name", async (t) => {
  const run = await testCluster(t, { members: 3 });
  const client = run.client();
  const { revision } = (await client.put("a", "1")).header;
  await client.put("a", "2");
  const changesLeader: Readonly<Record<HarmName, boolean>> = {
    leaderDies: true,
    leaderFreezes: true,
    leaderIsCutOff: true,
    allDie: false,
    leasesEnd: false,
    historyIsGone: false,
  };
  for (const [name, isOther] of Object.entries(changesLeader)) {
    const lease = await client.lease({ ttl: 600 });
    const before = await run.cluster.leader();
    const fault = await run.harm(name as HarmName);
    if (isOther)
      assert.notEqual((await run.cluster.leader({ except: before.name })).name, before.name);
    if (name === "allDie") {
      assert.deepEqual(
        run.cluster.members.map(({ state }) => state),
        ["down", "down", "down"],
      );
    }
    await fault.mend();
    assert.equal((await client.get("a", { retryForMs: 60_000 }))?.text(), "2", name);
    const { ttl } = await lease.timeToLive();
    assert.equal(ttl < 0, name === "leasesEnd", `${name}: ${ttl}`);
    await lease.revoke();
  }
  await assert.rejects(client.get("a", { revision }), /compacted/);
  await assert.rejects(
    run.harm("flood" as HarmName),
    /unknown fault "flood"; expected one of leaderCrash, /,
  );
});

test("test clients get certificates and users if the cluster requires them", async (t) => {
  const run = await testCluster(t, {
    tls: "self-signed",
    users: { alice: { password: "secret", read: ["shared/"], write: ["shared/", "alice/"] } },
  });
  const alice = run.client({ user: "alice", password: "secret" });
  await alice.put("shared/a", "1");
  await alice.put("shared/a", "1");
  assert.equal((await alice.get("shared/a"))?.text(), "1");
  await alice.put("alice/a", "1");
  await assert.rejects(alice.get("alice/a"), /permission denied/);
  await assert.rejects(alice.put("bob/a", "1"), /permission denied/);
  await run.client().put("bob/a", "root may");
  const { endpoints, ca, credentials } = run.handle;
  assert.equal(endpoints.length, 1);
  const { connect } = await import("../../../src/client/connect.ts");
  const far = connect(endpoints, { ...credentials, tls: { ca: ca ?? "" } });
  assert.equal((await far.get("bob/a"))?.text(), "root may");
  far.close();
  const space = await keySpace(t, { cluster: run, seed: { a: "1" } });
  assert.equal((await space.client.get("a"))?.text(), "1");
});

test("the cluster log is printed only for a failed test", async () => {
  const reported: string[] = [];
  const ends: (() => Promise<void>)[] = [];
  const contextOf = (passed: boolean): TestContext => ({
    passed,
    after: (finish) => void ends.push(finish),
    diagnostic: (text) => void reported.push(text),
  });
  await using run = await testCluster();
  for (const passed of [true, false]) {
    await keySpace(contextOf(passed), { cluster: run.handle });
    await run.cluster.member(0).kill();
    await run.cluster.member(0).restart();
    await run.cluster.leader();
  }
  for (const end of ends) await end();
  const [head = "", ...lines] = reported;
  assert.equal(head, "The cluster's log during this test:");
  assert.ok(lines.some((line) => line.includes("leader changed")));
  assert.equal(reported.filter((line) => line === head).length, 1);
});
