// The condition flags and `bench conditions`, with real members.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { basename } from "node:path";
import { type TestContext, test } from "node:test";
import { Unavailable } from "../../bench/conditions/unavailable.ts";
import { Child } from "../../bench/harness/child.ts";
import { quorlet } from "../../bench/harness/programs.ts";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { GrpcConnection } from "../../bench/load/grpcConnection.ts";
import { callMethod, paths, range } from "../../bench/load/requests.ts";
import type { ClusterOptions } from "../../bench/options.ts";
import { startTarget } from "../../bench/targets/started.ts";
import type { Target } from "../../bench/targets/target.ts";
import { noProc } from "../support/needs.ts";
import { projectRoot, serverEntry } from "../support/paths.ts";
import { retryTransient } from "../support/turns.ts";

/** Skips the test if this machine cannot create the conditions. */
async function start(
  t: TestContext,
  options: Partial<ClusterOptions>,
): Promise<Target | undefined> {
  try {
    return await startTarget(quorlet, { members: 1, transport: "ws", ...options });
  } catch (error) {
    if (!(error instanceof Unavailable)) throw error;
    t.skip(error.message);
    return undefined;
  }
}

test("--sync-delay delays every write, and the setup states it", async (t) => {
  await using target = await start(t, { syncDelay: 60 });
  if (target === undefined) return;
  using connection = await GrpcConnection.open(target.endpoints[0] ?? "", {});

  for (let i = 0; i < 3; i++) {
    const startMs = performance.now();
    await callMethod(connection, paths.put, { key: "k", value: "v" });
    assert.ok(performance.now() - startMs >= 60);
  }

  assert.match(target.setup.settings, /60 ms added to each sync/);
});

test("--uncached makes a member read its values from the disk", { skip: noProc }, async (t) => {
  await using target = await start(t, { uncached: true });
  if (target === undefined) return;
  using connection = await GrpcConnection.open(target.endpoints[0] ?? "", {});
  const bytesRead = (): number =>
    Number(/^read_bytes: (\d+)/m.exec(readFileSync(`/proc/${target.pids[0]}/io`, "utf8"))?.[1]);

  const value = "v".repeat(1 << 20);
  for (let i = 0; i < 24; i++) await callMethod(connection, paths.put, { key: `k${i}`, value });
  // Defragmentation commits the store, after which only the newest 4 MiB stay in the heap.
  await callMethod(connection, "/etcdserverpb.Maintenance/Defragment");
  await using _ = await target.evict?.();

  const before = bytesRead();
  for (let i = 0; i < 8; i++) await range(connection, { key: Buffer.from(`k${i}`) });

  assert.ok(bytesRead() - before >= 3 * value.length, `${bytesRead() - before} bytes were read`);
});

test("--cpu-limit puts each member in a control group, which an interrupt removes", async (t) => {
  const args = "bench put --members=1 --cpu-limit=0.9 --rate=10 --duration=1h --warmup=0";
  const bench = new Child({ command: process.execPath, args: [serverEntry, ...args.split(" ")] });
  t.after(() => bench.stop());
  const findGroups = (): readonly string[] =>
    spawnSync("find", ["/sys/fs/cgroup", "-name", `quorlet-bench-${bench.pid}-*`], {
      encoding: "utf8",
    }).stdout.match(/.+/g) ?? [];

  const groups = await retryTransient(async () => {
    const found = findGroups().filter((path) => readFileSync(`${path}/cgroup.procs`).length > 0);
    assert.ok(found.length > 0 || !bench.running);
    return found;
  }, "a member is in a control group");

  // In version 2, the benchmark would have to be the only process of a delegated group.
  if (/cgroup v2/.test(bench.output)) return t.skip("needs the cpu controller of cgroup v1");
  if (/control group/.test(bench.output)) return t.skip(bench.output.trim().split("\n").at(-1));
  assert.equal(groups.length, 1, bench.output);

  process.kill(bench.pid, "SIGINT");
  assert.equal(await bench.ended({ timeoutMs: 60_000 }), "ended with 130");
  assert.deepEqual(groups.filter(existsSync), []);
});

test("conditions compares with another build, and reports a missing tool as not measured", () => {
  const flags = "--members=1 --rounds=1 --time-limit=0 --duration=50ms --loads=one-writer";
  const { status, stdout, stderr } = spawnSync(
    process.execPath,
    [
      serverEntry,
      ...`bench conditions ${flags} --conditions=local,sync-10ms`.split(" "),
      `--peer=build=${projectRoot}`,
    ],
    { encoding: "utf8", env: { ...process.env, PATH: tempDir() } },
  );

  assert.equal(status, 0, stderr);
  assert.ok(stdout.includes(`build ${basename(projectRoot)}`), stdout);
  assert.match(stdout, /local +one-writer +[\d.]+\/s +[\d.]+\/s +\d/);
  if (process.platform === "linux") assert.match(stdout, /one-writer +\d+ MiB +\d+ MiB +\d/);
  assert.match(stdout, /sync-10ms +one-writer +- +- +not measured.*C\s+compiler/s);
});
