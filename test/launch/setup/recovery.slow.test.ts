// The runbook for the loss of all hosts (docs/guide/recovery.md). The tests build on each other.

import assert from "node:assert/strict";
import { cpSync, existsSync, mkdirSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { generateIdentity } from "age-encryption";
import type { Child } from "../../../bench/harness/child.ts";
import { freePorts } from "../../../bench/harness/ports.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { findArchive } from "../../../src/backup/archive.ts";
import { openDestination } from "../../../src/backup/destination/open.ts";
import { runSetup } from "../../../src/launch/setup/run.ts";
import { PkiDirectory } from "../../../src/pki/pkiDirectory.ts";
import { emptyTrust } from "../../../src/pki/trustState.ts";
import { bundleSource, prepareInstallation } from "../../../src/setup/authorityBundle.ts";
import { LocalMember } from "../../../src/setup/localMember.ts";
import { lineageAmong } from "../../../src/state/apply/originRecords/lineage.ts";
import { Origins } from "../../../src/state/apply/origins.ts";
import { quorlet, TestBackup } from "../../backup/support.ts";
import { ownCtl } from "../../cli/testEnvironment.ts";
import { readStore } from "../../restore/readStore.ts";
import type { EtcdctlResponse } from "../../support/clients/etcdctl.ts";
import { noLoopbackReason, skipFileFor } from "../../support/needs.ts";
import { ready, SetupHost, timeoutMs } from "../../support/servers/setupHost.ts";
import { retryTransient } from "../../support/turns.ts";

await skipFileFor(await noLoopbackReason());

const pollIntervalMs = 100;
const lost = [new SetupHost(), new SetupHost(), new SetupHost()] as const;
const fresh = [new SetupHost(), new SetupHost(), new SetupHost()] as const;
after(() => Promise.all([...lost, ...fresh].map((host) => host.kill())));

const [client, peer, coordination] = await freePorts(3);
const ports = [`--client-port=${client}`, `--peer-port=${peer}`];

const files = tempDir();
const backup = new TestBackup();
const keyFile = join(files, "key.txt");
writeFileSync(keyFile, await generateIdentity());
const source = [`--from-backup=${backup.directory}`, `--key-file=${keyFile}`];
const init = ["init", "--advertise=127.0.0.31", ...ports, ...source, "--max-txn-ops=77"];
const saved = new LocalMember(join(files, "saved"));
let firstRevision = 0;

/** Runs the printed `join` on the other two hosts. */
async function joinOthers(first: Child, hosts: readonly SetupHost[], net: string): Promise<void> {
  const printed = /quorlet (join .*) --advertise HOST$/m.exec(first.output)?.[1] ?? assert.fail();
  const words = printed.replace(/ --data-dir \S+/, "").split(" ");
  const start = (host: SetupHost, at: number): Child =>
    host.quorlet([...words, `--advertise=${net}${at + 2}`, ...ports]);
  await Promise.all(hosts.slice(1).map(start).map(ready));
}

function as(user: string, host: string, line: string): Promise<EtcdctlResponse> {
  const file = (name: string): string => join(files, user, name);
  const tls = [
    "--cacert",
    file("ca.crt"),
    "--cert",
    file("client.crt"),
    "--key",
    file("client.key"),
  ];
  return quorlet(...line.split(" "), ...tls, `--endpoints=https://${host}:${client}`);
}

async function output(result: Promise<EtcdctlResponse>): Promise<string> {
  const { code, stdout, stderr } = await result;
  assert.equal(code, 0, stderr);
  return stdout.trim();
}

/** The newest bundle of the previous run. Each run stores one of its own. */
let lastBundle: string | undefined;

/** Runs the backup until its last period has this number, a snapshot and the current CAs. */
async function backUp({ dataDir }: SetupHost, period: number, ...flags: string[]): Promise<void> {
  const interrupt = new AbortController();
  const startMs = Date.now();
  const where = [`--to=${backup.directory}`, `--key-file=${keyFile}`, `--data-dir=${dataDir}`];
  const args = ["backup", "run", ...where, ...flags, "--flush-interval=100ms"];
  const result = ownCtl({ tool: "quorlet", args, interrupted: interrupt.signal });

  const isStored = async (): Promise<void> => {
    await sleep(pollIntervalMs);
    const archive = await findArchive(await openDestination(backup.directory, { keyFile }));
    const last = archive?.manifest.periods.at(-1);
    const bundle = last?.bundles?.at(-1) ?? lastBundle;
    const isComplete =
      last?.number === period && last.snapshots.length > 0 && bundle !== lastBundle;
    assert.ok(isComplete && last.end.confirmedMs > startMs, JSON.stringify(last ?? "no period"));
    lastBundle = bundle;
  };

  const stored = retryTransient(isStored, "the backup").finally(() => interrupt.abort());
  await stored.catch(async (cause) => {
    throw new Error(`the backup's log:\n${(await result).stderr}`, { cause });
  });
  await output(result);
}

/** Runs `init` up to the start of the server. */
async function prepare(dataDir: string, ...flags: readonly string[]): Promise<void> {
  const args = [`--data-dir=${dataDir}`, "--advertise=127.0.0.41", ...ports, ...flags];
  await runSetup("init", args).finally(() => new LocalMember(dataDir).unlock());
}

test("auth enable prints the commands that keep the caller's certificate working", async () => {
  const first = await ready(lost[0].quorlet(["init", "--advertise=127.0.0.21", ...ports]));
  await joinOthers(first, lost, "127.0.0.2");
  const directory = `--data-dir=${lost[0].dataDir}`;
  for (const user of ["admin", "root"]) {
    await runSetup("credentials", [user, directory, `--out=${join(files, user)}`]);
  }

  await output(as("admin", "127.0.0.21", "user add root:secret"));

  const { stderr } = await as("admin", "127.0.0.21", "auth enable");
  const remedy = [...stderr.matchAll(/^ {2}quorlet (.*--user root)$/gm)];
  assert.equal(remedy.length, 2, stderr);

  for (const [, line] of remedy) await output(as("admin", "127.0.0.21", `${line}:secret`));
  const put = await output(as("admin", "127.0.0.21", "put color blue -w json"));
  firstRevision = JSON.parse(put).header.revision;
});

test("a cluster recovers on new addresses, with its users, certificates and revocations", async () => {
  await backUp(lost[0], 1, "--include-cas");
  await output(as("admin", "127.0.0.21", "put color green"));
  await runSetup("credentials", ["revoke", "root", `--data-dir=${lost[0].dataDir}`]);
  // The backup has the CAs, so it needs no flag to update them.
  await backUp(lost[0], 1);

  await Promise.all(lost.map((host) => host.kill()));
  cpSync(lost[0].dataDir, saved.dataDir, {
    recursive: true,
    filter: (name) => !name.includes(".lock"),
  });
  for (const { dataDir } of lost) rmSync(dataDir, { recursive: true });

  await joinOthers(await ready(fresh[0].quorlet(init)), fresh, "127.0.0.3");

  const get = "get color --print-value-only";
  assert.equal(await output(as("admin", "127.0.0.33", get)), "green");
  assert.match(await output(as("admin", "127.0.0.32", "auth status")), /Status: true/);
  assert.match(
    (await as("root", "127.0.0.33", `${get} --dial-timeout=1s --command-timeout=1s`)).stderr,
    /Error/,
  );

  const { config } = await new LocalMember(fresh[2].dataDir).record();
  assert.equal(config?.flags["max-txn-ops"], "77", "the printed join has the shared settings");
});

test("the same command restarts the member, and the backup continues", async () => {
  await output(as("admin", "127.0.0.31", "put color red"));
  await fresh[0].kill();
  await ready(fresh[0].quorlet(init));

  assert.equal(await output(as("admin", "127.0.0.31", "get color --print-value-only")), "red");
  await backUp(fresh[0], 2);
});

test("verify and a recovery report CAs that a backup has not updated", async () => {
  const verifyAfter = async (reason: string, ...flags: string[]): Promise<EtcdctlResponse> => {
    const interrupt = new AbortController();
    const where = [`--to=${backup.directory}`, `--key-file=${keyFile}`];
    const args = ["backup", "run", ...where, `--endpoints=https://127.0.0.31:${client}`, ...flags];
    args.push(`--credentials=${join(files, "admin")}`);
    const result = ownCtl({ tool: "quorlet", args, interrupted: interrupt.signal });
    await retryTransient(async () => {
      await sleep(pollIntervalMs);
      const archive = await findArchive(await openDestination(backup.directory, { keyFile }));
      assert.equal(archive?.manifest.periods.at(-1)?.bundleOutdated, reason);
    }, "the record").finally(() => interrupt.abort());
    await output(result);
    return await quorlet("backup", "verify", `--from=${backup.directory}`, `--key-file=${keyFile}`);
  };

  const failed = await verifyAfter("unavailable");
  assert.equal(failed.code, 1);
  assert.match(failed.stderr, /^Error: .* the revocations only up to 20\d\d-.*--include-cas/m);

  const accepted = await verifyAfter("disabled", "--include-cas=false");
  assert.equal(accepted.code, 0);
  assert.match(accepted.stderr, /^Warning: .* the revocations only up to 20\d\d-/m);

  const host = new SetupHost();
  const drill = host.quorlet(["init", "--advertise=127.0.0.41", ...ports, ...source, "--drill"]);
  const pattern = /the revocations only up to 20\d\d-.*repeat every later revocation/;
  await drill.line({ pattern, timeoutMs }).finally(() => host.kill());
});

test("the directory of a lost member cannot remove the member that now has its address", async () => {
  await saved.update({ localUrl: `https://127.0.0.33:${peer}` });
  await assert.rejects(runSetup("leave", [`--data-dir=${saved.dataDir}`]), /runs at its address/);
});

test("join keeps a copy of the CAs of another cluster, and init never deletes copied CAs", async () => {
  const local = new LocalMember(tempDir());
  mkdirSync(local.pki.path);
  await local.pki.createAuthorities();
  const own = local.pki.read("client-ca");

  await assert.rejects(prepare(local.dataDir), /has the keys of a cluster but not its data/);
  await assert.rejects(prepare(local.dataDir, ...source), /keys of a different cluster/);

  const token = await new LocalMember(fresh[0].dataDir).createToken(timeoutMs);
  await runSetup("join", [
    token,
    `--data-dir=${local.dataDir}`,
    "--advertise=127.0.0.34",
    ...ports,
  ]);
  await local.unlock();

  const copy = readdirSync(local.pki.path).find((name) => name.startsWith("replaced-")) ?? "";
  assert.deepEqual(new PkiDirectory(join(local.pki.path, copy)).read("client-ca"), own);
});

test("the same command does not create a second cluster on a host that has lost its disk", async () => {
  await fresh[0].kill();
  // On a busy machine, the other members may not call in time.
  await retryTransient(async () => {
    const dataDir = join(tempDir(), "data");
    const recovery = runSetup("init", [...init.slice(1), `--data-dir=${dataDir}`]);
    await assert.rejects(
      recovery,
      /restored before.*running at https:\/\/127.0.0.3[23].*join --replace/,
    );
    assert.equal(new LocalMember(dataDir).pki.hasAuthorities, false);
  }, "the refusal");
});

test("the same command does not restore again after a later loss of the data", async () => {
  await Promise.all(fresh.map((host) => host.kill()));
  const { dataDir } = fresh[0];
  await assert.rejects(prepare(dataDir, ...source, "--period=1"), /already has data/);

  rmSync(join(dataDir, "member"), { recursive: true });
  await assert.rejects(prepare(dataDir, ...source), /has restored .* before.*recovery\.json/);

  rmSync(join(dataDir, "quorlet-pki", "recovery.json"));
  await prepare(dataDir, ...source);
});

test("an interrupted recovery is never served or replaced by an empty cluster, and resumes", async (t) => {
  const local = new LocalMember(join(tempDir(), "data"));
  const flags = [...source, `--to-revision=${firstRevision}`];
  const failing = t.mock.method(PkiDirectory.prototype, "saveAuthority", () =>
    Promise.reject(new Error("interrupted")),
  );

  await assert.rejects(prepare(local.dataDir, ...flags), /interrupted/);
  failing.mock.restore();

  await assert.rejects(prepare(local.dataDir), /unfinished restore from a backup/);

  mkdirSync(join(local.dataDir, ".restoring"));
  writeFileSync(local.downloadFile, "partial");
  await prepare(local.dataDir, ...flags);

  assert.equal((await local.inspect()).kind, "ours");
  assert.equal(existsSync(local.downloadFile), false);
  const revoked = local.pki.readTrust().names.map(({ name }) => name);
  assert.deepEqual(revoked, ["root"], "a revocation after the restored revision still applies");
});

test("a recovery descends from every period of the backup, and a drill from none", async () => {
  const readAncestors = async (...flags: readonly string[]): Promise<readonly string[]> => {
    const dataDir = join(tempDir(), "data");
    await prepare(dataDir, ...source, "--period=1", ...flags);
    return readStore(dataDir, (engine) => lineageAmong(Origins.load(engine, "origin").all(), true));
  };
  const archive = await findArchive(await openDestination(backup.directory, { keyFile }));
  const historyIds = archive?.manifest.periods.map(({ historyId }) => historyId);

  assert.deepEqual(await readAncestors(), historyIds?.toReversed());
  assert.deepEqual(await readAncestors("--drill"), []);
});

test("init rejects incomplete recovery flags and a directory with other files", async () => {
  const dataDir = tempDir();
  for (const [flags, message] of [
    [["--from-backup="], /must not be empty/],
    [["--to-time=1h"], /--to-time requires --from-backup/],
    [["--drill"], /--drill requires --from-backup/],
    [[`--key-file=${keyFile}`], /--key-file cannot be used with init/],
    [[...source, "--to-time=1h", "--to-revision=1"], /cannot be used together/],
    [[...source, "--to-time=soon"], /--to-time: a time must be/],
    [[...source, "--period=9"], /--period must be one of 1, 2/],
    [[`--from-backup=${backup.directory}`], /cannot restore .*encrypted/],
    [[`--from-backup=${tempDir()}`], /cannot restore/],
  ] as const) {
    await assert.rejects(prepare(dataDir, ...flags), message);
  }

  writeFileSync(join(dataDir, "notes.txt"), "");
  await assert.rejects(prepare(dataDir, ...source), /contains notes\.txt/);
});

test("autojoin restores a backup once, and an earlier period only on confirmation", async () => {
  const host = lost[0];
  const shared = tempDir();
  writeFileSync(join(shared, "created"), "");
  const line = `autojoin --hosts=127.0.0.5{} --advertise=127.0.0.50 --size=1 --coordination-port=${coordination}`;
  const variables = { QUORLET_FROM_BACKUP: backup.directory, QUORLET_BACKUP_KEY_FILE: keyFile };
  const start = (...flags: readonly string[]): Child =>
    host.quorlet(
      [...line.split(" "), ...ports, `--shared-dir=${shared}`, "--period=1", ...flags],
      variables,
    );

  const stale = start();
  await stale.ended({ timeoutMs });
  assert.match(stale.output, /pass --newest-period 2/);

  await ready(start("--newest-period=2"));
  assert.equal(await output(as("admin", "127.0.0.50", "get color --print-value-only")), "green");

  const address = `127.0.0.50:${coordination}`;
  const remote = bundleSource({ address, secretFile: join(shared, "secret") });
  assert.deepEqual(await remote(undefined), await bundleSource(host)(undefined));

  await host.kill();
  rmSync(host.dataDir, { recursive: true });
  await start("--newest-period=2").line({ pattern: /waiting: .*has been used/, timeoutMs });
});

test("a bundle keeps the revocations that its member has missed", async () => {
  const read = bundleSource(saved);
  const { bytes } = await read(undefined);
  await saved.pki.saveTrust(emptyTrust);

  const pki = new PkiDirectory(tempDir());
  await prepareInstallation(pki, [(await read(bytes)).bytes])?.install();

  assert.deepEqual(
    pki.readTrust().names.map(({ name }) => name),
    ["root"],
  );
  assert.throws(() => prepareInstallation(pki, [Buffer.from("{}")]), /damaged/);
});
