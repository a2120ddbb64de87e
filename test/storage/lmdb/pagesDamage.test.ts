// Pages corrupted after startup cause a storage error that names the table, never an assertion
// failure or an oversized allocation.
import assert from "node:assert/strict";
import fs from "node:fs";
import path from "node:path";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { Prng } from "../../../src/base/prng.ts";
import { Table } from "../../../src/storage/engine.ts";
import { EngineFault } from "../../../src/storage/engineFault.ts";
import { LmdbEngine } from "../../../src/storage/lmdb/lmdbEngine.ts";
import { scanLmdbFile } from "../../../src/storage/lmdb/lmdbScan.ts";
import { scaled } from "../../support/scale.ts";
import { numbered, onEachEngine, submit } from "./storeFixture.ts";

const folder = tempDir();
const seed = Number(process.env.QUORLET_SEED ?? 1);
const pageBytes = 4096;
const rounds = scaled(800);

onEachEngine(
  "random bytes in a page cause an EngineFault or have no effect",
  async (engineName, t) => {
    t.diagnostic(`seed ${seed}`);
    const random = new Prng(seed);
    const directory = path.join(folder, engineName);
    const engine = new LmdbEngine({ engine: engineName, directory, mapBytes: 1 << 20 });
    const puts = [
      ...numbered({ from: 0, to: 600, valueBytes: 120 }),
      ...numbered({ from: 600, to: 640, valueBytes: 9_000 }),
      ...numbered({ from: 640, to: 642, valueBytes: 40_000 }),
    ];
    await submit(engine, { puts });
    await engine.close();

    const whole = fs.readFileSync(path.join(directory, "data.mdb"));
    const file = path.join(directory, "harmed");
    fs.writeFileSync(file, whole);
    const fd = fs.openSync(file, "r+");

    let faults = 0;
    for (let round = 0; round < rounds; round++) {
      const at = damagedAt(random, whole.length);
      const noise = Buffer.from(
        Array.from({ length: 1 + random.integer(6) }, () => noiseByte(random)),
      );
      fs.writeSync(fd, noise, 0, noise.length, at);

      try {
        scanLmdbFile(file, { table: Table.key, isChecked: false }, () => true);
      } catch (error) {
        if (!(error instanceof EngineFault)) {
          throw new Error(`round ${round}, at ${at}`, { cause: error });
        }
        faults++;
      }

      fs.writeSync(fd, whole, at, Math.min(noise.length, whole.length - at), at);
      fs.ftruncateSync(fd, whole.length);
    }
    fs.closeSync(fd);

    assert.ok(faults > rounds / 20, `${faults} of ${rounds}`);
  },
);

/** Mostly where a page says what is in it. */
function damagedAt(random: Prng, fileBytes: number): number {
  if (random.oneIn(4)) return random.integer(fileBytes);
  const page = pageBytes * random.integer(fileBytes / pageBytes);
  return page + random.integer(random.oneIn(2) ? 160 : pageBytes);
}

const noiseByte = (random: Prng): number => (random.oneIn(3) ? 0xff : random.integer(256));
