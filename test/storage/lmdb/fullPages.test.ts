// Rows at the end of a table fill their pages, and rows elsewhere are still written correctly.
import assert from "node:assert/strict";
import fs from "node:fs";
import path from "node:path";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { Prng } from "../../../src/base/prng.ts";
import { type EngineBatch, Table } from "../../../src/storage/engine.ts";
import type { EngineName } from "../../../src/storage/engineNames.ts";
import { loadAddon } from "../../../src/storage/lmdb/engineChoice.ts";
import { planBatch } from "../../../src/storage/lmdb/lmdbAppend.ts";
import { checkLmdbFile } from "../../../src/storage/lmdb/lmdbCheck.ts";
import { LmdbEngine } from "../../../src/storage/lmdb/lmdbEngine.ts";
import { LmdbFile } from "../../../src/storage/lmdb/lmdbFile.ts";
import { RowPacker } from "../../../src/storage/lmdb/lmdbRows.ts";
import { openTables } from "../../../src/storage/lmdb/lmdbTables.ts";
import type { LastLeaf } from "../../../src/storage/lmdb/lmdbTree.ts";
import { scaled } from "../../support/scale.ts";
import { numbered, onEachEngine, submit } from "./storeFixture.ts";

const folder = tempDir();
const seed = Number(process.env.QUORLET_SEED ?? 1);
let stores = 0;

function open(engine: EngineName): { store: LmdbEngine; file: string } {
  const directory = path.join(folder, `${++stores}`);
  const store = new LmdbEngine({ engine, directory, mapBytes: 1 << 20 });
  return { store, file: path.join(directory, "data.mdb") };
}

for (const { valueBytes, batchRows, hasSavedState } of [
  { valueBytes: 1_100, batchRows: 200, hasSavedState: false },
  { valueBytes: 1_100, batchRows: 200, hasSavedState: true },
  { valueBytes: 1_500, batchRows: 200, hasSavedState: true },
  { valueBytes: 1_500, batchRows: 1, hasSavedState: true },
]) {
  const others = hasSavedState ? "with an overwritten row" : "alone";
  onEachEngine(
    `rows of ${valueBytes} bytes fill their pages in batches of ${batchRows}, ${others}`,
    async (engine) => {
      const { store, file } = open(engine);
      const meta = numbered({ from: 0, to: 2, valueBytes: 40, table: Table.meta });
      await submit(store, { puts: [...numbered({ from: 0, to: 300, valueBytes }), ...meta] });
      const before = store.size().inUseBytes;

      const rows = Math.min(40 * batchRows, 600);
      for (let from = 300; from < 300 + rows; from += batchRows) {
        const overwritten = hasSavedState ? meta.slice(0, 1) : [];
        const puts = [...numbered({ from, to: from + batchRows, valueBytes }), ...overwritten];
        await submit(store, { puts });
      }

      const bytesPerRow = (store.size().inUseBytes - before) / rows;
      assert.equal(store.rowCount(Table.key), 300 + rows);
      await store.close();

      const fullBytes = 4_096 / Math.floor(4_096 / valueBytes);
      assert.ok(bytesPerRow < 1.12 * fullBytes, `${bytesPerRow} bytes per row`);
      assert.equal(checkLmdbFile(file), undefined);
    },
  );
}

