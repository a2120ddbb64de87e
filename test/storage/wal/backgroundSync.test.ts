// A store that is being built is synced while it is written, and no failed sync goes unnoticed.
import assert from "node:assert/strict";
import fs from "node:fs";
import path from "node:path";
import type { TestContext } from "node:test";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import type { EngineName } from "../../../src/storage/engineNames.ts";
import { bytesPerSync } from "../../../src/storage/lmdb/backgroundSync.ts";
import { openLmdbBackend } from "../../../src/storage/lmdb/lmdbBackend.ts";
import { turnsUntil } from "../../support/turns.ts";
import {
  backendOptions,
  finished,
  initialBase,
  numbered,
  onEachEngine,
} from "../lmdb/storeFixture.ts";

/** An incoming store whose first background sync is in progress. Later syncs succeed. */
async function syncingStore(engine: EngineName, t: TestContext) {
  const backend = openLmdbBackend(backendOptions(path.join(tempDir(), "store"), { engine }));
  t.after(() => backend.close());
  const incoming = backend.begin();
  const syncs: fs.NoParamCallback[] = [];
  t.mock.method(fs, "fsync", (_fd: number, done: fs.NoParamCallback) => {
    if (syncs.push(done) > 1) setImmediate(done, null);
  });
  const add = (row: number, bytes: number): Promise<void> =>
    finished((done) => incoming.add(numbered({ from: row, to: row + 1, valueBytes: bytes }), done));

  await add(0, bytesPerSync);
  await turnsUntil(() => syncs.length === 1, "the sync starts");
  return { incoming, add, failSync: () => syncs[0]?.(new Error("EIO")) };
}

onEachEngine(
  "a batch continues during a sync, and reports its failure when the next one is due",
  async (engine, t) => {
    const { add, failSync } = await syncingStore(engine, t);
    await add(1, 100);
    const next = add(2, bytesPerSync);
    failSync();
    await assert.rejects(next, /EIO/);
  },
);

onEachEngine("a store is not completed after a failed background sync", async (engine, t) => {
  const { incoming, failSync } = await syncingStore(engine, t);
  const completed = finished((done) => incoming.finish(initialBase, done));
  failSync();
  await assert.rejects(completed, /EIO/);
});
