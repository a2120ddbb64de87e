// The package lmdb begins to write a batch while it is being filled, but must not commit a part.
import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { Worker } from "node:worker_threads";
import { Child } from "../../../bench/harness/child.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { Table } from "../../../src/storage/engine.ts";
import { loadAddon } from "../../../src/storage/lmdb/engineChoice.ts";
import { openTables } from "../../../src/storage/lmdb/lmdbTables.ts";
import { nodeArgs, runnable } from "../../support/paths.ts";
import { engines, onEachEngine } from "./storeFixture.ts";

const crashing = nodeArgs(new URL("./wholeBatchChild.ts", import.meta.url));

onEachEngine(
  "a process that is killed while it fills a batch stores none of it",
  async (engine) => {
    const directory = tempDir();
    const child = new Child({ command: process.execPath, args: [...crashing, directory, engine] });
    assert.equal(await child.ended({ timeoutMs: 60_000 }), "ended with SIGKILL", child.output);

    const env = loadAddon(engine).open({ directory, mapBytes: 1 << 28 });
    openTables(env);
    const reader = env.read();
    const cursor = reader.cursor(Table.key);
    const oldValue = Buffer.alloc(10_000, "old.");
    const counts = { old: 0, other: 0 };
    for (let value = cursor.next(); value !== undefined; value = cursor.next()) {
      counts[value.equals(oldValue) ? "old" : "other"]++;
    }
    cursor.close();
    reader.close();
    env.close();

    assert.deepEqual(counts, { old: 2_000, other: 0 });
  },
);

test("lmdb: a thread of a program can be terminated while it fills a batch", {
  skip: !engines.includes("lmdb") && "lmdb does not load",
}, async () => {
  const script = runnable(new URL("./fillingWorker.mjs", import.meta.url));
  const worker = new Worker(script, { execArgv: [], workerData: tempDir() });
  await once(worker, "message");

  assert.equal(await worker.terminate(), 1);
});
