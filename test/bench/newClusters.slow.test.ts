// The order in which the benchmark measures its new clusters, and its error if they fill the disk.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readdirSync } from "node:fs";
import { test } from "node:test";
import { projectRoot, serverEntry } from "../support/paths.ts";
import { SmallDisk } from "../support/smallDisk.ts";

function bench(line: string, ...args: readonly string[]) {
  const command = [serverEntry, "bench", ...line.split(" "), ...args];
  return spawnSync(process.execPath, command, { encoding: "utf8" });
}

const smallLoad = "put --members 1 --clients 1 --conns 1 --total 5 --warmup 0 --rounds 1";

test("--peer-first measures the peer first, and allows no threshold", () => {
  const { stdout, stderr } = bench(
    `${smallLoad} --memory --peer-first`,
    `--peer=build=${projectRoot}`,
  );

  const names = stdout
    .trim()
    .split("\n")
    .map((line): string => JSON.parse(line).name);
  assert.match(names.join("\n"), /^build .*\nquorlet$/, stderr);
  assert.match(bench("put --peer-first --p99 1ms").stderr, /cannot be used with/);
});

const largePuts = "--val-size 256KiB --key-space 2000 --total 2000";
const failures = {
  "during a run": { mebibytes: 96, line: `put --members 1 --clients 4 --warmup 0 ${largePuts}` },
  "at the start": { mebibytes: 1, line: smallLoad },
  "in apply": { mebibytes: 16, line: `apply --store lmdb --batch 1 ${largePuts}` },
};

for (const [when, { mebibytes, line }] of Object.entries(failures)) {
  test(`the error for a full disk ${when} names the disk and --data-dir`, (t) => {
    const disk = SmallDisk.mount(t, "tmpfs", mebibytes);
    if (disk === undefined) return;

    const { status, stderr } = bench(line, "--data-dir", disk.path);

    assert.equal(status, 1);
    assert.ok(stderr.includes(`The disk of ${disk.path},`), stderr);
    assert.match(stderr, /MiB free. Use --data-dir to select a disk with more space.\n$/);
    assert.deepEqual(readdirSync(disk.path), []);
  });
}

test("a command that succeeds on a small disk does not mention it", (t) => {
  const disk = SmallDisk.mount(t, "tmpfs", 96);
  if (disk === undefined) return;

  const { status, stderr } = bench(smallLoad, "--data-dir", disk.path);

  assert.equal(status, 0, stderr);
  assert.doesNotMatch(stderr, /The disk of/);
});
