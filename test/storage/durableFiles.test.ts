// Every file that Quorlet promises to keep has a durable name and durable contents before anything
// depends on it.
import assert from "node:assert/strict";
import fs from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { DirectoryDestination } from "../../src/backup/destination/directory.ts";
import { LogIndex, MemberId, Term } from "../../src/base/brand.ts";
import { silentLog } from "../../src/base/ports.ts";
import { markSecured } from "../../src/cluster/securedDirectory.ts";
import { withStoredCertificates } from "../../src/launch/serve/autoTls.ts";
import type { ServeConfig } from "../../src/launch/serve/serve.ts";
import { PkiDirectory } from "../../src/pki/pkiDirectory.ts";
import { hashSecret, TokenStore } from "../../src/pki/tokenStore.ts";
import { appendToJournal, writeTrust } from "../../src/pki/trustFiles.ts";
import { type CertificateRecord, emptyTrust } from "../../src/pki/trustState.ts";
import { Cluster } from "../../src/quorlet.ts";
import { defragmentDataDir } from "../../src/restore/defragment.ts";
import { SharedDirectory } from "../../src/setup/autojoin/platform.ts";
import { CredentialFiles, type Credentials } from "../../src/setup/credentialFiles.ts";
import { LocalMember } from "../../src/setup/localMember.ts";
import { discardUnfinishedRestore } from "../../src/setup/unfinishedRestore.ts";
import { claimDataDir } from "../../src/storage/directory/claim.ts";
import { recordForced } from "../../src/storage/directory/forcedFile.ts";
import { LogIdsFile } from "../../src/storage/directory/logIdsFile.ts";
import { recordSuperseded } from "../../src/storage/directory/supersededFile.ts";
import { openLmdbBackend } from "../../src/storage/lmdb/lmdbBackend.ts";
import { syncDirectory, syncFile } from "../../src/storage/syncDirectory.ts";
import { FsLogDisk } from "../../src/storage/wal/diskFs.ts";
import { quorlet, TestBackup } from "../backup/support.ts";
import { ownCtl } from "../cli/testEnvironment.ts";
import { etcdFileOf, writeWithSum } from "../restore/etcdFileOf.ts";
import { trackUnsynced } from "../support/unsynced.ts";
import { backendOptions, finished, numbered, onEachEngine, submit } from "./lmdb/storeFixture.ts";

const id = MemberId(1n);
const marker = { clusterId: 0xabcn, members: [{ name: "m1", id }] };

test("the model reports unsynced names, contents and removals, and a rename before the sync", (t) => {
  const root = tempDir();
  const unsynced = trackUnsynced(t, root);

  fs.writeFileSync(join(root, "a"), "first");
  syncFile(join(root, "a"));
  assert.deepEqual(unsynced(), ["name of a"]);

  fs.appendFileSync(join(root, "a"), "second");
  assert.deepEqual(unsynced(), ["name of a", "contents of a"]);

  fs.renameSync(join(root, "a"), join(root, "b"));
  syncFile(join(root, "b"));
  assert.deepEqual(unsynced(), ["name of b", "contents of a when b appeared"]);

  syncDirectory(root);
  fs.rmSync(join(root, "b"));
  assert.deepEqual(unsynced({ removals: true }), [...unsynced(), "removal of b"]);
});

