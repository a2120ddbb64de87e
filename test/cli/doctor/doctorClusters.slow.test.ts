// The command doctor against running clusters of Quorlet and etcd.

import assert from "node:assert/strict";
import { cpSync } from "node:fs";
import { test } from "node:test";
import { ProcessCluster } from "../../../bench/harness/processCluster.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { Cluster } from "../../../src/quorlet.ts";
import { findEtcd, noEtcdReason } from "../../support/servers/etcd.ts";
import { retryTransient } from "../../support/turns.ts";
import { ownCtl } from "../testEnvironment.ts";

async function loseMembers(cluster: ProcessCluster, version: string): Promise<void> {
  const args = ["doctor", "--command-timeout=1s", `--endpoints=${cluster.endpoint}`];
  const shows = (text: RegExp): Promise<void> =>
    retryTransient(async () => {
      const { stdout, code } = await ownCtl({ tool: "quorlet", args });
      assert.match(stdout, text);
      assert.equal(code, stdout.includes("Problem:") ? 1 : 0);
    }, `${text}`);

  await shows(new RegExp(`leader +${version}\\S+ +[\\d.]+ms .*m1 +- +direct.*survive 1 more`, "s"));
  const json = await ownCtl({
    tool: "quorlet",
    args: [...args, "--command-timeout=60s", "-w", "json"],
  });
  assert.equal(JSON.parse(json.stdout).members.length, 3);

  await cluster.kill9(2);
  await shows(/ down\n.*survive 0 more.*m3 is unreachable.*Start the member/s);

  await cluster.kill9(1);
  await shows(/responded \(m1\) have no quorum.*recovery\s+guide/s);
}

test("doctor reports the loss of Quorlet members", async () => {
  await using cluster = await ProcessCluster.start();
  await loseMembers(cluster, "0");
});

const program = findEtcd();
test("doctor reports the loss of etcd members", { skip: !program && noEtcdReason }, async () => {
  assert.ok(program);
  await using cluster = await ProcessCluster.start({ program });
  await loseMembers(cluster, "3");
});

test("doctor names the voters for which the members of a new cluster wait", async () => {
  await using cluster = await ProcessCluster.unstarted({ members: 4 });
  for (const member of cluster.members.slice(0, 2)) member.launch();

  await retryTransient(async () => {
    const args = ["doctor", `--endpoints=${cluster.endpoints.slice(0, 2)}`];
    const { stdout } = await ownCtl({ tool: "quorlet", args });
    const waits = stdout.replace(/\s+/g, " ").match(/waiting for (m3, m4|m4, m3)\./g);
    assert.equal(waits?.length, 2, stdout);
    assert.doesNotMatch(stdout, /arbiter/);
  }, "both members");
});

/**
 * Writes until doctor reports the problem, because a member notices a disk fault at its next write.
 */
async function reportsDiskFault(cluster: Cluster, expected: RegExp): Promise<void> {
  const client = cluster.client();
  const args = ["doctor", "--command-timeout=60s", `--endpoints=${cluster.endpoints}`];
  await cluster.faults.applied();

  await retryTransient(async () => {
    await client.put("a", "1", { timeoutMs: 1_000 }).catch(() => {});
    const { stdout, code } = await ownCtl({ tool: "quorlet", args });
    assert.match(stdout, expected);
    assert.equal(code, 1);
  }, `${expected}`);
}

test("doctor counts a voter with a hung disk as failed", async () => {
  await using cluster = await Cluster.start({ members: 3 });
  cluster.faults.hangDisk("m3");
  await cluster.faults.applied();

  // Until m3 has noticed the fault, doctor may read through it, and then waits for its timeout.
  const client = cluster.client();
  await retryTransient(async () => {
    await client.put("a", "0", { timeoutMs: 1_000 }).catch(() => {});
    const health = await fetch(`http://${cluster.endpoints[2]}/health`);
    assert.match(await health.text(), /DISK STALLED/);
  }, "m3 notices its hung disk");

  await reportsDiskFault(cluster, /survive 0 more.*m3 has a disk that does not complete writes/s);
});

test("doctor counts a voter with a full disk as failed, and alarm list works there", async () => {
  await using cluster = await Cluster.start({ members: 3 });

  cluster.faults.fillDisk("m3");
  await reportsDiskFault(cluster, /survive 0 more.*m3 has a full disk/s);

  const at = [`--endpoints=${cluster.endpoints[2]}`, "--command-timeout=60s"];
  assert.match((await ownCtl({ args: ["put", "a", "2", ...at] })).stderr, /space exceeded/);
  const alarms = await ownCtl({ args: ["alarm", "list", ...at] });
  assert.equal(alarms.code, 0);
  assert.equal(alarms.stderr, "");
});

for (const fault of ["fillDisk", "hangDisk"] as const) {
  test(`doctor counts an arbiter as failed after ${fault}, although only the leader reaches it`, async () => {
    await using cluster = await Cluster.start({ members: 3, arbiter: true });
    await cluster.client().put("a", "0");

    cluster.faults[fault]("m3");
    await reportsDiskFault(cluster, /survive 0 more.*m3 is connected to the leader, but does not/s);

    cluster.faults.heal();
    const args = ["doctor", "--command-timeout=60s", `--endpoints=${cluster.endpoints}`];
    await retryTransient(async () => {
      assert.match((await ownCtl({ tool: "quorlet", args })).stdout, /survive 1 more/);
    }, "the arbiter's recovery");
  });
}

test("two clusters are both shown, even with equal cluster and member IDs", async () => {
  await using a = await Cluster.start({ members: 1 });
  await using b = await Cluster.start({ members: 1 });
  await Promise.all([a, b].map((cluster) => cluster.client().put("k", "v")));

  const args = ["doctor", "--command-timeout=60s", `--endpoints=${a.endpoints},${b.endpoints}`];
  const { stdout, code } = await ownCtl({ tool: "quorlet", args });
  assert.match(stdout, /^(At .*?\nm1 +leader.*?){2}Problem: The endpoints lead to 2 different/s);
  assert.doesNotMatch(stdout, /remove|replace|copies/i);
  const lineOver80Columns = /^.{81}/m;
  assert.doesNotMatch(stdout, lineOver80Columns);
  assert.equal(code, 1);

  const json = await ownCtl({ tool: "quorlet", args: [...args, "-w", "json"] });
  const { clusters } = JSON.parse(json.stdout);
  assert.deepEqual(clusters[0].urls, [`http://${a.endpoints}`]);
  assert.deepEqual(clusters[1].urls, [`http://${b.endpoints}`]);
});

test("doctor reports two copies of a member at two endpoints", async () => {
  const dataDir = tempDir();
  const copyDir = tempDir();
  await (await Cluster.start({ members: 1, dataDir })).close();
  cpSync(dataDir, copyDir, { recursive: true });
  await using original = await Cluster.start({ members: 1, dataDir });
  await using copy = await Cluster.start({ members: 1, dataDir: copyDir });

  const args = ["doctor", `--endpoints=${original.endpoints},${copy.endpoints}`];
  assert.match((await ownCtl({ tool: "quorlet", args })).stdout, /Two copies of m1 are running/);

  const { stdout } = await ownCtl({ tool: "quorlet", args: [...args, "-w", "json"] });
  assert.equal(JSON.parse(stdout).members[0].status.settings["max-txn-ops"], "128");
});
