// A start that a damaged or missing file stops names a remedy, and that remedy recovers the data.

import assert from "node:assert/strict";
import { cpSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { freePorts } from "../../bench/harness/ports.ts";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { MemberId } from "../../src/base/brand.ts";
import { withDatabase } from "../../src/cli/commands/snapshot.ts";
import { Cluster } from "../../src/quorlet.ts";
import { memberDirectory } from "../../src/storage/directory/dataDir.ts";
import { ownCtl } from "../cli/testEnvironment.ts";
import { fails, ready, SetupHost } from "../support/servers/setupHost.ts";
import { retryTransient } from "../support/turns.ts";
import { contentsOf } from "./support.ts";

type Damage = (file: string) => void;

const remove: Damage = (file) => rmSync(file);
const overwrite: Damage = (file) => writeFileSync(file, Buffer.alloc(statSync(file).size, "x"));
const changeValue: Damage = (file) => {
  // A store may also have the value in a page that is no longer in use.
  const text = readFileSync(file, "latin1");
  writeFileSync(file, text.replaceAll("first-value", "Xirst-value"), "latin1");
};

/** @returns the exit code and all output, in one line. */
async function quorlet(...args: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await ownCtl({ tool: "quorlet", args });
  return `${code} ${stdout}${stderr}`.replace(/\s+/g, " ");
}

const findFiles = (directory: string, ending: string): readonly string[] =>
  readdirSync(directory, { recursive: true, encoding: "utf8" })
    .filter((name) => name.endsWith(ending))
    .map((name) => join(directory, name));

const findFile = (directory: string, ending: string): string =>
  findFiles(directory, ending)[0] ?? assert.fail(`${directory} has no ${ending}`);

/** The store lags behind the log, also at a shutdown, which only completes its current batch. */
const untilStored = (directory: string, text: string): Promise<void> =>
  retryTransient(
    () => assert.ok(readFileSync(findFile(directory, "data.mdb")).includes(text)),
    `the store has ${text}`,
  );

function copyOf(directory: string): string {
  const copy = join(tempDir(), "data");
  cpSync(directory, copy, { recursive: true });
  return copy;
}

const saveStore = (dataDir: string, file = join(tempDir(), "state.db")): Promise<string> =>
  quorlet("snapshot", "save", file, "--data-dir", dataDir, "--store-only");

/** The directory of a stopped member with two keys, a lease and a user, at revision 3. */
async function createMember(walDir?: string): Promise<string> {
  const dataDir = tempDir();
  await using cluster = await Cluster.start({ members: 1, dataDir, ...(walDir && { walDir }) });
  const client = cluster.client();
  await client.put("first", "first-value");
  await client.put("leased", "value", { ttl: 600 });
  const added = await quorlet(
    "user",
    "add",
    "alice",
    "--no-password",
    `--endpoints=${cluster.endpoints}`,
  );
  assert.match(added, /^0 /);
  await untilStored(dataDir, "alice");
  return dataDir;
}

const original = await createMember();

const losses: readonly (readonly [title: string, ending: string, damage: Damage])[] = [
  ["a log with a damaged record", "0000000001.wal", changeValue],
  ["a log with a damaged header", "0000000001.wal", overwrite],
  ["a missing log", "0000000001.wal", remove],
  ["a damaged identity", "identity.json", overwrite],
  ["a missing identity", "identity.json", remove],
  ["a damaged marker", "quorlet.json", overwrite],
  ["a missing marker", "quorlet.json", remove],
];

for (const [title, ending, damage] of losses) {
  test(`after ${title}, the start names the command that saves the store`, async () => {
    const dataDir = copyOf(original);
    damage(findFile(dataDir, ending));
    await assert.rejects(Cluster.start({ dataDir }), /replace the member.*--store-only/);

    const folder = tempDir();
    const file = join(folder, "state.db");
    const before = contentsOf(dataDir);
    assert.match(
      await quorlet("snapshot", "save", file, "--data-dir", dataDir),
      /^1 .*--store-only/,
    );
    assert.match(await saveStore(dataDir, file), /^0 .* revision 3, .*Warning: .* acknowledged/);
    assert.deepEqual(contentsOf(dataDir), before);
    assert.deepEqual(readdirSync(folder), ["state.db"]);

    const counts = await withDatabase(file, (database) =>
      ["key", "lease", "authUsers"].map((bucket) => [...database.rows(bucket)].length),
    );
    assert.deepEqual(counts, [2, 1, 1]);
  });
}

test("the errors about a log in a separate directory name the same command", async () => {
  const walDir = tempDir();
  const dataDir = await createMember(walDir);

  for (const [ending, damage] of [
    ["owner.json", overwrite],
    ["owner.json", remove],
    [".wal", remove],
  ] as const) {
    for (const file of findFiles(walDir, ending)) damage(file);
    await assert.rejects(Cluster.start({ dataDir, walDir }), /replace the member.*--store-only/);
  }
  assert.match(await saveStore(dataDir), /^0 .* revision 3,/);
});

test("a store that is damaged or belongs to another member is not saved", async () => {
  const damaged = copyOf(original);
  changeValue(findFile(damaged, "data.mdb"));
  assert.match(await saveStore(damaged), /^1 .*data\.mdb is damaged at page/);

  const foreign = copyOf(original);
  cpSync(findFile(await createMember(), "data.mdb"), findFile(foreign, "data.mdb"));
  assert.match(await saveStore(foreign), /^1 .*belongs to cluster/);

  assert.match(await saveStore(tempDir()), /^1 .* has none/);
  assert.match(await quorlet("snapshot", "save", "f", "--store-only"), /requires --data-dir/);
});

test("of a local cluster, the newest intact store is saved once it has stopped", async () => {
  const dataDir = tempDir();
  await using cluster = await Cluster.start({ members: 3, dataDir });
  const client = cluster.client({ retryForMs: 60_000 });
  const directoryOf = (member: number): string =>
    memberDirectory(dataDir, MemberId(cluster.member(member).id));
  await client.put("first", "first-value");
  await untilStored(directoryOf(0), "first-value");
  await cluster.member(0).kill();
  await client.put("second", "second-value", { repeatable: true });
  for (const member of [1, 2]) await untilStored(directoryOf(member), "second-value");
  assert.match(await saveStore(dataDir), /^1 Error: a member is running/);

  await cluster.close();
  overwrite(findFile(directoryOf(1), "data.mdb"));

  const file = join(tempDir(), "state.db");
  assert.match(await saveStore(dataDir, file), /^0 .*The store of m3 /);
  assert.match(await quorlet("export", "--from-snapshot", file), /"first".*"second"/);
});

test("snapshot restore accepts the file of a store only with --skip-hash-check", async () => {
  const dataDir = join(tempDir(), "new");
  const restore = ["snapshot", "restore", findFile(original, "data.mdb"), "--data-dir", dataDir];
  assert.match(await quorlet(...restore), /^1 /);
  assert.match(await quorlet(...restore, "--skip-hash-check"), /^0 .*Warning: .* acknowledged/);
  assert.deepEqual(findFiles(dataDir, ".db"), []);

  await using cluster = await Cluster.start({ dataDir });
  assert.equal((await cluster.client().get("first"))?.text(), "first-value");
});

test("snapshot restore does not take a snapshot for a store because of its name", async () => {
  const file = join(tempDir(), "data.mdb");
  assert.match(await saveStore(original, file), /^0 /);

  const flags = ["--data-dir", join(tempDir(), "new"), "--skip-hash-check"];
  assert.match(await quorlet("snapshot", "restore", file, ...flags), /^0 restored /);
});

test("snapshot restore reports a store that does not exist as a missing file", async () => {
  const folder = tempDir();
  const flags = ["--data-dir", join(folder, "new"), "--skip-hash-check"];

  const output = await quorlet("snapshot", "restore", join(folder, "data.mdb"), ...flags);

  assert.match(output, /^1 .*data\.mdb.*no such file/);
  assert.deepEqual(readdirSync(folder), []);
});

test("each file of init that stops a start is reported with a remedy", async (t) => {
  const host = new SetupHost();
  t.after(() => host.kill());
  const [clientPort, peerPort] = await freePorts(2);
  const init = `init --advertise 127.0.0.1 --client-port ${clientPort} --peer-port ${peerPort}`;
  await ready(host.quorlet(init.split(" ")));
  await host.kill();

  for (const [ending, damage] of [
    ["member.json", overwrite],
    ["tokens.json", overwrite],
    ["peer-ca.pem", overwrite],
    ["peer-ca.crt", overwrite],
    ["client-ca.crt", remove],
    ["quorlet.json", remove],
  ] as const) {
    const file = findFile(host.dataDir, ending);
    const intact = readFileSync(file);
    damage(file);
    await fails(host.quorlet([]), /replace.* snapshot save/);
    writeFileSync(file, intact);
  }
});
