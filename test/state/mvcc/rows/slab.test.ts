// The memory of evicted rows is freed, but never while someone may still read it.
import assert from "node:assert/strict";
import { test } from "node:test";
import { noLease } from "../../../../src/base/brand.ts";
import { Prng } from "../../../../src/base/prng.ts";
import { rowValue, toKeyValueSpans } from "../../../../src/protocol/proto/row.ts";
import { mainOfKey } from "../../../../src/state/mvcc/revision.ts";
import { PlacedChange } from "../../../../src/state/mvcc/rows/placedChange.ts";
import { RecentRows } from "../../../../src/state/mvcc/rows/recentRows.ts";
import { RowWriter, rowAt, rowOfStored } from "../../../../src/state/mvcc/rows/row.ts";
import type { Slab } from "../../../../src/state/mvcc/rows/slab.ts";
import { scaled } from "../../../support/scale.ts";
import { bytes } from "../support.ts";

const seed = Number(process.env.QUORLET_SEED ?? 1);

/** Every fifth row gets a slab of its own. */
const valueAt = (main: number): Buffer => Buffer.alloc(main % 5 === 0 ? 2_000 : 300, `${main} `);

function put(recent: RecentRows, writer: RowWriter, main: number): void {
  const head = { created: main, main, version: 1 };
  recent.append(main, 0, writer.put(head, toKeyValueSpans(bytes("key"), valueAt(main)), noLease));
}

test("evicted rows that nobody has read are freed, except in the slab that takes more rows", () => {
  const recent = new RecentRows(2, 0);
  const writer = new RowWriter(2_048);
  const slabs = new Set<Slab>();
  for (let main = 2; main < 100; main++) {
    put(recent, writer, main);
    slabs.add(writer.slab);
  }
  const kept = (): Slab[] => [...slabs].filter((slab) => slab.bytes.length > 0);

  recent.take(Number.POSITIVE_INFINITY, () => {});
  assert.equal(kept().length, slabs.size, "the batch still needs them");

  recent.flushed();
  assert.deepEqual(kept(), [writer.slab]);
});

test("steady writes leave no slabs to the garbage collector", () => {
  const recent = new RecentRows(2, 2_000);
  const writer = new RowWriter(8_192);
  const pair = toKeyValueSpans(bytes("key"), Buffer.alloc(1_000));
  const buffers = new Set<ArrayBufferLike>();

  for (let main = 2; main < 200; main++) {
    recent.append(main, 0, writer.put({ created: main, main, version: 1 }, pair, noLease));
    buffers.add(writer.slab.buffer);
    recent.take(Number.POSITIVE_INFINITY, () => {});
    recent.flushed();
  }

  const allocated = [...buffers].filter(({ byteLength }) => byteLength > 0);
  assert.equal(allocated.length, 1);
});

test("reads and events of small rows do not keep their slab, and never see a freed one", () => {
  const recent = new RecentRows(2, 0);
  const writer = new RowWriter(2_048);
  put(recent, writer, 2);
  const { slab } = writer;
  const change = new PlacedChange("put", "key", writer);
  const rows = [change.row, recent.get(2, 0) ?? assert.fail()];

  for (let main = 3; main < 100; main++) put(recent, writer, main);
  recent.take(Number.POSITIVE_INFINITY, () => {});
  recent.flushed();

  assert.equal(slab.bytes.length, 0);
  for (const row of rows) assert.deepEqual(Buffer.from(rowValue(row)), valueAt(2));
  assert.throws(() => change.row, /a row is read before its eviction/);
});

test("a row that is read again and again is no longer copied, and stays valid", () => {
  const recent = new RecentRows(2, 0);
  const writer = new RowWriter(2_048);
  put(recent, writer, 2);
  const { slab } = writer;
  const rows = Array.from({ length: 100 }, () => recent.get(2, 0) ?? assert.fail());

  const copies = rows.filter(({ buffer }) => buffer !== slab.buffer);
  assert.equal(copies.length, Math.ceil((4 * 2_048) / (rows[0]?.length ?? 0)));

  for (let main = 3; main < 100; main++) put(recent, writer, main);
  recent.take(Number.POSITIVE_INFINITY, () => {});
  recent.flushed();

  for (const row of rows) assert.deepEqual(Buffer.from(rowValue(row)), valueAt(2));
});

test("a peek neither copies a row nor keeps its slab", () => {
  const recent = new RecentRows(2, 0);
  const writer = new RowWriter(2_048);
  put(recent, writer, 2);
  const { slab } = writer;
  for (let i = 0; i < 100; i++) assert.equal(recent.peek(2, 0)?.buffer, slab.buffer);

  for (let main = 3; main < 100; main++) put(recent, writer, main);
  recent.take(Number.POSITIVE_INFINITY, () => {});
  recent.flushed();

  assert.equal(slab.bytes.length, 0);
});

test(`rows stay intact for their batch, and for readers after their eviction, seed ${seed}`, () => {
  const random = new Prng(seed);
  const recent = new RecentRows(2, 3_000);
  const writer = new RowWriter(2_048);
  const read: [main: number, row: Uint8Array][] = [];
  let batch: typeof read | undefined;
  const check = (rows: typeof read): void => {
    for (const [main, row] of rows) {
      assert.deepEqual(Buffer.from(rowValue(row)), valueAt(main), `row ${main}`);
    }
  };

  for (let main = 2; main < scaled(5_000); main++) {
    put(recent, writer, main);
    const earlier = main - random.integer(Math.min(10, main - 1));
    const action = random.integer(60);
    if (action === 0) {
      read.push([main, rowAt(writer)]);
    } else if (action === 1) {
      recent.drop(earlier, 0);
    } else if (action === 2) {
      const row = recent.get(earlier, 0);
      if (row !== undefined) read.push([earlier, row]);
    } else if (action === 3) {
      recent.visit({ main: earlier, sub: 0 }, (at, _, stored) => {
        read.push([at, rowOfStored(stored)]);
        return false;
      });
    } else if (action < 20 && batch === undefined) {
      batch = [];
      recent.take(1 + random.integer(30), ({ key, value }) =>
        batch?.push([mainOfKey(key), rowOfStored(value)]),
      );
    } else if (action < 20 && batch !== undefined) {
      check(batch);
      batch = undefined;
      recent.flushed();
    }
  }

  assert.ok(read.filter(([main]) => main < recent.first).length > 100);
  check(read);
});
