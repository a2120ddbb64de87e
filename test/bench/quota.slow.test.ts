// Benchmarks and checks against an existing cluster with a small quota.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { after, test } from "node:test";
import { connect } from "../../src/client/connect.ts";
import { ownCtl } from "../cli/testEnvironment.ts";
import { serverEntry } from "../support/paths.ts";
import { serveMember } from "../support/servedMember.ts";

const server = await serveMember([`--quota-backend-bytes=${12 << 20}`]);
const client = connect([server.endpoint]);
after(() => {
  client.close();
  return server.kill9();
});
const where = `--endpoints=${server.endpoint}`;

/** Runs a command, and counts the writes that the cluster applied, including one for the cleanup. */
async function bench(
  line: string,
): Promise<{ status: number | null; stderr: string; writes: number }> {
  const before = (await client.put("mine", "")).header.revision;
  const args = [serverEntry, "bench", ...line.split(" "), where];
  const { status, stderr } = spawnSync(process.execPath, args, { encoding: "utf8" });
  return { status, stderr, writes: (await client.put("mine", "")).header.revision - before - 1 };
}

test("a short run writes only what it needs, and announces the amount", async () => {
  const put = await bench("put --total 20 --val-size 20000");
  assert.deepEqual([put.status, put.writes], [0, 41], put.stderr);
  assert.match(
    put.stderr,
    /The run writes about 49\d KiB; .* is free.*\n.*warm-up .* 49\d KiB more/,
  );
  const range = await bench("range --total 20 --warmup 0 --val-size 20000");
  assert.deepEqual([range.status, range.writes], [0, 21], range.stderr);
});

test("a run that would exceed the quota is rejected before it writes", async () => {
  for (const line of ["put --val-size 20000", "run", "scale-range", "interference"]) {
    const { status, stderr, writes } = await bench(line);
    assert.deepEqual([status, writes], [1, 0], line);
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

test("a run of unknown size stops before the store is full", async () => {
  const { status, stderr } = await bench("put --duration 1h --warmup 0 --val-size 20000");
  assert.equal(status, 1);
  assert.match(stderr, /stopped before the store reaches 90% of its quota/);
  assert.deepEqual(await client.maintenance.alarms(), []);
});
