// Commands that the program prints must work as printed.

import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { freePorts } from "../../../bench/harness/ports.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { buildCommandTree, commandsOf } from "../../../src/cli/catalog/commandTree.ts";
import { findCommand } from "../../../src/cli/catalog/findCommand.ts";
import { dataDirHint } from "../../../src/cli/connection/dataDirHint.ts";
import { endpointsHint } from "../../../src/cli/connection/endpointsHint.ts";
import { parseLine } from "../../../src/cli/flags/clientSyntax.ts";
import { addClientFlags, globalFlags } from "../../../src/cli/globals.ts";
import { flagsOfCommand } from "../../../src/commandLine/catalog/commandFlags.ts";
import { ConnectFailure } from "../../../src/net/connectFailure.ts";
import { Cluster } from "../../../src/quorlet.ts";
import { projectRoot } from "../../support/paths.ts";
import { ready, SetupHost } from "../../support/servers/setupHost.ts";
import { ownCtl, runPrinted } from "../testEnvironment.ts";

/** Many messages are in modules that cannot import the tree of commands. */
test("each command in a message or an example exists and has the flags shown", async () => {
  const tree = buildCommandTree("quorlet");
  const source = join(projectRoot, "src");
  const texts = readdirSync(source, { recursive: true, encoding: "utf8" })
    .filter((name) => /\.tsx?$/.test(name))
    .map((name) => readFileSync(join(source, name), "utf8"))
    .concat(Object.values(tree).map(({ example }) => `quorlet ${example}`));
  const mention = /\bquorlet ([a-z-]+)( [a-z][a-z-]*)?((?: (?:--[a-z-]+\S*|[A-Z]+|\$\{\S+\}))*)/g;
  const groups = new Set(Object.keys(tree).map((name) => name.split(" ")[0]));

  let checked = 0;
  for (const [text, first = "", second = "", rest = ""] of texts.join("\n").matchAll(mention)) {
    const name = first + second in tree ? first + second : first;
    const row = tree[name];
    const flags = rest.match(/(?<= --)(?!help)[a-z-]+/g) ?? [];
    const isDelegated = row !== undefined && !("flags" in row || "load" in row);
    // Otherwise, the words are part of a sentence.
    if (!groups.has(first) || flags.length === 0 || isDelegated) continue;
    // `quorlet member --name` starts a server, and a template may supply the second word.
    if (first + second === "member" || (!row && rest.startsWith(" $"))) continue;

    assert.ok(row, text);
    const known =
      "load" in row
        ? { ...globalFlags, ...addClientFlags("quorlet", (await row.load()).flags) }
        : flagsOfCommand(name);
    for (const flag of flags) assert.ok(flag in known, text);
    checked++;
  }

  assert.ok(checked > 30, `${checked}`);
});

test("the example in each command's help names that command and only its flags", async () => {
  const table = commandsOf("quorlet");
  for (const [name, { example, load }] of Object.entries(table)) {
    const found = findCommand(table, example.split(" "));
    assert.ok(found.kind !== "none" && found.name === name, example);
    parseLine(found.args, { ...globalFlags, ...(await load()).flags });
  }
});

