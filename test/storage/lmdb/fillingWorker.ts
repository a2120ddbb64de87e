// A thread that sends a message in the middle of a large batch, and never completes the batch.
import { parentPort, workerData } from "node:worker_threads";
import { Table } from "../../../src/storage/engine.ts";
import { loadAddon } from "../../../src/storage/lmdb/engineChoice.ts";
import { openTables } from "../../../src/storage/lmdb/lmdbTables.ts";

const env = loadAddon("lmdb").open({ directory: workerData, mapBytes: 1 << 28 });
openTables(env);

env.write(
  (rows) => {
    for (let i = 0; i < 1_000; i++) rows.put(Table.key, Buffer.from(`${i}`), Buffer.alloc(100));
    parentPort?.postMessage("filling");
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
  },
  () => {},
);
