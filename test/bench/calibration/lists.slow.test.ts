// Whole commands with lists: the clients of each rate, and a point that fails.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { readResults } from "../../../bench/compare.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import type { Side } from "../../../bench/sides.ts";
import { serverEntry } from "../../support/paths.ts";
import { startServer } from "./server.ts";

async function runPuts(
  flags: string,
  env = process.env,
): Promise<{ code: unknown; results: Side }> {
  const out = tempDir();
  const args = [serverEntry, "bench", "put", ...flags.split(" "), "--out", out];
  const code = await new Promise((resolve) => {
    execFile(process.execPath, args, { env }, (error) => resolve(error?.code ?? 0));
  });
  return { code, results: readResults(join(out, "put.jsonl")) };
}

test("each rate of a list gets the clients that the server's latency requires", async () => {
  using server = await startServer({ delayMs: 300 });
  const { code, results } = await runPuts(
    `--endpoints ${server.endpoint} --rate 500,1000 --total 5 --rounds 1 --warmup 0`,
  );

  assert.equal(code, 0);
  assert.deepEqual(
    results.map(({ row }) => row),
    ["put 500/s", "put 1000/s"],
  );
  assert.ok(results.every(({ clients }, at) => clients >= 290 * (at + 1)));
});

test("a list continues after a point that fails in its warm-up", async () => {
  const { code, results } = await runPuts(
    "--members 1 --memory --val-size 4000000,8 --clients 1 --total 5 --warmup 1 --rounds 2",
  );

  assert.equal(code, 1);
  assert.deepEqual(
    results.map(({ done }) => done),
    [0, 5, 5],
  );
  assert.match(results[0]?.stopped ?? "", /warming up: .*large/);
  assert.ok(results.every(({ isPartial }) => !isPartial));
});

test("a list continues after a point whose member does not start", async () => {
  const preload = join(tempDir(), "failSecondMember.cjs");
  writeFileSync(preload, 'if (process.argv.includes("--name=m2")) process.exit(3);');
  const { code, results } = await runPuts(
    "--members 1,2 --transport ws --val-size 8,16 --total 5 --warmup 0 --rounds 1",
    { ...process.env, NODE_OPTIONS: `--require ${JSON.stringify(preload)}` },
  );

  const failure = ["quorlet (2 members)", "member m2 did not start (ended with 3)", 0];
  const success = ["quorlet (1 member)", undefined, 5];
  assert.equal(code, 1);
  assert.deepEqual(
    results.map(({ name, stopped, done }) => [name, stopped, done]),
    [failure, success, failure, success],
  );
});
