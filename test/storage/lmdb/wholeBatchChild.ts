// A process that writes one large batch, and kills itself while it fills a second one.
//   wholeBatchChild.ts DIRECTORY ENGINE
import { tuneThreads } from "../../../src/base/v8Flags.ts";
import { Table } from "../../../src/storage/engine.ts";
import { findStoreEngine } from "../../../src/storage/engineNames.ts";
import { chooseAddon } from "../../../src/storage/lmdb/engineChoice.ts";
import { openTables } from "../../../src/storage/lmdb/lmdbTables.ts";
import { numbered } from "./storeFixture.ts";

// Only a server begins a batch early.
tuneThreads();

const [, , directory = "", name = ""] = process.argv;
const addon = chooseAddon(findStoreEngine(name) ?? "auto", undefined);
const env = addon.open({ directory, mapBytes: 1 << 28 });
openTables(env);

const keys = numbered({ from: 0, to: 2_000, valueBytes: 0 }).map(({ key }) => key);
const oldValue = Buffer.alloc(10_000, "old.");
const newValue = Buffer.alloc(10_000, "new.");

await new Promise((resolve) => {
  env.write((rows) => {
    for (const key of keys) rows.put(Table.key, key, oldValue);
  }, resolve);
});

env.write(
  (rows) => {
    for (const key of keys.slice(0, keys.length / 2)) rows.put(Table.key, key, newValue);
    // No event reports that the package's thread has run out of rows and decided not to commit.
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 300);
    process.kill(process.pid, "SIGKILL");
  },
  () => {},
);
