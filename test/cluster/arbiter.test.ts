// An arbiter in an embedded cluster, as clients and doctor see it.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Cluster } from "../../src/cluster/cluster.ts";
import { ownCtl } from "../cli/testEnvironment.ts";
import { retryTransient } from "../support/turns.ts";

test("an arbiter votes, but is neither offered to clients nor made the leader", async () => {
  await using cluster = await Cluster.start({ members: 3, arbiter: true });
  const client = cluster.client();
  const arbiter = cluster.member(2);
  const ctl = async (...args: string[]): Promise<string> => {
    const endpoints = `--endpoints=${cluster.endpoints.join()}`;
    const { stdout, stderr } = await ownCtl({ tool: "quorlet", args: [endpoints, ...args] });
    return stdout + stderr;
  };

  assert.deepEqual(cluster.endpoints, [cluster.member(0).endpoint, cluster.member(1).endpoint]);
  const { members } = await client.memberList();
  const offered = members.filter(({ clientUrls }) => clientUrls.length > 0);
  assert.deepEqual(offered.map(({ name }) => name).sort(), ["m1", "m2"]);

  await retryTransient(async () => {
    const report = await ctl("doctor");
    assert.match(report, /^m3 +arbiter/m);
    assert.match(report, /can survive 1 more/);
    assert.doesNotMatch(report, /m3 is unreachable/);
  }, "doctor");

  await retryTransient(
    async () =>
      assert.match(await ctl("move-leader", arbiter.id.toString(16)), /bad leader transferee/),
    "the report of the arbiter",
  );

  const leader = await retryTransient(async () => {
    const found = await cluster.leader();
    assert.notEqual(found.name, arbiter.name);
    return found;
  }, "an ordinary leader");
  await leader.kill();
  await retryTransient(() => client.put("key", "value"), "a write with the arbiter's vote");
  await retryTransient(
    async () => assert.notEqual((await cluster.leader()).name, arbiter.name),
    "the surviving member to lead",
  );
});

test("an arbiter requires three members", async () => {
  await assert.rejects(
    Cluster.start({ members: 2, arbiter: true }),
    /at least 3 members; received 2/,
  );
});
