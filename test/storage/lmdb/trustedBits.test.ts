// What LMDB takes on trust and acts on before it reads a row: kinds of pages, kinds of rows, names
// of tables. One bit of it may end the process, or hide a table; a start finds each.
import assert from "node:assert/strict";
import fs from "node:fs";
import path from "node:path";
import { test } from "node:test";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { Table } from "../../../src/storage/engine.ts";
import { EngineFault } from "../../../src/storage/engineFault.ts";
import type { EngineName } from "../../../src/storage/engineNames.ts";
import { loadAddon } from "../../../src/storage/lmdb/engineChoice.ts";
import { openLmdbBackend } from "../../../src/storage/lmdb/lmdbBackend.ts";
import { checkLmdbFile } from "../../../src/storage/lmdb/lmdbCheck.ts";
import { readMeta } from "../../../src/storage/lmdb/lmdbPages.ts";
import { frameRow, RowPacker } from "../../../src/storage/lmdb/lmdbRows.ts";
import { scanLmdbFile } from "../../../src/storage/lmdb/lmdbScan.ts";
import { ownerTableName, tableNames } from "../../../src/storage/tables.ts";
import { backendOptions, engines, numbered, submit } from "./storeFixture.ts";

const folder = tempDir();

// The formats of the packages differ, and so does what LMDB makes of each bit.
for (const engine of engines) await testBits(engine);

