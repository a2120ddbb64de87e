// Rows that are found without a copy equal LMDB's, and damaged ones are never returned.

import assert from "node:assert/strict";
import fs from "node:fs";
import path from "node:path";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { openLmdbBackend } from "../../../src/storage/lmdb/lmdbBackend.ts";
import { readMeta } from "../../../src/storage/lmdb/lmdbPages.ts";
import { backendOptions, numbered, onEachEngine, submit } from "./storeFixture.ts";

onEachEngine("a page lookup returns the stored value or nothing", async (name) => {
  const directory = path.join(tempDir(), "store");
  // A store that has waited for the disk takes other paths.
  const cold = { mode: "never", memoryBytes: 0 } as const;
  const backend = openLmdbBackend(backendOptions(directory, { engine: name, cold }));
  const { engine } = backend;

  const found = (rows: ReturnType<typeof numbered>, options: { isScattered?: true } = {}): number =>
    rows.filter(({ key, value }) => {
      const peeked = engine.peekKeyRow?.(key, options.isScattered);
      assert.ok(peeked === undefined || Buffer.compare(peeked, value) === 0);
      return peeked !== undefined;
    }).length;

  const file = path.join(directory, "data.mdb");
  const pageBytes = readMeta(fs.readFileSync(file))?.pageBytes ?? assert.fail("no meta page");
  const small = numbered({ from: 0, to: 10_000, valueBytes: (100 * pageBytes) / 4096 });
  const large = numbered({ from: 10_000, to: 10_003, valueBytes: 70_000 });
  const marker = Buffer.from("this row will be damaged");
  const damaged = numbered({ from: 10_003, to: 10_004, valueBytes: 1 }).map((row) => ({
    ...row,
    value: marker,
  }));

  const longMarker = Buffer.from("this row has pages of its own");
  const damagedLong = numbered({ from: 10_004, to: 10_005, valueBytes: 1 }).map((row) => ({
    ...row,
    value: Buffer.concat([Buffer.alloc(40_000), longMarker]),
  }));
  const long = numbered({ from: 20_000, to: 20_300, valueBytes: 2 * pageBytes });

  assert.equal(found(small), 0);

  await submit(engine, { puts: [...small, ...large, ...damaged, ...damagedLong, ...long] });
  const fd = fs.openSync(file, "r+");
  for (const text of [marker, longMarker]) {
    fs.writeSync(fd, "T", fs.readFileSync(file).indexOf(text));
  }
  fs.closeSync(fd);

  assert.equal(found(small), 10_000);
  assert.equal(found(small.toReversed()), 10_000);
  assert.equal(found(large), 0);
  for (const row of [...damaged, ...damagedLong]) {
    if (name === "lmdb") assert.throws(() => found([row]), { name: "EngineFault" });
    else assert.equal(found([row]), 0);
  }
  assert.equal(found(long.flatMap((_, i) => long[(i * 131) % long.length] ?? [])), 300);

  const scattered = small.flatMap((_, i) => small[(i * 3_571) % small.length] ?? []);
  assert.equal(found([...scattered, ...long, ...large]), 10_300);
  assert.equal(found([...scattered, ...large, ...damaged], { isScattered: true }), 10_000);

  await submit(engine, { puts: [], deletes: small.slice(0, 10) });
  assert.equal(found(small), 9_990);
  await backend.close();
});
