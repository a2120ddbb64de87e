// Command lines that print help or a version instead of running a command.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";
import { serverEntry } from "../support/paths.ts";
import { ownCtl } from "./testEnvironment.ts";

for (const [line, expected] of [
  ["help", /^Usage: quorlet COMMAND/m],
  ["help dev", /^Usage: quorlet dev/m],
  ["help lease grant", /^Create a lease/],
  ["help version -- x", /^Print the tool and API versions/],
  ["help dev -- x", /^Usage: quorlet dev/m],
] as const) {
  test(`quorlet ${line}`, () => {
    const args = [serverEntry, ...line.split(" ")];
    assert.match(execFileSync(process.execPath, args, { encoding: "utf8" }), expected);
  });
}

test("an unknown flag fails even if no command is recognized", async () => {
  for (const line of ["snapshot --endpoint a:1 save backup.db", "lease --endpoint", "--endpoint"]) {
    const { code, stderr } = await ownCtl({ args: line.split(" ") });
    assert.deepEqual([code, stderr], [1, "Error: unknown flag: --endpoint\n"], line);
  }
  for (const line of ["lease", "lease -h", "--help", "--endpoints a:1 lease --help"])
    assert.equal((await ownCtl({ args: line.split(" ") })).code, 0, line);
});

test("etcdctl --version prints etcdctl's version first", async () => {
  assert.match((await ownCtl({ args: ["--version"] })).stdout, /^etcdctl version: 3\.5\./);
});
