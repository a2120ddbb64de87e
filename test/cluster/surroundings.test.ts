// In an unusual environment, a server either starts or prints a one-line remedy.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { test } from "node:test";
import { Child } from "../../bench/harness/child.ts";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { noDevFull, noProc } from "../support/needs.ts";
import { serverEntry } from "../support/paths.ts";

const timeoutMs = 60_000;
const folder = tempDir();

const dev = "dev --members 1 --client-ports 0 --log-level debug";

/** @param script of sh; "$@" is the server. */
const inShell = (script: string): Child =>
  new Child({
    command: "sh",
    args: ["-c", `cd "${folder}"; ${script}`, "sh", process.execPath, serverEntry],
  });

for (const { state, to, skip } of [
  { state: "unwritable", to: "2>/dev/full", skip: noDevFull },
  { state: "closed", to: "2>&-", skip: false },
] as const) {
  test(`a server keeps serving if its log output is ${state}`, { skip }, async () => {
    const server = inShell(`exec "$@" ${dev} --memory ${to}`);
    await server.line({ pattern: /^ready /, timeoutMs });
    await server.stop();
    assert.equal(server.ending, "ended with 0");
  });
}

test("a server keeps running when the reader of its output exits", async () => {
  // The reader is gone before the first line.
  const server = inShell(`mkfifo out; (: <out) & exec "$@" ${dev} --memory >out`);
  await server.line({ pattern: /leader changed/, timeoutMs });
  await server.stop();
  assert.equal(server.ending, "ended with 0", server.output);
});

const startErrors = [
  {
    cause: "a deleted working directory",
    skip: false,
    script: `mkdir gone; cd gone; rmdir ../gone; exec "$@" ${dev}`,
    line: "quorlet: the working directory no longer exists: change to another directory and retry",
  },
  {
    cause: "a low file descriptor limit",
    skip: noProc,
    script: `ulimit -n 80; exec "$@" dev --members 7`,
    line: "quorlet: this process may open 80 files and needs 92, with one more for each client: raise ulimit -n",
  },
];

for (const { cause, skip, script, line } of startErrors) {
  test(`${cause} causes a one-line error`, { skip }, async () => {
    const server = inShell(script);
    assert.equal(await server.ended({ timeoutMs }), "ended with 1");
    assert.equal(server.output, line);
  });
}

const mayMount = spawnSync("unshare", ["-m", "true"]).status === 0;

test("a read-only file system is reported as such, even if directories are missing", {
  skip: !mayMount && "may not mount",
}, async () => {
  const args = `dev --members 1 --client-ports 0 --data-dir ${folder}/ro/a/b`;
  const mount = `mount -t tmpfs -o ro none ${folder}/ro && exec "$@" ${args}`;

  const server = inShell(`mkdir ro; exec unshare -m sh -c '${mount}' sh "$@"`);
  assert.equal(await server.ended({ timeoutMs }), "ended with 1");
  assert.match(
    server.output,
    /^quorlet: .*\/ro\/a\/b cannot be used: EROFS: read-only file system/,
  );
});
