// If two processes open one log despite the locks, the first acknowledges nothing that the second
// may miss.
import assert from "node:assert/strict";
import path from "node:path";
import { test } from "node:test";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { MemberId } from "../../../src/base/brand.ts";
import { claimDataDir } from "../../../src/storage/directory/claim.ts";
import { IncarnationGuard, leaseMs } from "../../../src/storage/directory/incarnationGuard.ts";
import { FsLogDisk } from "../../../src/storage/wal/diskFs.ts";

const folder = tempDir();

test("a log rejects entries and votes once a newer incarnation has started", async () => {
  const id = MemberId(1n);
  const marker = { clusterId: 1n, members: [{ name: "m1", id }] };
  const first = await claimDataDir(folder, marker);
  // As if the lock were not there.
  await first.release();
  const second = await claimDataDir(folder, marker);

  const { logDirectory, incarnation, markStarted } = await first.boot(id);
  const guard = new IncarnationGuard(path.dirname(logDirectory), incarnation);
  const disk = new FsLogDisk(logDirectory, () => guard.check());
  const bytes = new Uint8Array([7]);
  const file = disk.create("segment", bytes, 8);

  file.write(bytes, 1, 1);
  await markStarted();
  file.syncNow();
  const sync = (): Promise<Error | undefined> => new Promise((resolve) => file.sync(resolve));
  assert.equal(await sync(), undefined, "to mark the start is no other life");

  file.write(bytes, 1, 2);
  await second.boot(id);

  const taken = /is in use by another process/;
  assert.match(String(await sync()), taken);
  assert.throws(() => file.syncNow(), taken);
  assert.throws(() => file.write(bytes, 1, 3), taken);
  assert.throws(() => disk.create("next", bytes, 8), taken);
  assert.throws(() => disk.rename("segment", "other"), taken);
  assert.throws(() => disk.remove("segment"), taken);

  const got = new Uint8Array(4);
  file.read(got, 0);
  assert.deepEqual([...got], [7, 7, 7, 0]);

  file.close();
  disk.close();
  await second.release();
});

test("a check expires before a newer incarnation reads the log", async (t) => {
  const id = MemberId(1n);
  const marker = { clusterId: 1n, members: [{ name: "m1", id }] };
  const claimed = await claimDataDir(path.join(folder, "lease"), marker);
  t.after(() => claimed.release());
  const { logDirectory, incarnation } = await claimed.boot(id);
  let nowMs = 0;
  const guard = new IncarnationGuard(path.dirname(logDirectory), incarnation, {
    nowMs: () => nowMs,
  });

  guard.checkIfExpired();
  const next = await claimed.boot(id);
  nowMs = leaseMs - 1;
  guard.checkIfExpired();

  const startMs = performance.now();
  new IncarnationGuard(path.dirname(logDirectory), next.incarnation).waitForPredecessor();
  nowMs = performance.now() - startMs;
  assert.throws(guard.checkIfExpired, /is in use by another process/);
  assert.throws(guard.checkIfExpired, /is in use by another process/);
});
