// What `init` and `join` print at a terminal, and elsewhere.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { Child } from "../../bench/harness/child.ts";
import { freePorts } from "../../bench/harness/ports.ts";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { serverEntry } from "../support/paths.ts";
import { printedToken, ready } from "../support/servers/setupHost.ts";
import { hasTmux, noTmuxReason, Terminal } from "../support/terminal.ts";
import { turnsUntil } from "../support/turns.ts";

const skip = hasTmux() ? false : noTmuxReason;

const open = (args: readonly string[]): Terminal =>
  new Terminal([process.execPath, serverEntry, ...args]);

async function portFlags(): Promise<readonly string[]> {
  const [client, peer] = await freePorts(2);
  return [`--client-port=${client}`, `--peer-port=${peer}`];
}

async function initLine(dataDir = tempDir()): Promise<readonly string[]> {
  return ["init", `--data-dir=${dataDir}`, "--advertise=127.0.0.1", ...(await portFlags())];
}

/** The arguments of the command with which the output ends. */
async function lastCommand(terminal: Terminal, name: string): Promise<readonly string[]> {
  await terminal.shows("ready ETCDCTL_ENDPOINTS=");
  const pattern = new RegExp(`quorlet (${name} .*)\r\n$`);
  await turnsUntil(() => pattern.test(terminal.output), `the output ends with ${name}`);
  assert.doesNotMatch(terminal.output, /"level"| INFO /);
  return pattern.exec(terminal.output)?.[1]?.split(" ") ?? [];
}

/** Other tests may take the suggested ports. */
async function withReservedPorts(args: readonly string[]): Promise<readonly string[]> {
  assert.match(args.join(" "), / --advertise 127\.0\.0\.1 --client-port \d+ --peer-port \d+$/);
  return [...args.slice(0, -4), ...(await portFlags())];
}

test("at a terminal, the last lines of init and join lead to a cluster of three", {
  skip,
}, async () => {
  const root = tempDir();
  using first = open(await initLine(join(root, "m1")));
  using second = open(await withReservedPorts(await lastCommand(first, "join")));
  using third = open(await withReservedPorts(await lastCommand(second, "join")));

  const list = await lastCommand(third, "member list");
  assert.equal(list.at(-1), join(root, "m3"));

  using listing = open(list);
  await listing.shows("ended: 0");
  assert.equal(listing.output.match(/started/g)?.length, 3);

  const stored = readFileSync(join(root, "m1", "quorlet-pki", "member.json"), "utf8");
  assert.doesNotMatch(stored, /log-format|log-level/);
});

test("a terminal gets the log format or level that the user has set", { skip }, async () => {
  using json = open([...(await initLine()), "--log-format=json"]);
  await json.shows('{"level":"info"');

  using verbose = open([...(await initLine()), "--log-level=info"]);
  await verbose.shows(" INFO ");
});

async function startPiped(t: TestContext, args: readonly string[]): Promise<Child> {
  const env = { JOURNAL_STREAM: undefined };
  const child = new Child({ command: process.execPath, args: [serverEntry, ...args], env });
  t.after(() => child.stop());
  return await ready(child);
}

test("without a terminal, init logs JSON, and prints the command that creates a token", async (t) => {
  const child = await startPiped(t, await initLine());

  assert.match(child.output, /quorlet token create --data-dir \S+\n/);
  assert.doesNotMatch(child.output, /qjt1/);
  await turnsUntil(() => child.output.includes('{"level":"info"'), "the log is JSON");
});

test("with --token-ttl, init prints the token before ready, and join hides it from ps", async (t) => {
  const first = await startPiped(t, [...(await initLine()), "--token-ttl=1h"]);
  assert.match(first.output, /quorlet join \S+ --data-dir \S+ --advertise HOST\n/);
  if (process.platform !== "linux") return;

  const [, ...flags] = await initLine();
  const second = await startPiped(t, ["join", printedToken(first), ...flags]);

  const commandLine = readFileSync(`/proc/${second.pid}/cmdline`, "utf8");
  assert.ok(commandLine.includes(`join * ${flags.join(" ")}`), commandLine);
  assert.doesNotMatch(commandLine, /qjt1/);
});
