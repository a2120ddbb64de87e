// Commands that the program prints must work as printed.
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { commandsOf } from "../../src/cli/commandTree.ts";
import { findCommand } from "../../src/cli/findCommand.ts";
import { parseLine } from "../../src/cli/flags/clientSyntax.ts";
import { globalFlags } from "../../src/cli/globals.ts";
import { Cluster } from "../../src/quorlet.ts";
import { ownCtl } from "./testEnvironment.ts";

test("the example in each command's help names that command and only its flags", async () => {
  const table = commandsOf("quorlet");
  for (const [name, { example, load }] of Object.entries(table)) {
    const found = findCommand(table, example.split(" "));
    assert.ok(found.kind !== "none" && found.name === name, example);
    parseLine(found.args, { ...globalFlags, ...(await load()).flags });
  }
});

test("doctor's remedy for a full store clears the alarm", async () => {
  await using cluster = await Cluster.start({
    members: 1,
    quota: { bytes: 2_000_000, isManual: true },
  });
  await assert.rejects(async () => {
    for (let i = 0; i < 20; i++) await cluster.client().put("a", "x".repeat(500_000));
  }, /space exceeded/);
  const doctor = { tool: "quorlet", args: ["doctor", `--endpoints=${cluster.endpoints}`] } as const;
  const { stdout } = await ownCtl(doctor);
  assert.match(stdout, /m1 has raised the alarm NOSPACE/);
  for (const line of new Set(stdout.match(/(?<="quorlet ).*?(?=")/g))) {
    const { code, stderr } = await ownCtl({ tool: "quorlet", args: line.split(" ") });
    assert.equal(code, 0, `${line}: ${stderr}`);
  }
  assert.match((await ownCtl(doctor)).stdout, /No problems found/);
});

test("snapshot save with all endpoints uses a member that has a quorum", async () => {
  await using cluster = await Cluster.start({ members: 3 });
  const environment = { ETCDCTL_ENDPOINTS: cluster.endpoints.join() };
  const args = ["snapshot", "save", join(tempDir(), "backup.db")];
  await cluster.members[0]?.kill();
  await cluster.client().put("a", "1", { retryForMs: 30_000, repeatable: true });
  assert.match((await ownCtl({ tool: "quorlet", args, environment })).stdout, /saved/);
  assert.match((await ownCtl({ args, environment })).stderr, /one selected node/);
  await cluster.members[1]?.kill();
  const { stderr } = await ownCtl({
    tool: "quorlet",
    args: [...args, "--command-timeout=300ms"],
    environment,
  });
  assert.match(stderr, /select one member/);
});
