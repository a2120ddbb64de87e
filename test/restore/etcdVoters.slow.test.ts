// The voters of a converted member, if etcd's database and its Raft snapshot disagree about them.
import assert from "node:assert/strict";
import { test } from "node:test";
import type { EtcdProgram } from "../../bench/harness/programs.ts";
import { findEtcdRelease } from "../support/servers/etcd.ts";
import { retryTransient } from "../support/turns.ts";
import { type Host, MixedCluster } from "./mixedCluster.ts";

const [etcd35, etcd36, etcd37] = (["3.5", "3.6", "3.7"] as const).map(findEtcdRelease);
const skip = etcd35?.skip || etcd36?.skip || etcd37?.skip || false;
const flags = (): readonly string[] => ["--strict-reconfig-check=false"];

async function restartWith(hosts: readonly Host[], etcd: EtcdProgram | undefined): Promise<void> {
  assert.ok(etcd);
  await Promise.all(hosts.map((host) => host.stop()));
  for (const host of hosts) host.upgrade(etcd.path);
}

/**
 * Starts one voter and two learners, and upgrades them to etcd 3.6. An update of each learner under
 * etcd 3.5.30 has made it a voter in the database only.
 */
async function startWithUpdatedLearners(cluster: MixedCluster, etcd: string): Promise<void> {
  for (let i = 0; i < 2; i++) {
    const learner = await cluster.add({ etcd, voters: 1, flags }, { isLearner: true });
    const update = { ID: await learner.id(), peerURLs: [learner.peerUrl] };
    await cluster.voters[0]?.call("Cluster/MemberUpdate", update);
  }

  // An update that a learner applied only under etcd 3.6 would not have that effect.
  const key = Buffer.from("updated");
  await cluster.voters[0]?.call("KV/Put", { key });
  for (const host of cluster.hosts) {
    await retryTransient(async () => {
      const { count } = await host.call("KV/Range", { key, serializable: true });
      assert.equal(`${count}`, "1");
    }, `${host.name} has applied the updates`);
  }

  await restartWith(cluster.hosts, etcd36?.binary);
  for (const host of cluster.hosts) await host.waitForSchema("3.6.0");
}

async function countVoters(host: Host): Promise<number> {
  const { members } = await host.call("Cluster/MemberList");
  assert.ok(Array.isArray(members));
  return members.filter(({ isLearner }) => !isLearner).length;
}

test("a directory of etcd 3.6 keeps the voters of Raft", { skip }, async () => {
  assert.ok(etcd35?.binary);
  const etcd = etcd35.binary.path;
  await using cluster = await MixedCluster.start({ etcd, voters: 1, flags });
  await startWithUpdatedLearners(cluster, etcd);
  const [first] = cluster.hosts;
  assert.ok(first);

  await Promise.all(cluster.hosts.map((host) => host.stop()));
  first.start("quorlet");
  await first.call("KV/Put", { key: Buffer.from("alone") });
  assert.equal(await countVoters(first), 1);
});

for (const schema of ["3.6.0", "3.7.0"]) {
  test(`etcd 3.7 with the schema ${schema} passes on the voters of its database`, {
    skip,
  }, async () => {
    assert.ok(etcd35?.binary);
    const etcd = etcd35.binary.path;
    await using cluster = await MixedCluster.start({ etcd, voters: 1, flags });
    await startWithUpdatedLearners(cluster, etcd);
    const [first, second] = cluster.hosts;
    assert.ok(first && second);

    // etcd keeps the earlier schema while it cannot reach a member.
    if (schema === "3.6.0") {
      await first.call("Cluster/MemberAdd", { peerURLs: ["http://127.0.0.1:1"], isLearner: true });
    }
    await restartWith(cluster.hosts, etcd37?.binary);
    await first.call("KV/Put", { key: Buffer.from("early") });
    for (const host of cluster.hosts) await host.waitForSchema(schema);

    await first.stop();
    const key = Buffer.from("late");
    await second.call("KV/Put", { key });
    await Promise.all(cluster.hosts.map((host) => host.stop()));

    for (const host of cluster.hosts) host.start("quorlet");
    assert.equal(`${(await first.call("KV/Range", { key })).count}`, "1");
    assert.equal(await countVoters(first), 3);
  });
}