for (const layout of ["flat", "nested"] as const) {
  test(`a ${layout} data directory is durable with its parents, members and log directories`, async (t) => {
    const root = tempDir();
    // The marker must never list a member whose directory could be lost.
    const unsynced = trackUnsynced(t, root, (published) => {
      if (published.endsWith("quorlet.json")) assert.doesNotMatch(unsynced().join(), /member-/);
      // Nor may any file declare a copy of the log complete too early.
      assert.doesNotMatch(unsynced().join(), /segment/);
    });

    fs.mkdirSync(join(root, "existing"));
    assert.deepEqual(unsynced(), ["name of existing"]);

    const claimed = await claimDataDir(join(root, "existing/new/data"), marker, { layout });
    t.after(() => claimed.release());
    assert.deepEqual(unsynced(), []);

    await claimed.addToMarker({ name: "m2", id: MemberId(2n) });
    assert.deepEqual(unsynced(), []);

    const boot = await claimed.boot(id, { logDirectory: join(root, "disk1/wal") });
    assert.deepEqual(unsynced(), []);

    fs.writeFileSync(join(boot.logDirectory, "segment"), "renamed by a killed process");
    syncFile(join(boot.logDirectory, "segment"));
    new FsLogDisk(boot.logDirectory);
    assert.deepEqual(unsynced(), []);

    await boot.markStarted();
    await claimed.boot(id, { logDirectory: join(root, "disk2/wal") });
    assert.deepEqual(unsynced(), []);
    // Without the note that names its owner, a segment that returns would be taken for a foreign
    // log.
    assert.doesNotMatch(unsynced({ removals: true }).join(), /segment/);
  });
}

for (const mode of ["blocking", "background"] as const) {
  test(`a segment of a ${mode} log is durable before it gets its name, and after each sync, rename and removal`, async (t) => {
    const root = tempDir();
    const unsynced = trackUnsynced(t, root);
    const disk = new FsLogDisk(join(root, "wal"));
    t.after(() => disk.close());
    if (mode === "background") disk.runInBackground(silentLog);

    const bytes = 4_096;
    for (const name of ["unprepared", "prepared"]) {
      if (name === "prepared") {
        assert.ifError(await new Promise((done) => disk.prepare(bytes, true, done)));
      }
      const segment = disk.create(name, Buffer.from("head"), bytes);
      t.after(() => segment.close());

      segment.writeParts([Buffer.from("first")], 512);
      assert.ifError(await new Promise((done) => segment.sync(done)));
      assert.deepEqual(unsynced(), []);

      segment.writeParts([Buffer.from("second")], 1_024);
      segment.syncNow();
      await disk.settled();
      assert.deepEqual(unsynced(), []);
    }

    disk.rename("prepared", "renamed");
    assert.deepEqual(unsynced(), []);

    disk.remove("unprepared");
    await disk.settled();
    assert.deepEqual(unsynced({ removals: true }), []);
  });
}

onEachEngine(
  "a store, a received snapshot and a defragmented store are durable",
  async (engine, t) => {
    const root = tempDir();
    const unsynced = trackUnsynced(t, root);
    const backend = openLmdbBackend(backendOptions(join(root, "store"), { engine }));
    t.after(() => backend.close());
    await submit(backend.engine, { puts: numbered({ from: 0, to: 10, valueBytes: 100 }) });
    assert.deepEqual(unsynced(), []);

    for (const swap of ["commit", "replace"] as const) {
      const incoming = backend.begin();
      await finished((done) => incoming.add(numbered({ from: 0, to: 20, valueBytes: 100 }), done));
      await finished((done) => incoming.finish({ index: LogIndex(9), term: Term(2) }, done));
      assert.deepEqual(unsynced(), []);

      await finished((done) => incoming[swap](done));
      assert.deepEqual(unsynced(), []);

      await submit(backend.engine, { puts: numbered({ from: 20, to: 30, valueBytes: 100 }) });
      assert.deepEqual(unsynced(), []);
    }
  },
);

onEachEngine("the last syncs of a defragmentation do not block the thread", async (engine, t) => {
  const backend = openLmdbBackend(backendOptions(join(tempDir(), "store"), { engine }));
  t.after(() => backend.close());
  const incoming = backend.begin();
  await finished((done) => incoming.finish({ index: LogIndex(9), term: Term(2) }, done));

  const blocking = t.mock.method(fs, "fsyncSync");
  const background = t.mock.method(fs, "fsync");
  const firstSync = new Promise<fs.NoParamCallback>((resolve) => {
    const hold = (_fd: number, done: fs.NoParamCallback): void => resolve(done);
    background.mock.mockImplementationOnce(hold as typeof fs.fsync);
  });
  const replaced = finished((done) => incoming.replace(done));
  const endSync = await Promise.race([firstSync, replaced]);
  assert.equal(blocking.mock.callCount(), 0);
  assert.ok(endSync, "the replacement waits for the sync");

  // The log must not be shortened for a file whose name is not durable.
  const isSynced = new Promise((resolve) => backend.sync(resolve));
  endSync(Object.assign(new Error("EIO"), { code: "EIO" }));
  await assert.rejects(replaced, /EIO/);
  assert.equal(await isSynced, false);
});