async function testBits(engine: EngineName): Promise<void> {
  const directory = path.join(folder, engine, "store");
  const file = path.join(directory, "data.mdb");
  const backend = openLmdbBackend(backendOptions(directory, { engine }));
  // The rows must need a branch page and an overflow page with any page size.
  const scale = (readMeta(fs.readFileSync(file))?.pageBytes ?? 0) / 4096;
  const lease = numbered({ from: 0, to: 2, valueBytes: 9, table: Table.lease });
  await submit(backend.engine, {
    puts: [
      ...numbered({ from: 0, to: 30, valueBytes: 200 * scale }),
      ...numbered({ from: 50, to: 51, valueBytes: 9_000 * scale }),
      ...lease,
    ],
  });
  await submit(backend.engine, {
    puts: numbered({ from: 0, to: 1, valueBytes: 8, table: Table.meta }),
    deletes: numbered({ from: 3, to: 4, valueBytes: 0 }),
  });
  await backend.close();

  const whole = fs.readFileSync(file);
  const { layout, pageBytes } = readMeta(whole) ?? assert.fail("no meta page");
  const pages = Array.from({ length: whole.length / pageBytes }, (_, i) => i * pageBytes);

  /** Whether the check detects these bytes, written at `at`, as damage. */
  function isDetected(at: number, bytes: Buffer): boolean {
    const fd = fs.openSync(file, "r+");
    try {
      fs.writeSync(fd, bytes, 0, bytes.length, at);
      return checkLmdbFile(file) !== undefined;
    } finally {
      fs.writeSync(fd, whole, at, bytes.length, at);
      fs.closeSync(fd);
    }
  }

  /** Bits of `count` bytes that may change unnoticed. */
  function unnoticed(at: number, count: number): string[] {
    const missed: string[] = [];
    for (let bit = 0; bit < 8 * count; bit++) {
      const byte = at + (bit >>> 3);
      const flipped = Buffer.of((whole[byte] ?? 0) ^ (1 << (bit & 7)));
      if (!isDetected(byte, flipped)) missed.push(`bit ${bit & 7} of byte ${byte}`);
    }
    return missed;
  }

  // The others are free, or of an older state.
  const used = pages.slice(2).filter((page) => unnoticed(page, 1).length === 0);

  const u16 = (at: number): number => whole.readUInt16LE(at);
  const kindOf = (page: number): number => u16(page + layout.flagsOffset);
  /** The end of the offsets of nodes, from the start of the page. */
  const lowerOf = (page: number): number =>
    u16(page + layout.flagsOffset + 2) + layout.nodeOffsetBase;

  /** Where the nodes of a leaf or branch are. */
  const nodesOf = (page: number): number[] =>
    Array.from(
      { length: (lowerOf(page) - layout.headBytes) / 2 },
      (_, i) => page + u16(page + layout.headBytes + 2 * i) + layout.nodeOffsetBase,
    );

  const kind = { branch: 1, leaf: 2, overflow: 4 };
  const leaves = used.filter((page) => kindOf(page) === kind.leaf);
  const isName = (node: number): boolean => u16(node + 4) === 2;
  const namesPage = leaves.find((page) => nodesOf(page).some(isName)) ?? 0;

  test(`${engine}: the check detects any flipped bit in a page's flags`, () => {
    assert.equal(checkLmdbFile(file), undefined);

    for (const each of Object.values(kind)) {
      const those = used.filter((page) => kindOf(page) === each);
      assert.ok(those.length > 0, `kind ${each}`);
      for (const page of those) assert.deepEqual(unnoticed(page + layout.flagsOffset, 2), []);
    }
  });

  test(`${engine}: the check detects any flipped bit in a row's flags`, () => {
    const flags = new Set<number>();
    // Of a full page, the ends.
    const nodes = leaves.flatMap((page) => [
      ...nodesOf(page).slice(0, 2),
      ...nodesOf(page).slice(-1),
    ]);

    for (const node of nodes) {
      flags.add(u16(node + 4));
      assert.deepEqual(unnoticed(node + 4, 2), []);
    }

    assert.deepEqual([...flags].sort(), [0, 1, 2], "rows, long rows, tables");
  });

  test(`${engine}: a page scan detects flags that were damaged after the check`, () => {
    const rows = leaves.filter((page) => nodesOf(page).length > 8);
    assert.ok(rows.length > 0);

    for (const at of rows.flatMap((page) => [
      page + layout.flagsOffset,
      (nodesOf(page)[0] ?? 0) + 4,
    ])) {
      for (let bit = 0; bit < 16; bit++) {
        const damaged = path.join(folder, "harmed");
        const image = Buffer.from(whole);
        image.writeUInt16LE(u16(at) ^ (1 << bit), at);
        fs.writeFileSync(damaged, image);

        const read = () => scanLmdbFile(damaged, { table: Table.key, isChecked: true }, () => true);
        assert.throws(read, EngineFault, `bit ${bit} from byte ${at}`);
      }
    }
  });

  test(`${engine}: a row length above 2 GiB is damage, even in a larger file`, () => {
    const longRow = leaves.flatMap(nodesOf).find((node) => u16(node + 4) === 1) ?? 0;
    const image = Buffer.from(whole);
    image.writeUInt32LE(2 ** 31, longRow);
    const damaged = path.join(folder, "sparse");
    fs.writeFileSync(damaged, image);
    fs.truncateSync(damaged, 2 ** 32);

    assert.equal(checkLmdbFile(damaged)?.reason, "invalid length of a row");
    const read = () => scanLmdbFile(damaged, { table: Table.key, isChecked: true }, () => true);
    assert.throws(read, EngineFault);

    fs.rmSync(damaged);
  });

  test(`${engine}: the check detects a damaged table name`, () => {
    const names = nodesOf(namesPage);
    assert.equal(names.length, Object.keys(tableNames).length + 1);
    for (const node of names) assert.deepEqual(unnoticed(node + 8, u16(node + 6)), []);
  });

  test(`${engine}: the check detects a transaction ID that is too large or in the wrong meta page`, () => {
    for (const at of [0, pageBytes].map((page) => page + layout.headBytes + 128)) {
      const missed = unnoticed(at, 8).map((bit) => Number(bit.split(" ").at(-1)) - at);
      assert.ok(!missed.includes(7), "more than a number counts");
      assert.ok(isDetected(at, Buffer.of((whole[at] ?? 0) ^ 1)), "out of turn");
    }
  });

  test(`${engine}: the check detects a table record that extends beyond its page`, () => {
    const page = Buffer.from(whole.subarray(namesPage, namesPage + pageBytes));
    const upperAt = layout.flagsOffset + 4;
    const nodes = nodesOf(namesPage);
    const from = u16(namesPage + upperAt) + layout.nodeOffsetBase;
    const last = Math.max(...nodes) - namesPage;

    // What a long row takes in its page is shorter than a record, which has 48 bytes.
    const less = 48 - layout.overflowReferenceBytes;
    page.writeUInt16LE(3, last + 4);
    page.copyWithin(from + less, from, pageBytes - less);
    page.writeUInt16LE(from + less - layout.nodeOffsetBase, upperAt);
    for (const [i, node] of nodes.entries()) {
      const at = node - namesPage + less - layout.nodeOffsetBase;
      page.writeUInt16LE(at, layout.headBytes + 2 * i);
    }

    assert.ok(isDetected(namesPage, page));
  });

  /** A store with these tables, made one after another; `withRow` has one row. */
  function makeTables(names: readonly string[], withRow?: string): string {
    const made = fs.mkdtempSync(path.join(folder, "made-"));
    const env = loadAddon(engine).open({ directory: made, mapBytes: 1 << 20 });
    for (const name of names) {
      const table = env.openTable(name);
      if (name !== withRow) continue;
      const row = { table: Table.meta, key: Buffer.of(1), value: Buffer.of(2) };
      env.writeNow((put) => put(table, row.key, frameRow(new RowPacker().pack(row))));
    }
    env.close();
    return made;
  }

  const all = Object.values(tableNames);

  test(`${engine}: a store opens after a crash during table creation`, async () => {
    for (let count = 0; count <= all.length; count++) {
      const store = makeTables(all.slice(0, count));
      const opened = openLmdbBackend(backendOptions(store, { engine, mayRebuild: false }));
      await submit(opened.engine, { puts: numbered({ from: 0, to: 3, valueBytes: 10 }) });
      await opened.close();
    }
  });

  test(`${engine}: an initialized store with a missing table is reported as damaged`, () => {
    const what = (names: readonly string[], withRow?: string): string | undefined =>
      checkLmdbFile(path.join(makeTables(names, withRow), "data.mdb"))?.reason;
    const fewer = all.filter((name) => name !== "lease");

    assert.equal(what(fewer, "meta"), "table lease is missing");
    assert.equal(what([...fewer, ownerTableName]), "table lease is missing");
    assert.equal(what([...all, "leasf"]), 'unknown table "leasf"');
    assert.equal(what([...all, ownerTableName], "meta"), undefined);
  });
}
