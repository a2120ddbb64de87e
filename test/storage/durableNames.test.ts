// Every file and directory that acknowledged data depends on has a durable name.
import assert from "node:assert/strict";
import fs from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { LogIndex, MemberId, Term } from "../../src/base/brand.ts";
import { defragmentDataDir } from "../../src/restore/defragment.ts";
import { claimDataDir } from "../../src/storage/directory/claim.ts";
import { openLmdbBackend } from "../../src/storage/lmdb/lmdbBackend.ts";
import { FsLogDisk } from "../../src/storage/wal/diskFs.ts";
import { ownCtl } from "../cli/testEnvironment.ts";
import { etcdFileOf, writeWithSum } from "../restore/etcdFileOf.ts";
import { backendOptions, finished, onEachEngine } from "./storeFixture.ts";
import { trackUnsyncedNames } from "./unsyncedNames.ts";

const id = MemberId(1n);
const marker = { clusterId: 0xabcn, members: [{ name: "m1", id }] };

for (const layout of ["flat", "nested"] as const) {
  test(`a ${layout} data directory is durable with its parents, members and log directories`, async (t) => {
    const root = tempDir();
    const unsynced = await trackUnsyncedNames(t, root);
    fs.mkdirSync(join(root, "existing"));
    assert.deepEqual(unsynced(), ["existing"]);
    // The marker must never list a member whose directory could be lost.
    const { rename } = fs.promises;
    t.mock.method(fs.promises, "rename", (from: string, to: string) => {
      if (to.endsWith("quorlet.json")) assert.doesNotMatch(unsynced().join(), /member-/);
      return rename(from, to);
    });
    const claimed = await claimDataDir(join(root, "existing/new/data"), marker, { layout });
    t.after(() => claimed.release());
    assert.deepEqual(unsynced(), []);
    await claimed.addToMarker({ name: "m2", id: MemberId(2n) });
    assert.deepEqual(unsynced(), []);
    const boot = await claimed.boot(id, { logDirectory: join(root, "disk1/wal") });
    assert.deepEqual(unsynced(), []);
    fs.writeFileSync(join(boot.logDirectory, "segment"), "renamed by a killed process");
    new FsLogDisk(boot.logDirectory);
    assert.deepEqual(unsynced(), []);
    await boot.markStarted();
    await claimed.boot(id, { logDirectory: join(root, "disk2/wal") });
    assert.deepEqual(unsynced(), []);
  });
}

onEachEngine("a new store and a received snapshot have durable names", async (engine, t) => {
  const root = tempDir();
  const unsynced = await trackUnsyncedNames(t, root);
  const backend = openLmdbBackend(backendOptions(join(root, "store"), { engine }));
  t.after(() => backend.close());
  assert.deepEqual(unsynced(), []);
  const incoming = backend.begin();
  await finished((done) => incoming.finish({ index: LogIndex(9), term: Term(2) }, done));
  assert.deepEqual(unsynced(), []);
  await finished((done) => incoming.commit(done));
  assert.deepEqual(unsynced(), []);
});

test("a restored and a defragmented data directory have durable names", async (t) => {
  const [root, file] = [tempDir(), join(tempDir(), "backup")];
  writeWithSum(file, etcdFileOf({ key: [] }));
  const unsynced = await trackUnsyncedNames(t, root);
  const dataDir = join(root, "a/b/data");
  const args = ["snapshot", "restore", file, "--data-dir", dataDir, "--wal-dir", `${root}/c/wal`];
  await ownCtl({ tool: "etcdctl", args });
  assert.deepEqual(unsynced(), []);
  assert.equal((await defragmentDataDir(dataDir, () => {})).length, 1);
  assert.deepEqual(unsynced(), []);
});