test("a restored and a defragmented data directory are durable", async (t) => {
  const root = tempDir();
  const file = join(tempDir(), "backup");
  writeWithSum(file, etcdFileOf({ key: [] }));
  const unsynced = trackUnsynced(t, root);
  const dataDir = join(root, "a/b/data");
  const args = ["snapshot", "restore", file, "--data-dir", dataDir, "--wal-dir", `${root}/c/wal`];

  await ownCtl({ tool: "etcdctl", args });
  assert.deepEqual(unsynced(), []);

  assert.equal((await defragmentDataDir(dataDir, () => {})).length, 1);
  assert.deepEqual(unsynced(), []);
});

test("a restore with the log in member/wal moves the marker after the other files are durable", async (t) => {
  const root = tempDir();
  const file = join(tempDir(), "backup");
  writeWithSum(file, etcdFileOf({ key: [] }));
  let beforeMarker: string[] | undefined;
  const unsynced = trackUnsynced(t, root, (published) => {
    if (published === join(root, "member/quorlet.json")) beforeMarker = unsynced();
  });

  const { code, stderr } = await ownCtl({
    args: ["snapshot", "restore", file, "--data-dir", root, "--wal-dir", `${root}/member/wal`],
  });

  assert.equal(code, 0, stderr);
  assert.deepEqual({ beforeMarker, atEnd: unsynced() }, { beforeMarker: [], atEnd: [] });
});

test("the files of a discarded restore cannot return", async (t) => {
  const root = tempDir();
  const unsynced = trackUnsynced(t, root);
  fs.mkdirSync(join(root, ".restoring"));
  syncDirectory(root);

  await discardUnfinishedRestore(root, undefined);

  assert.deepEqual(fs.readdirSync(root), []);
  assert.deepEqual(unsynced({ removals: true }), []);
});

const credentials = (n: number): Credentials => ({ ca: `a${n}`, cert: `c${n}`, key: `k${n}` });
const renewal = { serial: "01" } as CertificateRecord;
const token = { hash: hashSecret("secret"), expiresMs: Number.MAX_SAFE_INTEGER, revoked: false };
const autoTls = { clients: { listeners: {} }, listenPeers: [], peerTls: { auto: true } };

/** Each step must be durable when it returns. */
const writers: Readonly<Record<string, readonly ((directory: string) => unknown)[]>> = {
  "the log IDs of peers": [1, 2].map((n) => (at) => new LogIdsFile(at).set(id, n)),
  "the record of a forced start": [(at) => recordForced(at, true)],
  "the record that a member has given way": [(at) => recordSuperseded(at, "m2")],
  "the trust state and its journal": [
    (at) => writeTrust(join(at, "trust.json"), emptyTrust),
    (at) => appendToJournal(join(at, "trust.json"), [renewal]),
    (at) => appendToJournal(join(at, "trust.json"), [{ name: "ann", untilMs: 1, generation: 1 }]),
    (at) => writeTrust(join(at, "trust.json"), emptyTrust),
  ],
  "join tokens and their revocations": [false, true].map(
    (revoked) => (at) => new TokenStore(join(at, "tokens.json")).merge([{ ...token, revoked }]),
  ),
  "new and renewed credentials": [
    (at) => new CredentialFiles(join(at, "app")).write(credentials(1)),
    (at) => new CredentialFiles(join(at, "app")).replace(credentials(2)),
    (at) => new CredentialFiles(join(at, "app")).replace(credentials(3)),
    (at) => new CredentialFiles(join(at, "app")).saveEndpoints("https://127.0.0.1:1"),
  ],
  "the directory of a member's keys": [
    (at) => new LocalMember(at).lock().then(() => new LocalMember(at).unlock()),
  ],
  "the CAs, their copies and a member's certificates": [
    (at) => new PkiDirectory(at).createAuthorities(),
    (at) => new PkiDirectory(at).renew({ commonName: "m1", hosts: [], validMs: 60_000 }),
    (at) => new PkiDirectory(at).copyAuthorities("former"),
  ],
  "self-signed certificates": [
    (dataDir) => withStoredCertificates({ ...autoTls, dataDir } as unknown as ServeConfig),
  ],
  "the record that the data requires TLS": [markSecured],
  "the secret, the size and the records in a shared directory": [
    (at) => new SharedDirectory(at).publish(3),
    (at) => new SharedDirectory(at).write("created", "abc"),
  ],
};

