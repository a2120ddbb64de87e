// LMDB makes a file of the system's pages: 4 KiB on most machines, 16 KiB on Apple chips and on a
// Raspberry Pi 5. It keeps the page size that it finds, so an empty file with larger pages
// simulates such a machine.
import assert from "node:assert/strict";
import fs from "node:fs";
import path from "node:path";
import { test } from "node:test";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { Table } from "../../../src/storage/engine.ts";
import type { EngineName } from "../../../src/storage/engineNames.ts";
import { openLmdbBackend } from "../../../src/storage/lmdb/lmdbBackend.ts";
import { checkLmdbFile } from "../../../src/storage/lmdb/lmdbCheck.ts";
import {
  integerKeys,
  metaMagic,
  PageFlag,
  type PageLayout,
  pageLayouts,
} from "../../../src/storage/lmdb/lmdbPages.ts";
import { backendOptions, engines, numbered, submit } from "./storeFixture.ts";

const folder = tempDir();

/** Offsets within the meta data, and within a database record. lmdbPages.ts has the drawing. */
const metaOffset = { version: 4, mapBytes: 16, freePages: 24, names: 72, lastPage: 120 };
const recordOffset = { pageBytes: 0, flags: 4, root: 40, end: 48 };

/** Both meta pages of a file without rows, as LMDB writes them. */
function emptyStore(pageBytes: number, form: PageLayout): Buffer {
  const file = Buffer.alloc(2 * pageBytes);
  for (const number of [0, 1]) {
    const page = number * pageBytes;
    file.writeUInt32LE(number, page);
    file.writeUInt16LE(PageFlag.meta, page + form.flagsOffset);

    const meta = page + form.headBytes;
    file.writeUInt32LE(metaMagic, meta);
    file.writeUInt32LE(form.version, meta + metaOffset.version);
    file.writeUInt32LE(1 << 20, meta + metaOffset.mapBytes);
    file.writeUInt32LE(1, meta + metaOffset.lastPage);

    const freePages = meta + metaOffset.freePages;
    file.writeUInt32LE(pageBytes, freePages + recordOffset.pageBytes);
    file.writeUInt16LE(integerKeys, freePages + recordOffset.flags);
    // An empty database has a root with all bits set.
    for (const record of [freePages, meta + metaOffset.names]) {
      file.fill(0xff, record + recordOffset.root, record + recordOffset.end);
    }
  }
  return file;
}

const cases = engines.flatMap((engine) =>
  [4096, 16_384, 32_768].map((pageBytes) => ({ engine, pageBytes })),
);
const formOf = (engine: EngineName): PageLayout => pageLayouts[engine === "lmdb" ? 1 : 0];

for (const { engine, pageBytes } of cases) {
  test(`${engine}: a store with ${pageBytes}-byte pages reports its size, grows and passes the check`, async () => {
    const directory = path.join(folder, engine, String(pageBytes), "store");
    const file = path.join(directory, "data.mdb");
    fs.mkdirSync(directory, { recursive: true });
    fs.writeFileSync(file, emptyStore(pageBytes, formOf(engine)));

    const backend = openLmdbBackend(backendOptions(directory, { engine }));
    for (let from = 0; from < 6_000; from += 1_500) {
      // Many values that fit within a page, and one that needs pages of its own.
      await submit(backend.engine, { puts: numbered({ from, to: from + 1_499, valueBytes: 300 }) });
      await submit(backend.engine, {
        puts: numbered({ from: from + 1_499, to: from + 1_500, valueBytes: 100_000 }),
      });
    }

    const { allocatedBytes, inUseBytes } = backend.engine.size();
    assert.equal(allocatedBytes, fs.statSync(file).size);
    const valueBytes = 6_000 * 300 + 4 * 100_000;
    assert.ok(inUseBytes > valueBytes && inUseBytes <= allocatedBytes, `${inUseBytes}`);

    let count = 0;
    backend.engine.scan({ table: Table.key, from: Buffer.alloc(0) }, () => {
      count++;
      return true;
    });
    assert.equal(count, 6_000);
    await backend.close();

    const pageBytesAt = formOf(engine).headBytes + metaOffset.freePages + recordOffset.pageBytes;
    assert.equal(fs.readFileSync(file).readUInt32LE(pageBytesAt), pageBytes, "LMDB kept the pages");
    assert.equal(checkLmdbFile(file), undefined);

    const again = openLmdbBackend(backendOptions(directory, { engine }));
    assert.equal(again.engine.rowCount(Table.key), 6_000);
    assert.equal(again.engine.size().allocatedBytes, allocatedBytes);
    await again.close();
  });
}
