// The rows of a snapshot: valid ones round-trip, and all others are rejected.
import assert from "node:assert/strict";
import test from "node:test";
import { Prng } from "../../../src/base/prng.ts";
import { chunkBytesMax } from "../../../src/member/peer/messages.ts";
import {
  ChunksToRows,
  RowsFault,
  RowsToChunks,
} from "../../../src/member/snapshots/snapshotRows.ts";
import { type EngineBatch, Table, type TableRow } from "../../../src/storage/engine.ts";
import { MemoryEngine } from "../../../src/storage/memory/memoryEngine.ts";

async function engineWith(puts: EngineBatch["puts"]): Promise<MemoryEngine> {
  const engine = new MemoryEngine({ defer: (run) => setImmediate(run) });
  await new Promise((done) => engine.submit({ puts, deletes: [] }, done));
  return engine;
}

test("rows of all sizes are reassembled incrementally from chunks split at any offset", async () => {
  const random = new Prng(7);
  const sizes = [0, 1, 7, 300, chunkBytesMax - 9, chunkBytesMax, 3 * chunkBytesMax + 5];
  const puts = Array.from({ length: 400 }, (_, i) => ({
    table: (i % 2 === 0 ? Table.key : Table.lease) as Table,
    key: Buffer.from(`key ${String(i).padStart(1 + random.integer(400), "0")}`),
    value: Buffer.alloc(i < 30 ? (sizes[i % sizes.length] ?? 0) : random.integer(2_000), i),
  }));
  const engine = await engineWith(puts);
  const source = new RowsToChunks(engine.pin());
  const sink = new ChunksToRows();

  const rows: TableRow[] = [];
  while (!source.isEnded) {
    const chunk = source.next(1 + random.integer(50));
    if (chunk === undefined) continue;
    assert.ok(chunk.length <= chunkBytesMax);
    sink.push(chunk);
    for (let row = sink.next(); row !== undefined; row = sink.next()) rows.push(row);
    assert.ok(sink.isDrained);
  }

  assert.ok(sink.isBetweenRows);
  assert.deepEqual(sink.totals, source.totals);
  assert.equal(rows.length, puts.length);

  const expected: TableRow[] = [];
  engine.pin().next((row) => expected.push(row) > 0);
  const plain = ({ table, key, value }: TableRow) => [table, Buffer.from(key), Buffer.from(value)];
  assert.deepEqual(rows.map(plain), expected.map(plain));
});

function rowHead({
  table,
  keyBytes,
  valueBytes,
}: Record<"table" | "keyBytes" | "valueBytes", number>): Buffer {
  const head = Buffer.alloc(7);
  head[0] = table;
  head.writeUInt16LE(keyBytes, 1);
  head.writeUInt32LE(valueBytes, 3);
  return head;
}

for (const { name, head } of [
  { name: "of an unknown table", head: rowHead({ table: 6, keyBytes: 1, valueBytes: 0 }) },
  { name: "without a key", head: rowHead({ table: 1, keyBytes: 0, valueBytes: 0 }) },
  { name: "with a key above the bound", head: rowHead({ table: 1, keyBytes: 512, valueBytes: 0 }) },
  { name: "that claims 4 GiB", head: rowHead({ table: 1, keyBytes: 1, valueBytes: 0xffffffff }) },
]) {
  test(`a row ${name} is rejected, whether in one chunk or two`, () => {
    const whole = new ChunksToRows();
    whole.push(Buffer.concat([head, Buffer.alloc(20)]));
    assert.throws(() => whole.next(), RowsFault);

    const cut = new ChunksToRows();
    cut.push(head.subarray(0, 5));
    assert.equal(cut.next(), undefined);
    assert.ok(!cut.isBetweenRows);
    cut.push(Buffer.concat([head.subarray(5), Buffer.alloc(20)]));
    assert.throws(() => cut.next(), RowsFault);
  });
}
