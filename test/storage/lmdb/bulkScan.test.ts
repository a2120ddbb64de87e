// A scan that reads the pages of the file returns the same rows as LMDB, at a bounded cost.
import assert from "node:assert/strict";
import fs from "node:fs";
import path from "node:path";
import { test } from "node:test";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { Prng } from "../../../src/base/prng.ts";
import { type ScanRange, Table } from "../../../src/storage/engine.ts";
import { LmdbEngine } from "../../../src/storage/lmdb/lmdbEngine.ts";
import { PageReader } from "../../../src/storage/lmdb/pageReader.ts";
import { numbered, onEachEngine, submit } from "./storeFixture.ts";

const folder = tempDir();
const seed = Number(process.env.QUORLET_SEED ?? 1);

onEachEngine(`a bulk scan starts at any key and sees every batch, seed ${seed}`, async (engine) => {
  const random = new Prng(seed);
  const store = new LmdbEngine({ engine, directory: path.join(folder, engine), mapBytes: 1 << 20 });
  const rowsOf = (range: ScanRange): string[] => {
    const rows: string[] = [];
    store.scan(range, (key, value) => rows.push(Buffer.concat([key, value]).toString("hex")) < 9);
    return rows;
  };
  const keyOf = (number: number): Uint8Array =>
    numbered({ from: number, to: number + 1, valueBytes: 0 })[0]?.key ?? Buffer.of(0);

  for (let end = 1_500; end <= 4_500; end += 1_500) {
    const gap = random.integer(end - 200);
    const puts = [
      ...numbered({ from: end - 1_500, to: end, valueBytes: 900 }),
      ...numbered({ from: gap + 100, to: gap + 103, valueBytes: 40_000 }),
    ];
    await submit(store, { puts, deletes: numbered({ from: gap, to: gap + 90, valueBytes: 0 }) });

    const starts = Array.from({ length: 60 }, () => random.integer(end));
    for (const from of [0, gap, gap + 98, end - 1, end, ...starts]) {
      const range = {
        table: Table.key,
        from: keyOf(from),
        to: keyOf(from + 1 + random.integer(20)),
      };
      assert.deepEqual(rowsOf({ ...range, isBulk: true }), rowsOf(range), `from ${from}`);
    }
  }
  await store.close();
});

test("reading the pages of a file in random order reads little more than twice its size", (t) => {
  const pages = 2_048;
  const pageBytes = 4_096;
  const file = path.join(folder, "pages");
  const bytes = Buffer.alloc(pages * pageBytes);
  for (let page = 0; page < pages; page++) bytes.writeUInt32LE(page, page * pageBytes);
  fs.writeFileSync(file, bytes);
  const reader = new PageReader(fs.openSync(file, "r"));
  const reads = t.mock.method(fs, "readSync");

  for (let i = 0; i < pages; i++) {
    const page = (i * 577) % pages;
    assert.equal(reader.read(page * pageBytes, pageBytes).readUInt32LE(), page);
  }

  const total = reads.mock.calls.reduce((sum, { result = 0 }) => sum + result, 0);
  fs.closeSync(reader.fd);
  assert.ok(total >= bytes.length && total < 2.1 * bytes.length, `${total} bytes`);
});
