// LMDB reports both a full and a broken disk as EIO. These tests tell them apart.
import assert from "node:assert/strict";
import fs from "node:fs";
import type { TestContext } from "node:test";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import type { EngineName } from "../../../src/storage/engineNames.ts";
import { loadAddon } from "../../../src/storage/lmdb/engineChoice.ts";
import type { LmdbEnv } from "../../../src/storage/lmdb/lmdbAddon.ts";
import { LmdbEngine } from "../../../src/storage/lmdb/lmdbEngine.ts";
import { numbered, onEachEngine, submit } from "./storeFixture.ts";

const mapBytes = 1 << 20;

/** @returns the kinds of the faults of two batches that fail with EIO. */
async function failTwice(
  t: TestContext,
  engine: EngineName,
  freeMib: number,
  { failsToOpen = false } = {},
): Promise<string[]> {
  const env = loadAddon(engine).open({ directory: tempDir(), mapBytes });
  const prototype: LmdbEnv = Object.getPrototypeOf(env);
  env.close();

  const store = new LmdbEngine({ engine, directory: tempDir(), mapBytes });
  const failWrite: LmdbEnv["write"] = (_fill, done) => {
    setImmediate(done, new Error("Input/output error"));
  };
  t.mock.method(prototype, "write", failWrite);
  if (failsToOpen) {
    t.mock.method(prototype, "openTable", () => {
      throw new Error("Input/output error");
    });
  }
  t.mock.method(fs, "statfsSync", () => ({ bsize: 1 << 20, blocks: 1_000, bavail: freeMib }));

  const kinds: string[] = [];
  const puts = numbered({ from: 0, to: 1, valueBytes: 10 });
  for (let i = 0; i < 2; i++) {
    await submit(store, { puts }).catch((error) => kinds.push(error.failure.kind));
  }
  t.mock.restoreAll();
  await store.close();
  return kinds;
}

onEachEngine("EIO means a broken disk, unless the disk may have been full", async (engine, t) => {
  assert.deepEqual(await failTwice(t, engine, 100), ["io", "io"]);
  assert.deepEqual(await failTwice(t, engine, 40), ["noSpace", "io"], "a disk at its reserve");
  assert.deepEqual(await failTwice(t, engine, 40, { failsToOpen: true }), ["noSpace", "io"]);
  assert.deepEqual(await failTwice(t, engine, 2), ["noSpace", "noSpace"]);
});
