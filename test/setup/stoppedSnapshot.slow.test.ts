// snapshot save --data-dir for a member that runs, was killed or has lost a file, and for a local
// cluster.

import assert from "node:assert/strict";
import { readdirSync, readFileSync, renameSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { ProcessCluster } from "../../bench/harness/processCluster.ts";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { MemberId } from "../../src/base/brand.ts";
import { withDatabase } from "../../src/cli/commands/snapshot.ts";
import { Cluster, connect } from "../../src/quorlet.ts";
import { memberDirectory, stateDirectory } from "../../src/storage/directory/dataDir.ts";
import { ownCtl } from "../cli/testEnvironment.ts";
import { stableTiming } from "../support/timing.ts";
import { retryTransient } from "../support/turns.ts";
import { contentsOf, stoppedReport } from "./support.ts";

/** @returns the exit code and all output, in one line. */
async function quorlet(args: readonly string[], environment = {}): Promise<string> {
  const { code, stdout, stderr } = await ownCtl({ tool: "quorlet", args, environment });
  return `${code} ${stdout}${stderr}`.replace(/\s+/g, " ");
}

function untilLogged(logDirectory: string, text: string): Promise<void> {
  const hasText = (name: string): boolean => readFileSync(join(logDirectory, name)).includes(text);
  return retryTransient(
    () => assert.ok(readdirSync(logDirectory).some(hasText)),
    `the log has ${text}`,
  );
}

test("a stopped member's snapshot has its whole log, and its directory is unchanged", async () => {
  // The leader must keep its role for a while after it has lost its follower.
  await using cluster = await ProcessCluster.start({
    members: 2,
    flags: ["--election-timeout=2000"],
  });
  const folder = tempDir();
  const file = join(folder, "state.db");
  const on = (at: number, ...args: string[]): Promise<string> =>
    quorlet([...args, `--endpoints=${cluster.endpoints[at]}`], { ETCDCTL_COMMAND_TIMEOUT: "60s" });

  await using client = connect(cluster.endpoint);
  const lease = await client.lease({ ttl: 600 });
  await client.put("leased", "value", { lease: lease.id });
  assert.match(await on(0, "user", "add", "alice", "--no-password"), /^0 /);
  await client.put("acknowledged", "value");

  const status = await on(0, "endpoint", "status", "-w", "json");
  const leader = /"member_id":(\d+).*"leader":\1\b/.test(status) ? 0 : 1;
  const dataDir = cluster.dataDir(leader);
  const save = (...flags: string[]): Promise<string> =>
    quorlet(["snapshot", "save", file, "--data-dir", dataDir, ...flags]);
  assert.match(await save(), /^1 Error: a member is running in .*--endpoints/);

  await cluster.kill9(1 - leader);
  const unanswered = on(leader, "put", "unconfirmed", "value", "--command-timeout=2s");
  const root = stateDirectory(dataDir);
  const logDirectory = join(
    root,
    readdirSync(root).find((name) => name.startsWith("member-")) ?? "",
    "log",
  );
  await untilLogged(logDirectory, "unconfirmed");
  await cluster.kill9(leader);
  assert.doesNotMatch(await unanswered, /^0 /);

  const variables = {
    ETCD_DATA_DIR: dataDir,
    ETCDCTL_DATA_DIR: dataDir,
    ETCDCTL_ENDPOINTS: cluster.endpoint,
  };
  assert.match(
    await quorlet(["snapshot", "save", file, "--command-timeout=50ms"], variables),
    /^5 /,
  );
  assert.match(
    await save(`--endpoints=${cluster.endpoint}`),
    /^1 .*directory of quorlet init or join/,
  );

  const before = contentsOf(dataDir);
  assert.match(
    await save(),
    /^0 Snapshot saved .* revision 4,.* had not recorded whether the last/,
  );
  assert.deepEqual(contentsOf(dataDir), before);
  assert.deepEqual(readdirSync(folder), ["state.db"]);
  assert.match(
    await quorlet(["export", "--from-snapshot", file]),
    /^0 .*"acknowledged".*"leased".*"unconfirmed"/,
  );

  const counts = await withDatabase(file, (database) => {
    const count = (bucket: string): number => [...database.rows(bucket)].length;
    return { leases: count("lease"), users: count("authUsers"), members: count("members") };
  });
  assert.deepEqual(counts, { leases: 1, users: 1, members: 2 });

  assert.match(
    await quorlet(["snapshot", "restore", file, "--data-dir", join(tempDir(), "new")]),
    /^0 /,
  );

  const moved = `${logDirectory}.moved`;
  renameSync(logDirectory, moved);
  assert.match(await save(), /^1 Error: cannot save .* the log is missing.*--wal-dir/);
  assert.deepEqual(readdirSync(folder), ["state.db"]);
  assert.match(await save("--wal-dir", moved), /^0 .* revision 4,/);

  assert.match(await quorlet(["snapshot", "save", file, "--data-dir", folder]), /^1 .* has none/);
});

test("after a partition, the snapshot comes from the log with the latest term, not the longest", async () => {
  const dataDir = tempDir();
  await using cluster = await Cluster.start({ members: 3, dataDir, timing: stableTiming });
  const { name, id, endpoint } = await cluster.leader();
  const others = cluster.members.filter((member) => member.name !== name);
  await using stale = connect(endpoint);
  await stale.put("before", "value");

  for (const other of others) cluster.faults.partition(name, other.name);
  await cluster.faults.applied();
  const logDirectory = join(memberDirectory(stateDirectory(dataDir), MemberId(id)), "log");
  // The others will append the write, and may still append some entries of the cluster's start.
  for (let i = 0; i < 20; i++) {
    stale.put(`uncommitted${i}`, "value").catch(() => {});
    await untilLogged(logDirectory, `uncommitted${i}`);
  }

  await cluster.faults.kill(name);
  cluster.faults.heal();
  await using current = connect((await cluster.leader({ except: name })).endpoint);
  await current.put("acknowledged", "value");
  for (const other of others) await cluster.faults.kill(other.name);
  await cluster.close();

  const { members } = await stoppedReport(dataDir);
  const longest = members.toSorted((a, b) => (b.lastEntry?.index ?? 0) - (a.lastEntry?.index ?? 0));
  assert.equal(longest[0]?.name, name);
  assert.notEqual(longest[0]?.lastEntry?.index, longest[1]?.lastEntry?.index);

  const file = join(tempDir(), "state.db");
  assert.match(await quorlet(["snapshot", "save", file, "--data-dir", dataDir]), /^0 /);
  const exported = await quorlet(["export", "--from-snapshot", file]);
  assert.deepEqual(exported.match(/(?<="key":")\w+/g), ["acknowledged", "before"]);
});

test("a stopped member needs --allow-stale if the other voters are a majority", async () => {
  await using cluster = await ProcessCluster.start({ members: 3 });
  await using client = connect(cluster.endpoints);
  await client.put("key", "value");
  await cluster.kill9(2);

  const folder = tempDir();
  const args = ["snapshot", "save", join(folder, "state.db"), "--data-dir", cluster.dataDir(2)];
  assert.match(await quorlet(args), /^1 Error: the member \S+ is stopped.* add --allow-stale/);
  assert.deepEqual(readdirSync(folder), []);

  assert.match(await quorlet([...args, "--allow-stale"]), /^0 Snapshot saved/);
});
