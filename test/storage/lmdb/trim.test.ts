// An emptied store gives its map back.
import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { test } from "node:test";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { type EngineBatch, Table } from "../../../src/storage/engine.ts";
import {
  defaultMapBytes,
  LmdbEngine,
  trimmedRowsMin,
} from "../../../src/storage/lmdb/lmdbEngine.ts";
import { engines } from "./storeFixture.ts";

const rowOf = (key: string) => ({
  table: Table.key,
  key: Buffer.from(key),
  value: Buffer.from(key),
});

for (const name of engines) {
  test(`${name}: trim releases the map once, and never during a batch or while pinned`, async (t) => {
    const directory = tempDir();
    const engine = new LmdbEngine({ engine: name, directory, mapBytes: defaultMapBytes });
    t.after(() => engine.close().then(() => rmSync(directory, { recursive: true })));
    const write = (batch: EngineBatch) =>
      new Promise((done) => engine.submit(batch, done)).then(assert.ifError);
    const rows = Array.from({ length: trimmedRowsMin }, (_, i) => rowOf(`k${i}`));

    await write({ puts: rows, deletes: [] });
    assert.equal(engine.trim(), false);

    await write({ puts: [], deletes: rows });
    const written = write({ puts: [rowOf("kept")], deletes: [] });
    assert.equal(engine.trim(), false);
    await written;

    const pin = engine.pin();
    assert.equal(engine.trim(), false);
    pin.close();

    assert.equal(engine.trim(), true);
    assert.equal(engine.trim(), false);

    await write({ puts: [rowOf("later")], deletes: [] });
    assert.equal(engine.rowCount(Table.key), 2);
  });
}
