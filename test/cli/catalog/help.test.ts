// Command lines that print help or a version instead of running a command.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { symlinkSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { commandDetails } from "../../../src/cli/catalog/commandDetails.ts";
import { commandsByPurpose } from "../../../src/cli/catalog/commandGroups.ts";
import { buildCommandTree } from "../../../src/cli/catalog/commandTree.ts";
import { overview } from "../../../src/cli/catalog/help.ts";
import { serverCommands } from "../../../src/commandLine/catalog/serverCommands.ts";
import { setupCommands } from "../../../src/commandLine/catalog/setupCommands.ts";
import { formatServerHelp } from "../../../src/launch/help.ts";
import { runSetup } from "../../../src/launch/setup/run.ts";
import { serverEntry } from "../../support/paths.ts";
import { ownCtl } from "../testEnvironment.ts";

for (const [line, expected] of [
  ["help", /^Usage: quorlet COMMAND/m],
  ["serve --help", /^ {2}--log-format/m],
  ["--name a --help", /^ {2}--log-format/m],
  ["help dev", /^Usage: quorlet dev/m],
  ["help lease grant", /^Create a lease/],
  ["help version -- x", /^Print the tool and API versions/],
  ["help dev -- x", /^Usage: quorlet dev/m],
  ["help token create", /^Usage: quorlet token create/m],
  ["__complete bench capacity --ste", /^--steps=\t/],
] as const) {
  test(`quorlet ${line}`, () => {
    const args = [serverEntry, ...line.split(" ")];
    assert.match(execFileSync(process.execPath, args, { encoding: "utf8" }), expected);
  });
}

test("an unknown flag fails even if no command is recognized", async () => {
  for (const line of ["snapshot --endpoint a:1 save backup.db", "lease --endpoint", "--endpoint"]) {
    const { code, stderr } = await ownCtl({ args: line.split(" ") });
    assert.equal(code, 1, line);
    assert.equal(stderr, "Error: unknown flag: --endpoint\n", line);
  }

  for (const line of ["lease", "lease -h", "--help", "--endpoints a:1 lease --help"]) {
    assert.equal((await ownCtl({ args: line.split(" ") })).code, 0, line);
  }
});

test("every setup command has help that fits 80 columns, and a group lists its commands", () => {
  for (const [name, { summary }] of Object.entries(setupCommands)) {
    const help = formatServerHelp([...name.split(" "), "--help"]);
    assert.ok(help.startsWith(summary), name);
    assert.doesNotMatch(help, /^.{81}/m);
    assert.ok(formatServerHelp([name.split(" ")[0] ?? "", "--help"]).includes(name), name);
  }
});

test("the details of each command appear in its help, which fits 80 columns", async () => {
  for (const [name, details] of Object.entries(commandDetails)) {
    assert.ok(name in buildCommandTree("quorlet"), name);
    const args = [...name.split(" "), "--help"];
    const help =
      name in serverCommands
        ? formatServerHelp(args)
        : (await ownCtl({ tool: "quorlet", args })).stdout;

    assert.doesNotMatch(help, /^.{81}/m);
    for (const text of details.flat(2)) assert.ok(help.replace(/\s+/g, " ").includes(text), text);
  }
});

test("a misspelled command gets a suggestion from the whole tree", async () => {
  for (const [typed, meant] of Object.entries({ tokn: "token", benhc: "bench", inti: "init" })) {
    const { code, stderr } = await ownCtl({ tool: "quorlet", args: [typed] });
    assert.equal(code, 1);
    assert.ok(stderr.includes(`\t${meant}\n`), stderr);
  }

  await assert.rejects(runSetup("token", ["lst"]), { exitCode: 2, message: /this\?\n {2}list\n/ });
  await assert.rejects(runSetup("ca", []), { exitCode: 2, message: /^ {2}ca rotate/m });
});

test("setup commands do not make the abbreviation of a client command ambiguous", async () => {
  const { stdout } = await ownCtl({ tool: "quorlet", args: ["lea", "gr", "--help"] });
  assert.match(stdout, /^Create a lease/);
});

test("etcdctl --version prints etcdctl's version first", async () => {
  assert.match((await ownCtl({ args: ["--version"] })).stdout, /^etcdctl version: 3\.5\./);
});

test("the help fits on one screen and lists every command", () => {
  const help = overview();
  assert.ok(help.split("\n").length <= 24);
  assert.doesNotMatch(help, /^.{81}/m);

  const listed = help.match(/(?<=^ +|^ {2}[A-Z]\w+ +|^ {2}[A-Z ].*, )[a-z-]+/gm);
  const names = Object.keys(buildCommandTree("quorlet"));
  const words = new Set(names.map((name) => name.split(" ")[0]));
  assert.deepEqual(new Set(listed), words);
});

test("under the name etcd, --help lists the server's flags", () => {
  const link = join(tempDir(), "etcd");
  symlinkSync(serverEntry, link);
  const help = execFileSync(process.execPath, [link, "--help"], { encoding: "utf8" });
  assert.match(help, /^ {2}--log-format/m);
});

test("quorlet status suggests endpoint status and doctor, but etcdctl status does not", async () => {
  const own = await ownCtl({ tool: "quorlet", args: ["status"] });
  const asEtcdctl = await ownCtl({ tool: "etcdctl", args: ["status"] });

  assert.equal(own.code, 1);
  assert.match(own.stderr, /Did you mean this\?\n\tendpoint status\n\tdoctor\n/);
  assert.doesNotMatch(asEtcdctl.stderr, /Did you mean/);
});

test("each word from another program suggests commands that exist", async () => {
  const tree = buildCommandTree("quorlet");

  for (const [word, commands] of commandsByPurpose) {
    const { stderr } = await ownCtl({ tool: "quorlet", args: [word] });

    for (const command of commands) {
      assert.ok(command in tree, command);
      assert.ok(stderr.includes(`\t${command}\n`), stderr);
    }
  }
});
