// `doctor --data-dir` for a member that is not running.
import assert from "node:assert/strict";
import { cpSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { after, before, test } from "node:test";
import { freePorts } from "../../bench/harness/ports.ts";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { Cluster } from "../../src/quorlet.ts";
import { ownCtl } from "../cli/testEnvironment.ts";
import type { EtcdctlResponse } from "../support/clients/etcdctl.ts";
import { ready, SetupHost } from "../support/servers/setupHost.ts";
import { contentsOf, stoppedReport } from "./support.ts";

const host = new SetupHost();
after(() => host.kill());

const [client, peer] = await freePorts(2);
const walDir = join(tempDir(), "log");
const init = `init --advertise=127.0.0.1 --client-port=${client} --peer-port=${peer}`.split(" ");
const earlyStore = join(tempDir(), "data.mdb");
let historyId: string;
let revision: number;

const quorlet = (...words: readonly string[]): Promise<EtcdctlResponse> =>
  ownCtl({
    tool: "quorlet",
    args: [...words, `--data-dir=${host.dataDir}`, "--command-timeout=60s"],
  });

function storeOf(dataDir: string): string {
  const names = readdirSync(dataDir, { recursive: true, encoding: "utf8" });
  return join(dataDir, names.find((name) => name.endsWith("data.mdb")) ?? assert.fail());
}

function copy(): string {
  const dataDir = tempDir();
  cpSync(host.dataDir, dataDir, { recursive: true });
  return dataDir;
}

before(async () => {
  const first = await ready(host.quorlet([...init, `--wal-dir=${walDir}`]));
  for (const key of ["a", "b", "c"]) await quorlet("put", key, "old");
  const report = JSON.parse((await quorlet("doctor", "-w", "json")).stdout);
  historyId = report.members[0].status.historyId;
  await first.stop();
  cpSync(storeOf(host.dataDir), earlyStore);

  await ready(host.quorlet(init));
  // Whether these create a revision depends on the rows in the store.
  for (const line of ["put a new", "del missing", "del b", "del b", "put c --ignore-value"]) {
    assert.equal((await quorlet(...line.split(" "))).code, 0);
  }
  revision = JSON.parse((await quorlet("get", "a", "-w", "json")).stdout).header.revision;

  await host.kill();
  // As if the member had been killed before its store received these writes.
  cpSync(earlyStore, storeOf(host.dataDir));
});

test("the revision includes the entries that only the log holds, and no file changes", async () => {
  const contents = [host.dataDir, walDir].map(contentsOf);

  const { phase, members, problems } = await stoppedReport(host.dataDir);
  const [member = assert.fail()] = members;
  assert.equal(phase, "member");
  assert.equal(member.historyId, historyId);
  assert.equal(member.revision, revision);
  assert.equal(member.storeRevision, revision - 3);
  assert.equal(member.logDirectory, walDir);
  assert.equal(member.lastEntry?.term, 2);
  assert.equal(problems.length, 1);

  const { stdout } = await quorlet("doctor");
  assert.match(
    stdout,
    /^Last log entry: +term 2, index \d+\nRevision: +7 \(the store alone has 4\)$/m,
  );
  // Paths are not wrapped, and the temporary directory may be long.
  assert.doesNotMatch(stdout.replaceAll(tmpdir(), "/tmp"), /^.{81}/m);
  assert.deepEqual([host.dataDir, walDir].map(contentsOf), contents);
});

/** @returns the output of `snapshot save` for a directory, and then the exported keys. */
async function savedFrom(dataDir: string): Promise<string> {
  const file = join(tempDir(), "state.db");
  const saved = await ownCtl({
    tool: "quorlet",
    args: ["snapshot", "save", file, `--data-dir=${dataDir}`],
  });
  const keys = await ownCtl({ tool: "quorlet", args: ["export", `--from-snapshot=${file}`] });
  return `${saved.code} ${saved.stderr}${keys.stdout}`.replace(/\s+/g, " ");
}

const allWrites = /^0 .* has revision 7,.*"key":"a","value":"new"[^}]*} {"key":"c"/;

test("a snapshot includes the entries that only the log holds, and no file changes", async () => {
  const contents = [host.dataDir, walDir].map(contentsOf);
  assert.match(await savedFrom(host.dataDir), allWrites);
  assert.deepEqual([host.dataDir, walDir].map(contentsOf), contents);
});

test("a removed member's data can be saved, and doctor advises that first", async () => {
  const dataDir = copy();
  const edit = (name: string, change: (json: { members: object[] }) => object): void => {
    const file = join(dataDir, name);
    writeFileSync(file, JSON.stringify(change(JSON.parse(readFileSync(file, "utf8")))));
  };
  edit("quorlet-pki/member.json", (json) => ({ ...json, removed: true }));
  edit("member/quorlet.json", (json) => ({
    ...json,
    members: [{ ...json.members[0], removed: true }],
  }));

  assert.match(await savedFrom(dataDir), allWrites);
  const { problems } = await stoppedReport(dataDir);
  assert.match(problems[0]?.remedy ?? "", /save FILE --data-dir .* --allow-stale.* empty data dir/);
});

test("a log that was moved is reported as missing, and is read from --wal-dir", async (t) => {
  renameSync(walDir, `${walDir}.moved`);
  t.after(() => renameSync(`${walDir}.moved`, walDir));

  const { members, problems } = await stoppedReport(host.dataDir);
  assert.equal(members[0]?.lastEntry, undefined);
  assert.equal(members[0]?.revision, undefined);
  assert.match(problems[1]?.remedy ?? "", /--wal-dir/);

  const moved = await stoppedReport(host.dataDir, `--wal-dir=${walDir}.moved`);
  assert.equal(moved.members[0]?.revision, revision);
});

test("a damaged store and a damaged log are each named, and give no revision", async () => {
  const dataDir = copy();
  const damage = (file: string, text: string): void => {
    const bytes = readFileSync(file, "latin1");
    assert.ok(bytes.includes(text));
    writeFileSync(file, bytes.replaceAll(text, "???"), "latin1");
  };

  damage(storeOf(dataDir), "old");
  const store = await stoppedReport(dataDir);
  assert.match(store.problems[1]?.problem ?? "", /^The store of .* is damaged at page/);
  assert.equal(store.members[0]?.revision, undefined);
  assert.equal(store.members[0]?.lastEntry?.term, 2);
  assert.match(await savedFrom(dataDir), /^1 Error: cannot save .* is damaged at page/);

  const log = tempDir();
  cpSync(walDir, log, { recursive: true });
  damage(join(log, "0000000001.wal"), "old");
  const contents = contentsOf(log);

  const { members, problems } = await stoppedReport(host.dataDir, `--wal-dir=${log}`);
  assert.match(problems[1]?.problem ?? "", /^The log of .* is damaged at offset/);
  assert.equal(members[0]?.revision, undefined);
  assert.equal(members[0]?.lastEntry, undefined);
  assert.deepEqual(contentsOf(log), contents);
});

test("a missing store is rebuilt from a log that begins with the first entry", async () => {
  const dataDir = copy();
  rmSync(dirname(storeOf(dataDir)), { recursive: true });

  const [member] = (await stoppedReport(dataDir)).members;

  assert.deepEqual(
    { revision: member?.revision, historyId: member?.historyId },
    { revision, historyId },
  );
  assert.match(await savedFrom(dataDir), allWrites);
});

test("a directory without its data or its keys is reported with its phase", async () => {
  for (const { lost, phase, memberCount } of [
    { lost: "member", phase: "dataLost", memberCount: 0 },
    { lost: "quorlet-pki", phase: "keysLost", memberCount: 1 },
  ] as const) {
    const dataDir = copy();
    rmSync(join(dataDir, lost), { recursive: true });

    const report = await stoppedReport(dataDir);

    assert.equal(report.phase, phase);
    assert.equal(report.members.length, memberCount);
  }
});

test("the files of running members are not read, and a member that fell behind has an earlier entry", async () => {
  const dataDir = tempDir();

  {
    await using cluster = await Cluster.start({ members: 3, dataDir });
    const { stderr } = await ownCtl({ tool: "quorlet", args: ["doctor", `--data-dir=${dataDir}`] });
    assert.match(stderr, /must be a directory of quorlet init or join/);
    await cluster.faults.kill("m3");
    const others = cluster.client();
    await others.get("a");
    await others.put("a", "1");
  }

  const { phase, members } = await stoppedReport(dataDir);

  const revisions = members.map((one) => one.revision);
  assert.deepEqual({ phase, revisions }, { phase: "unmanaged", revisions: [2, 2, 1] });
  const [first = 0, , third = 0] = members.map(({ lastEntry }) => lastEntry?.index);
  assert.ok(first > third);

  assert.match(await savedFrom(dataDir), /^0 The member m[12] .*"key":"a"/);
});

test("the member starts at the reported revision, and after a restore doctor asks for more voters", async () => {
  const { dataDir } = host;
  const first = await ready(host.quorlet(init));
  assert.equal(
    JSON.parse((await quorlet("get", "a", "-w", "json")).stdout).header.revision,
    revision,
  );
  assert.doesNotMatch(
    (await quorlet("doctor")).stdout,
    /was recovered/,
    "it always had one member",
  );

  const file = join(tempDir(), "snapshot.db");
  await quorlet("snapshot", "save", file);
  await first.stop();
  rmSync(join(dataDir, "member"), { recursive: true });
  assert.equal((await quorlet("snapshot", "restore", file)).code, 0);
  assert.equal((await stoppedReport(dataDir)).phase, "restored");

  await ready(host.quorlet(init));
  const { code, stdout } = await quorlet("doctor");
  assert.match(
    stdout,
    /^Problem: The cluster was recovered, but has only one voter.*quorlet join/ms,
  );
  assert.equal(code, 1);
});
