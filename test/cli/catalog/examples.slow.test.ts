// The examples in the help are valid, and succeed on a cluster that has what they name.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { commandsOf } from "../../../src/cli/catalog/commandTree.ts";
import { serverCommands } from "../../../src/commandLine/catalog/serverCommands.ts";
import { setupCommands } from "../../../src/commandLine/catalog/setupCommands.ts";
import { devConfig } from "../../../src/launch/dev/dev.ts";
import { parseSetupLine, type SetupWord } from "../../../src/launch/setup/setupLine.ts";
import { Cluster } from "../../../src/quorlet.ts";
import { stableTiming } from "../../support/timing.ts";
import { ownCtl } from "../testEnvironment.ts";

const commands = commandsOf("quorlet");
const wordsOf = (example: string): string[] => example.replace(/ > .*/, "").split(" ");

/**
 * These name other hosts, fixed ports or system directories, run for long, or need an old cluster.
 * printedCommands.slow.test.ts checks their flags.
 */
const onlyParsed =
  /^(backup|check|compaction|doctor|downgrade (enable|cancel)|elect|fault|hashkv|lease keep-alive|make-mirror|member (add|promote|update)|revert|snapshot restore|top|ui|watch)/;

const first = ["role add", "role grant-permission", "user add", "snapshot save"];
const last = [
  "lease revoke",
  "quota remove",
  "user delete",
  "role delete",
  "del",
  "auth enable",
  "auth disable",
  "member remove",
];

test("the examples of the server commands have valid flags", () => {
  for (const { example } of Object.values(setupCommands)) {
    const [word = "", ...args] = wordsOf(example);
    parseSetupLine(word as SetupWord, args, {});
  }
  devConfig(wordsOf(serverCommands.dev.example).slice(1));
});

test("the examples succeed", async () => {
  await using cluster = await Cluster.start({ members: 3, timing: stableTiming });
  const directory = tempDir();
  const environment = {
    ETCDCTL_ENDPOINTS: cluster.endpoints.join(),
    ETCDCTL_COMMAND_TIMEOUT: "1m",
  };
  const run = async (example: string): Promise<string> => {
    const args = wordsOf(example).map((word) =>
      /\.(db|jsonl)$/.test(word) ? join(directory, word) : word,
    );
    const input = example.startsWith("txn") ? "\n\n\n" : "secret\nsecret\n";
    const result = await ownCtl({
      tool: "quorlet",
      args,
      environment,
      input,
      onExecute: async () => {},
    });
    assert.equal(result.code, 0, `${example}: ${result.stderr}`);
    return result.stdout;
  };

  await run("put web/1 a");
  await run("user add root");
  writeFileSync(join(directory, "keys.jsonl"), await run("export --prefix web/"));
  const [, lease = ""] = (await run("lease grant 600")).split(" ");

  const others = Object.keys(commands).filter(
    (name) => !onlyParsed.test(name) && !last.includes(name),
  );
  for (const name of new Set([...first, ...others, ...last])) {
    await run(`${commands[name]?.example}`.replace("32695410dcc0ca06", lease));
  }
});
