// `--transport ws-threads` selects threads that are connected by WebSockets.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { promisify } from "node:util";
import { quorlet } from "../../bench/harness/programs.ts";
import { startTarget } from "../../bench/targets/started.ts";
import { noProc } from "../support/needs.ts";
import { serverEntry } from "../support/paths.ts";

const bench = (line: string): Promise<{ stdout: string }> =>
  promisify(execFile)(process.execPath, [serverEntry, "bench", ...line.split(" ")]);

test("the members of a new cluster share a process that uses WebSockets", {
  skip: noProc,
}, async () => {
  const options = { members: 2, memory: true, transport: "ws-threads" } as const;

  await using target = await startTarget(quorlet, options);

  assert.equal(target.pids.length, 1);
  assert.match(
    readFileSync(`/proc/${target.pids[0]}/cmdline`, "utf8"),
    /\0dev\0.*--transport=ws\0/,
  );
  assert.equal(target.setup.topology, "2 members as threads of one process, with WebSockets");
});

test("the pipeline connects its threads by WebSockets", async () => {
  const { stdout } = await bench(
    "pipeline --transport ws-threads --members 2 --memory --total 10 --warmup 0 --json",
  );

  assert.match(JSON.parse(stdout).setup.topology, /threads with WebSockets/);
});

test("a flag that requires processes is rejected", async () => {
  await assert.rejects(bench("put --transport ws-threads --tls"), {
    stderr: /--tls cannot be used with --transport ws-threads/,
  });
});
