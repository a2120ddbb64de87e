// Command lines that print help or a version instead of running a command.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { helpText, serverCommands } from "../../src/cli/serve/help.ts";
import { commandsOf } from "../../src/cli/toolCommands.ts";
import { projectRoot, serverEntry } from "../support/paths.ts";
import { ownCtl } from "./testEnvironment.ts";

for (const [line, expected] of [
  ["help", /^Usage: quorlet COMMAND/m],
  ["serve --help", /^ {2}--log-format/m],
  ["--name a --help", /^ {2}--log-format/m],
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

test("the help fits on one screen, and it and the manual list every command", () => {
  const help = helpText();
  assert.ok(help.split("\n").length <= 24);
  assert.doesNotMatch(help, /^.{81}/m);
  const listed = help.match(/(?<=^ {2}|^ {2}[A-Z]\w+ +|^ {2}[A-Z].*, )[a-z-]+/gm);
  const names = Object.keys({ ...commandsOf("quorlet"), ...serverCommands, ctl: "", utl: "" });
  const words = new Set(names.map((name) => name.split(" ")[0]));
  assert.deepEqual(new Set(listed), words);
  const page = readFileSync(join(projectRoot, "src/docs/reference/command-line.md"), "utf8");
  const table = page.split("\n## ").find((section) => section.startsWith("Commands")) ?? "";
  for (const name of names) {
    const pattern = `^\\|.*\`${name.split(" ").join("`.*`")}\``;
    assert.match(table, new RegExp(pattern, "m"), `command-line.md must list ${name}`);
  }
});

test("under the name etcd, --help lists the server's flags", () => {
  const link = join(tempDir(), "etcd");
  symlinkSync(serverEntry, link);
  const help = execFileSync(process.execPath, [link, "--help"], { encoding: "utf8" });
  assert.match(help, /^ {2}--log-format/m);
});
