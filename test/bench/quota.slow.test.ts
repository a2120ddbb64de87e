// Benchmarks and checks against an existing cluster with small limits.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { after, test } from "node:test";
import type { ProcessCluster } from "../../bench/harness/processCluster.ts";
import { metricsPage } from "../../bench/measure/counters.ts";
import { metricValues } from "../../src/admin/metrics/metricValues.ts";
import { connect } from "../../src/client/connect.ts";
import { shortShare } from "../../src/member/space/spaceLimits.ts";
import { ownCtl } from "../cli/testEnvironment.ts";
import { serverEntry } from "../support/paths.ts";
import { serveMember } from "../support/servers/servedMember.ts";

const server = await serveMember([`--quota-backend-bytes=${12 << 20}`]);
const client = connect([server.endpoint]);
after(() => {
  client.close();
  return server.kill9();
});
const where = `--endpoints=${server.endpoint}`;

/**
 * Runs a command, and counts the writes that the cluster applied, including one for the cleanup.
 */
async function bench(
  line: string,
): Promise<{ status: number | null; stderr: string; writes: number }> {
  const before = (await client.put("mine", "")).header.revision;
  const args = [serverEntry, "bench", ...line.split(" "), where];
  const { status, stderr } = spawnSync(process.execPath, args, { encoding: "utf8" });
  return { status, stderr, writes: (await client.put("mine", "")).header.revision - before - 1 };
}

const metric = async ({ endpoint }: ProcessCluster, name: string): Promise<number> =>
  metricValues(await metricsPage(endpoint, {})).get(name) ?? assert.fail(name);

/** @returns the standard error of a command that ends with this exit code. */
async function run({ endpoint }: ProcessCluster, line: string, expected = 0): Promise<string> {
  const args = [...line.split(" "), `--endpoints=${endpoint}`];
  const result =
    args[0] === "bench"
      ? spawnSync(process.execPath, [serverEntry, ...args], { encoding: "utf8" })
      : await ownCtl({ args });
  assert.equal("code" in result ? result.code : result.status, expected, result.stderr);
  return result.stderr;
}

const endless = "bench put --duration 1h --warmup 0";

test("a short run writes only what it needs, and announces the amount", async () => {
  const put = await bench("put --total 20 --val-size 20000");
  assert.equal(put.status, 0, put.stderr);
  assert.equal(put.writes, 41, put.stderr);
  assert.match(
    put.stderr,
    /The run writes about 40\d KiB; .* can safely be used.*warm-up .* 40\d KiB more/s,
  );

  const range = await bench("range --total 20 --warmup 0 --val-size 20000");
  assert.equal(range.status, 0, range.stderr);
  assert.equal(range.writes, 21, range.stderr);
});

test("a run that would exceed the quota is rejected before it writes", async () => {
  for (const line of ["put --val-size 20000", "run", "scale-range", "interference"]) {
    const { status, stderr, writes } = await bench(line);
    assert.deepEqual({ status, writes }, { status: 1, writes: 0 }, line);
    assert.match(stderr, /would write about .* [MG]iB, but only/, line);
  }

  for (const name of ["perf", "datascale"]) {
    const { code, stderr } = await ownCtl({ args: ["check", name, "--load=m", where] });
    assert.equal(code, 1);
    assert.match(stderr, /would write about .* [MG]iB, but only/);
  }
});

test("a run ends at the first persistent error", async () => {
  const { status, stderr } = await bench(
    "txn-put --txn-ops 200 --val-size 0 --clients 1 --duration 1h --warmup 0",
  );
  assert.equal(status, 1);
  assert.match(stderr, /too many operations/);
});

test("a run of unknown size stops before an early compaction", async () => {
  // The estimate assumes pages of 4 KiB. This value takes the same space in pages of 16 KiB.
  const { status, stderr } = await bench("put --duration 1h --warmup 0 --val-size 32000");
  assert.equal(status, 1);
  assert.match(stderr, /stopped to stay safely within the storage quota/);
  assert.ok((await metric(server, "quorlet_quota_used_bytes")) < shortShare * (12 << 20));
  assert.deepEqual(await client.maintenance.alarms(), []);
});

test("the quota of a prefix is respected, also by a user who cannot list it", async () => {
  await using member = await serveMember(["--bcrypt-cost=4"]);
  for (const line of [
    'quota set /ä"/ --bytes 2MB --keys 100',
    "user add root:x",
    "user grant-role root root",
    "role add r",
    'role grant-permission r readwrite /ä"/b/ --prefix',
    "user add u:x",
    "user grant-role u r",
    "auth enable",
  ]) {
    await run(member, line);
  }

  const load = `${endless} --user u:x --key-prefix /ä"/b/`;
  assert.match(await run(member, 'check perf --user u:x --prefix /ä"/b/', 1), /only 90 keys/);
  assert.match(await run(member, load, 1), /safely within the quota of keys/);
  assert.match(
    await run(member, `${load} --key-space 50 --val-size 4000`, 1),
    /safely within the quota of its prefix/,
  );

  const share = (await metric(member, "quorlet_prefix_quota_used_bytes")) / 2e6;
  assert.ok(share > 0.5 && share < shortShare, `${share}`);
});

test("a run does not displace the history that is retained by count", async () => {
  await using member = await serveMember([
    "--auto-compaction-mode=revision",
    "--auto-compaction-retention=500",
  ]);
  assert.match(await run(member, "check datascale", 1), /only 4\d\d revisions .* --auto-compact/);
  assert.match(await run(member, `${endless} --client ws`, 1), /safely within the retention/);
  assert.ok((await metric(member, "etcd_debugging_mvcc_current_revision")) < 500);

  await run(member, "bench put --total 600 --warmup 0 --compact");
});

test("a run stops before the memory for the index is short", async () => {
  await using member = await serveMember([`--memory-budget-bytes=${256 << 20}`]);
  assert.match(await run(member, "check datascale --load=m", 1), /memory for the index/);

  const stderr = await run(
    member,
    `${endless} --key-size 4000 --key-space 1000000 --clients 20`,
    1,
  );
  assert.match(stderr, /safely within the memory for the index/);

  const index = (kind: string) => metric(member, `quorlet_memory_${kind}_bytes{share="index"}`);
  assert.ok((await index("used")) < shortShare * (await index("limit")));
});
