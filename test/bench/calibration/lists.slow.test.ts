// Whole commands with lists: the clients of each rate, and a point that fails.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { join } from "node:path";
import { test } from "node:test";
import { readResults } from "../../../bench/compare.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import type { Side } from "../../../bench/sides.ts";
import { serverEntry } from "../../support/paths.ts";
import { startServer } from "./server.ts";

async function runPuts(flags: string): Promise<{ code: unknown; results: Side }> {
  const out = tempDir();
  const args = [serverEntry, "bench", "put", ...flags.split(" "), "--out", out];
  const code = await new Promise((resolve) => {
    execFile(process.execPath, args, (error) => resolve(error?.code ?? 0));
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
