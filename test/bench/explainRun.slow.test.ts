// `bench --explain` with real members. It asserts what is reported, and nothing that depends on
// speed.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import type { Explanation } from "../../bench/explain/explanation.ts";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { Cluster } from "../../src/cluster/cluster.ts";
import { noProc } from "../support/needs.ts";
import { serverEntry } from "../support/paths.ts";
import { startMutualTls } from "../support/servers/mutualTls.ts";

async function explain(line: string, variables = {}): Promise<Explanation> {
  const args = [
    serverEntry,
    "bench",
    ...line.split(" "),
    "--explain",
    "--json",
    "--out",
    tempDir(),
  ];
  const env = { ...process.env, ...variables };
  const { stdout } = await promisify(execFile)(process.execPath, args, { env });
  return JSON.parse(stdout).explanation;
}

const load = "put --total 200 --warmup 0 --clients 4 --conns 2";

function assertStages({ stages }: Explanation): void {
  assert.equal(stages?.sampled, 200);
  for (const { latencyMs, stagesMs } of [stages.median, stages.slowest]) {
    const sumMs = Object.values(stagesMs).reduce((sum, ms) => sum + ms, 0);
    assert.ok(Math.abs(sumMs - latencyMs) < 0.01, `${sumMs} of ${latencyMs} ms`);
    assert.ok(stagesMs["log sync"] !== undefined && stagesMs["client and network"] !== undefined);
  }
}

test("members that the benchmark starts report their stages and are profiled", async () => {
  const explanation = await explain(`${load} --members 2`);

  assertStages(explanation);
  const { members, cpu, notes } = explanation;
  assert.equal(members.map(({ name }) => name).join(), "m1,m2");
  assert.doesNotMatch(notes.join("\n"), /^No /m);
  assert.equal(cpu?.files.length, 2);
  for (const file of cpu.files) {
    assert.equal(JSON.parse(readFileSync(file, "utf8")).nodes[0].callFrame.functionName, "(root)");
  }
});

async function assertNoSyncs(target: string): Promise<void> {
  const flags = `${load} ${target} --explain --out`.split(" ");
  const { stdout } = await promisify(execFile)(process.execPath, [
    serverEntry,
    "bench",
    ...flags,
    tempDir(),
  ]);

  assert.match(stdout, /log write/);
  assert.match(stdout, /operations per log entry/);
  assert.doesNotMatch(stdout, /per\s+fsync|log sync {2}|sync ms/);
}

test("a new cluster in memory has no syncs in its output", { skip: noProc }, () =>
  assertNoSyncs("--members 1 --memory"),
);

test("an existing cluster in memory has syncs only with a slow disk", {
  skip: noProc,
}, async () => {
  await using cluster = await Cluster.start({ members: 1 });
  const target = `--endpoints ${cluster.endpoints.join()} --pids ${process.pid}`;
  await assertNoSyncs(target);

  cluster.faults.slowDisk("m1", 2);
  const { members } = await explain(`${load} ${target}`);
  assert.notEqual(members[0]?.syncMs, undefined);
});

test("the apply benchmark names modules of the source", async () => {
  const { cpu } = await explain("apply --total 100000 --key-space 100");
  assert.ok(cpu?.modules.some(([name]) => name === "state/mvcc"));
});

test("an existing cluster reports stages only to an administrator, and is not profiled", async () => {
  const { cluster, variablesOf } = await startMutualTls({ members: 1 });
  await using _ = cluster;

  const ofRoot = await explain(load, variablesOf("root"));
  assertStages(ofRoot);
  assert.equal(ofRoot.cpu, undefined);

  const ofUser = await explain(`${load} --key-prefix app/`, variablesOf("alice"));
  assert.equal(ofUser.stages, undefined);
  assert.deepEqual(ofUser.members, []);
  assert.ok(ofUser.notes.includes("No stages: they require a user with the role root."));
});

test("a capacity search prints its table once, names a missing permission, and does not advise itself", async () => {
  const { cluster, variablesOf } = await startMutualTls({ members: 1 });
  await using _ = cluster;
  const line =
    "bench capacity --workload increment --key-prefix app/ --clients 2 --duration 300ms --steps 1 --p99 1m --explain --out";
  const args = [serverEntry, ...line.split(" "), tempDir()];
  const env = { ...process.env, ...variablesOf("alice") };

  // On a busy machine, no rate may meet the target, and the exit code is then 1.
  const { stdout } = await promisify(execFile)(process.execPath, args, { env }).catch(
    (error: { stdout: string }) => error,
  );

  const text = stdout.replace(/\s+/g, " ");
  assert.equal(text.match(/offered\/s/g)?.length, 1, stdout);
  assert.match(text, /they require a user with the role root/);
  assert.doesNotMatch(text, /bench capacity|reported no stages/);
});

test("the explanation of a workload prints its operations once, and ends with the limit and the verdict", async () => {
  const line =
    "bench run --workload locks --members 1 --memory --clients 2 --duration 300ms --warmup-time 0s --p99 1m --explain --out";
  const out = tempDir();
  const args = [serverEntry, ...line.split(" "), out];

  const { stdout } = await promisify(execFile)(process.execPath, args);

  assert.equal(stdout.match(/^ +operation +count/gm)?.length, 1, stdout);
  const [limit = "", verdict = ""] = stdout.split("\n\n").slice(-2);
  const { explanation } = JSON.parse(readFileSync(join(out, "run.jsonl"), "utf8"));
  const { sentence, advice } = explanation.limit;
  assert.equal(limit.replace(/\s/g, ""), (sentence + advice).replace(/\s/g, ""));
  assert.match(verdict, /^quorlet: .* the target/);
});