test("on the host of an init cluster, the advice of doctor and of a failed command works", async (t) => {
  const host = new SetupHost();
  t.after(() => host.kill());
  const [port, peerPort] = await freePorts(2);
  const flags = `--client-port ${port} --peer-port ${peerPort} --quota-backend-bytes 2000000`;
  await ready(host.quorlet(`init --advertise 127.0.0.1 ${flags} --quota-alarm manual`.split(" ")));
  const quorlet = (line: string, input = "") => {
    const args = [...line.split(" "), "--data-dir", host.dataDir, "--command-timeout=60s"];
    return ownCtl({ tool: "quorlet", args, input });
  };

  const fresh = await quorlet("doctor");
  assert.doesNotMatch(fresh.stdout, /compaction is off|^(?!.*"quorlet ).{81}/m);
  // A busy machine can have a slow disk.
  assert.equal(fresh.code, fresh.stdout.includes("disk sync") ? 1 : 0);

  await quorlet("config set retention-min off");
  const advised = (await quorlet("doctor")).stdout;
  assert.match(advised, /^Note: +Automatic compaction is off/m);
  await runPrinted(/"(quorlet config set .*?)"/.exec(advised)?.[1]);
  assert.equal((await quorlet("config get retention-min")).stdout, "5m\n");

  for (let i = 0; (await quorlet("put a", "x".repeat(500_000))).code === 0; i++) assert.ok(i < 20);
  const { stdout } = await quorlet("doctor");
  assert.match(stdout, /has raised the alarm NOSPACE/);

  const printed = new Set(stdout.match(/(?<=")quorlet .*?(?=")/g));
  assert.match([...printed].join(), /compaction.*defrag.*alarm disarm/);
  for (const line of printed) await runPrinted(line);
  assert.doesNotMatch((await quorlet("doctor")).stdout, /NOSPACE|of its quota/);

  const args = ["get", "a", `--endpoints=127.0.0.1:${port}`, "--command-timeout=2s"];
  const environment = { ETCD_DATA_DIR: host.dataDir };
  const { stderr } = await ownCtl({ tool: "quorlet", args, environment });
  assert.ok(stderr.endsWith(`add --data-dir ${host.dataDir}\n`), stderr);
});

const refused = new ConnectFailure("tcp", "ECONNREFUSED", "connection refused");
const untrusted = new ConnectFailure("tls", "UNABLE_TO_VERIFY_LEAF_SIGNATURE", "unable to verify");

test("--data-dir is suggested only if a member of init may be the cause", () => {
  const hintFor = (failure: ConnectFailure) => dataDirHint(new Map([["host1:2379", failure]]), {});
  assert.match(hintFor(untrusted) ?? "", /add --data-dir/);
  assert.equal(hintFor(refused), undefined);
  assert.equal(hintFor(new ConnectFailure("proxy", "PROXY_UNTRUSTED", "certificate")), undefined);
});

test("snapshot save uses a member that has a quorum, unless it may be stale", async () => {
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

  const file = join(tempDir(), "stale.db");
  const fromSurvivor = ["snapshot", "save", file, `--endpoints=${cluster.endpoints[2]}`];
  const refused = await ownCtl({ tool: "quorlet", args: fromSurvivor });
  assert.notEqual(refused.code, 0);
  assert.match(refused.stderr, /may lack acknowledged writes.*--allow-stale/);
  assert.ok(!existsSync(file));

  const allowed = await ownCtl({ tool: "quorlet", args: [...fromSurvivor, "--allow-stale"] });
  assert.match(allowed.stdout, /saved/);
  assert.match((await ownCtl({ tool: "etcdctl", args: fromSurvivor })).stdout, /saved/);
});

test("snapshot save uses a learner only while its cluster has a quorum", async () => {
  await using cluster = await Cluster.start({ members: 1 });
  const learner = await cluster.addMember({ learner: true });
  const file = join(tempDir(), "learner.db");
  const args = ["snapshot", "save", file, `--endpoints=${learner.endpoint}`];
  const { header } = await cluster.client().put("key", "value");

  const saved = await ownCtl({ tool: "quorlet", args });
  assert.equal(saved.code, 0, saved.stderr);
  const status = await ownCtl({ tool: "quorlet", args: ["snapshot", "status", file, "-w=json"] });
  assert.equal(JSON.parse(status.stdout).revision, header.revision);

  await cluster.members[0]?.kill();
  const refused = await ownCtl({ tool: "quorlet", args: [...args, "--command-timeout=1s"] });
  assert.match(refused.stderr, /may lack acknowledged writes/);
});

test("snapshot save does not blame the quorum for a lack of access", async () => {
  await using cluster = await Cluster.start({ members: 1 });
  const environment = { ETCDCTL_ENDPOINTS: cluster.endpoints.join() };
  const run = (...args: string[]) => ownCtl({ tool: "quorlet", args, environment });
  await run("user", "add", "root:secret");
  await run("user", "add", "app:secret");
  await run("user", "grant-role", "root", "root");
  await run("auth", "enable");

  const file = join(tempDir(), "backup.db");
  for (const [flags, code, reason] of [
    [[], 5, "user name is empty"],
    [["--user=app:secret"], 5, "permission denied"],
    [["--user=root:wrong"], 2, "authentication failed, invalid user ID or password"],
  ] as const) {
    const result = await run("snapshot", "save", file, ...flags);
    assert.deepEqual([result.code, result.stderr], [code, `Error: etcdserver: ${reason}\n`]);
  }
  assert.ok(!existsSync(file));
});

test("--endpoints is suggested only if the default endpoint has refused", () => {
  const atDefault = new Map([["127.0.0.1:2379", refused]]);

  assert.match(endpointsHint(atDefault, {}) ?? "", /in --endpoints\.$/);
  assert.equal(endpointsHint(atDefault, { ETCDCTL_ENDPOINTS: "127.0.0.1:2379" }), undefined);
  assert.equal(endpointsHint(new Map([["host1:2379", refused]]), {}), undefined);
  assert.equal(endpointsHint(new Map([["127.0.0.1:2379", untrusted]]), {}), undefined);
});
