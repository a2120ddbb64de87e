// The store, the log and the small files of a member on real file systems without space.
import assert from "node:assert/strict";
import fs from "node:fs";
import path from "node:path";
import { test } from "node:test";
import { silentLog } from "../../src/base/ports.ts";
import {
  initialIdentity,
  readIdentity,
  writeIdentity,
} from "../../src/storage/directory/identityFile.ts";
import { Table } from "../../src/storage/engine.ts";
import { readJson, updateJsonFile, writeFileDurably } from "../../src/storage/jsonFile.ts";
import { loadAddon } from "../../src/storage/lmdb/engineChoice.ts";
import { openLmdbBackend } from "../../src/storage/lmdb/lmdbBackend.ts";
import { convertStore } from "../../src/storage/lmdb/lmdbConvert.ts";
import { FsLogDisk } from "../../src/storage/wal/diskFs.ts";
import { SmallDisk } from "../support/smallDisk.ts";
import {
  backendOptions,
  finished,
  numbered,
  onEachEngine,
  storeOwner,
  submit,
} from "./lmdb/storeFixture.ts";

const mib = 1 << 20;
const noSpace = { name: "EngineFault", message: /^no space left on the disk for the store/ };
const smallRows = numbered({ from: 0, to: 10, valueBytes: 100 });
const largeRows = numbered({ from: 10, to: 14, valueBytes: 1_400_000 });

for (const kind of ["tmpfs", "ext4", "xfs"] as const) {
  onEachEngine(
    `a store on a full ${kind} is readable, and no copy of it begins`,
    async (engine, t) => {
      const disk = SmallDisk.mount(t, kind, 32);
      if (disk === undefined) return;
      const directory = path.join(disk.path, "member", "store");
      const options = backendOptions(directory, { engine });
      const first = openLmdbBackend(options);
      await submit(first.engine, { puts: smallRows });
      await first.close();
      disk.fill();

      const defragment = (): void =>
        convertStore(loadAddon(engine), { directory, owner: storeOwner, log: silentLog });
      assert.throws(defragment, {
        message: /^no space left .*: defragmenting it takes .* only (0 B|\d+ KiB)/,
      });

      const backend = openLmdbBackend(options);
      assert.throws(() => backend.begin(), noSpace);
      // The disk may also fill up after the check of its free space.
      t.mock.method(backend, "freeBytes", () => Infinity);
      assert.throws(() => backend.begin(), noSpace);
      assert.deepEqual(fs.readdirSync(path.dirname(directory)), ["store"]);
      assert.equal(backend.engine.rowCount(Table.key), smallRows.length);
      await backend.close();

      // A restored store has no lock file yet.
      fs.rmSync(path.join(directory, "lock.mdb"));
      disk.fill();
      assert.throws(() => openLmdbBackend(options), noSpace);
      disk.free();
      await openLmdbBackend(options).close();
    },
  );

  onEachEngine(`a write that ${kind} cuts short is no broken disk`, async (engine, t) => {
    const disk = SmallDisk.mount(t, kind, 48);
    if (disk === undefined) return;

    for (const leftBytes of [1.25 * mib, 2 * mib, 3 * mib]) {
      const directory = path.join(disk.path, "member", "store");
      const backend = openLmdbBackend(backendOptions(directory, { engine }));
      const incoming = backend.begin();
      disk.fill(leftBytes);
      await assert.rejects(submit(backend.engine, { puts: largeRows }), noSpace);
      await assert.rejects(
        finished((done) => incoming.add(largeRows, done)),
        noSpace,
      );
      incoming.abandon();

      disk.free();
      await submit(backend.engine, { puts: largeRows });
      await backend.close();
      fs.rmSync(directory, { recursive: true });
    }
  });

  test(`on a full ${kind}, only files that need no block are written`, async (t) => {
    const disk = SmallDisk.mount(t, kind, 16);
    if (disk === undefined) return;
    const [text, large] = [path.join(disk.path, "text"), path.join(disk.path, "large.json")];
    const identity = { ...initialIdentity, incarnation: 9, birth: 5, locked: true };
    await writeIdentity(disk.path, identity);
    await writeFileDurably(text, "same");
    await updateJsonFile(large, { text: "a".repeat(600) });
    disk.fill();

    for (const incarnation of [10, 11]) {
      await writeIdentity(disk.path, { ...identity, incarnation, locked: false });
      assert.deepEqual(await readIdentity(disk.path), { ...identity, incarnation, locked: false });
    }
    await writeFileDurably(text, "same");

    const fault = { code: "ENOSPC" };
    await assert.rejects(writeFileDurably(text, "other"), fault);
    await assert.rejects(writeIdentity(disk.path, { ...identity, log: "longer".repeat(9) }), fault);
    await assert.rejects(updateJsonFile(large, { text: "b" }), fault, "it has two sectors");
    assert.deepEqual(await readJson(large), { text: "a".repeat(600) });
  });
}

test("a spare segment leaves 1 MiB free", async (t) => {
  const disk = SmallDisk.mount(t, "tmpfs", 8);
  if (disk === undefined) return;
  const log = new FsLogDisk(path.join(disk.path, "log"));
  const prepare = (bytes: number): Promise<void> =>
    finished((done) => log.prepare(bytes, true, done));

  await assert.rejects(prepare(7.5 * mib), { code: "ENOSPC" });
  await prepare(7 * mib);
  log.close();
});

onEachEngine("a file system without a size takes segments and copies", async (engine, t) => {
  const disk = SmallDisk.mount(t, "ramfs", 0);
  if (disk === undefined) return;
  const log = new FsLogDisk(path.join(disk.path, "log"));
  await finished((done) => log.prepare(mib, true, done));
  log.close();

  const directory = path.join(disk.path, "store");
  const backend = openLmdbBackend(backendOptions(directory, { engine }));
  await submit(backend.engine, { puts: smallRows });
  backend.begin().abandon();
  await backend.close();
  convertStore(loadAddon(engine), { directory, owner: storeOwner, log: silentLog });
});