for (const [name, steps] of Object.entries(writers)) {
  test(`a power cut cannot lose ${name}`, async (t) => {
    const root = tempDir();
    const unsynced = trackUnsynced(t, root);

    for (const step of steps) {
      await step(root);
      assert.notDeepEqual(fs.readdirSync(root), []);
      assert.deepEqual(unsynced(), []);
    }
  });
}

test("a link to renewed credentials appears only after its target is durable", async (t) => {
  const files = new CredentialFiles(tempDir());
  const unsynced = trackUnsynced(t, files.path);
  await files.write(credentials(1));
  const { symlink } = fs.promises;
  const losses: string[] = [];
  t.mock.method(fs.promises, "symlink", (target: string, link: string) => {
    losses.push(...unsynced());
    return symlink(target, link);
  });

  await files.replace(credentials(2));

  assert.deepEqual(files.read(), credentials(2));
  assert.deepEqual(losses, []);
});

test("credentials that are renewed without symbolic links are durable", async (t) => {
  const files = new CredentialFiles(tempDir());
  const unsynced = trackUnsynced(t, files.path);
  await files.write(credentials(1));
  const error = Object.assign(new Error("not supported"), { code: "ENOTSUP" });
  t.mock.method(fs.promises, "symlink", () => Promise.reject(error));

  await files.replace(credentials(2));

  assert.equal(files.wasRenewed, false);
  assert.deepEqual(files.read(), credentials(2));
  assert.deepEqual(unsynced(), []);
});

test("credentials that are overwritten in place, as on Windows, are durable", async (t) => {
  const files = new CredentialFiles(tempDir());
  const unsynced = trackUnsynced(t, files.path);
  await files.write(credentials(1));

  const { platform } = process;
  Object.defineProperty(process, "platform", { value: "win32" });
  const replaced = files.replace(credentials(2));
  Object.defineProperty(process, "platform", { value: platform });
  await replaced;

  assert.equal(files.wasRenewed, false);
  assert.deepEqual(files.read(), credentials(2));
  assert.deepEqual(unsynced(), []);
});

test("the objects of a backup directory are durable", async (t) => {
  const root = tempDir();
  const unsynced = trackUnsynced(t, root);
  const destination = await DirectoryDestination.open(join(root, "new/backup"), true);
  assert.ok(await destination.create("object", [Buffer.from("first"), Buffer.from("second")]));
  assert.deepEqual(unsynced(), []);
});

test("the files of snapshot save and backup restore are durable", async (t) => {
  await using cluster = await Cluster.start({ members: 1 });
  const backup = new TestBackup();
  await using running = backup.start(cluster.endpoints);
  await backup.caughtUp();
  await running.stop();
  const root = dirname(backup.out);
  const unsynced = trackUnsynced(t, root);

  await backup.restoredKeys();
  assert.deepEqual(unsynced(), []);

  const saved = await quorlet(
    "snapshot",
    "save",
    join(root, "saved.db"),
    `--endpoints=${cluster.endpoints}`,
  );
  assert.equal(saved.code, 0, saved.stderr);
  assert.deepEqual(unsynced(), []);
});