onEachEngine(
  `rows of mixed sizes take as few pages as if each were appended, seed ${seed}`,
  async (engine) => {
    const random = new Prng(seed);
    const rows = numbered({ from: 0, to: 3_000, valueBytes: 0 }).map((row) => {
      // Some rows are near the size from which they get pages of their own.
      const bytes = random.integer(10) === 0 ? 1_980 + random.integer(50) : random.integer(400);
      return { ...row, value: Buffer.alloc(bytes) };
    });

    const pagesAfter = async (lastLeaf: (file: LmdbFile) => LastLeaf | undefined) => {
      const directory = path.join(folder, `${++stores}`);
      fs.mkdirSync(directory);
      const addon = loadAddon(engine);
      const env = addon.open({ directory, mapBytes: 16 << 20 });
      openTables(env);
      const file = new LmdbFile(path.join(directory, "data.mdb"));
      const reader = env.read();
      const packer = new RowPacker();

      let appended = 0;
      for (let from = 0; from < rows.length; from += 500) {
        const batch = { puts: rows.slice(from, from + 500), deletes: [] };
        const { appendsPerRow } = addon;
        const fill = planBatch(batch, {
          reader,
          packer,
          appendsPerRow,
          lastLeaf: () => lastLeaf(file),
        });
        fill({
          put: (_table, _key, _value, appends) => {
            appended += Number(appends);
          },
          delete: () => {},
        });
        assert.equal(await new Promise((done) => env.write(fill, done)), null);
        reader.renew();
      }

      const stat = reader.stat(Table.key);
      reader.close();
      file.close();
      env.close();
      return { stat, appended };
    };

    const all = await pagesAfter(() => undefined);
    const planned = await pagesAfter((file) => file.lastLeaf(Table.key));

    assert.equal(all.appended, rows.length);
    assert.deepEqual(planned.stat, all.stat);
    if (engine === "lmdb") {
      assert.ok(planned.appended < rows.length / 3, `${planned.appended} rows`);
    }
  },
);

onEachEngine("appending a row that is not last is an error", async (engine) => {
  const directory = path.join(folder, `${++stores}`);
  fs.mkdirSync(directory);
  const env = loadAddon(engine).open({ directory, mapBytes: 1 << 20 });
  const table = env.openTable("key");
  const low = Buffer.from("aaaa");
  const high = Buffer.from("bbbb");
  env.writeNow((put) => put(table, high, high, true));

  assert.throws(() => env.writeNow((put) => put(table, low, low, true)), /MDB_KEYEXIST/);

  const error = await new Promise((done) =>
    env.write((rows) => rows.put(table, low, low, true), done),
  );
  env.close();
  assert.match(String(error), /MDB_KEYEXIST/);
});

onEachEngine(`rows that are not last are neither lost nor added, seed ${seed}`, async (engine) => {
  const random = new Prng(seed);
  const { store, file } = open(engine);
  const model = new Map<string, string>();
  const nameOf = (row: { table: Table; key: Uint8Array }): string =>
    `${row.table}/${Buffer.from(row.key).toString("hex")}`;
  // A key and the same key with a zero byte have no other between them.
  const keyOf = (number: number): Buffer =>
    Buffer.from([number >>> 9, (number >>> 1) & 255, 0].slice(0, 2 + (number % 2)));

  let last = 0;
  for (let round = 0; round < scaled(60); round++) {
    const puts: EngineBatch["puts"][number][] = [];
    const put = (table: Table, number: number): void => {
      const value = Buffer.alloc(random.integer(2_400), `${round}.${puts.length} `);
      puts.push({ table, key: keyOf(number), value });
    };

    if (random.integer(5) === 0) put(Table.key, Math.max(0, last - random.integer(3)));
    for (let rows = random.integer(20); rows > 0; rows--) {
      last += 1 + random.integer(2);
      put(Table.key, last);
    }
    if (random.integer(5) === 0) put(Table.key, Math.max(0, last - random.integer(3)));
    if (random.integer(4) > 0) put(Table.meta, random.integer(4));
    if (random.integer(3) === 0) put(Table.lease, round);
    const deletes = Array.from({ length: random.integer(5) }, () => ({
      table: Table.key,
      key: keyOf(Math.max(0, last - random.integer(12))),
    }));

    await submit(store, { puts, deletes });
    for (const row of puts) model.set(nameOf(row), Buffer.from(row.value).toString());
    for (const row of deletes) model.delete(nameOf(row));
  }

  const found = new Map<string, string>();
  const pin = store.pin();
  pin.next((row) => found.set(nameOf(row), Buffer.from(row.value).toString()).size > 0);
  await store.close();

  assert.deepEqual(found, model);
  assert.equal(checkLmdbFile(file), undefined);
});
