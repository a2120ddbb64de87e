// States whose index was built by a survey, or from arriving rows, beside one that never stopped.
import assert from "node:assert/strict";
import fs from "node:fs";
import path from "node:path";
import { test } from "node:test";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { copyBytes } from "../../../src/base/bytes.ts";
import { silentLog } from "../../../src/base/ports.ts";
import { Prng } from "../../../src/base/prng.ts";
import { unreadMessagesMax } from "../../../src/server/host/checkThread.ts";
import { surveyStore } from "../../../src/server/host/storeSurvey.ts";
import { Applier, type ApplierOptions } from "../../../src/state/apply/applier.ts";
import { ArrivingState } from "../../../src/state/apply/arrivingState.ts";
import { groupKeyBytesMax } from "../../../src/state/mvcc/index/rowHeads.ts";
import type { TableRow } from "../../../src/storage/engine.ts";
import { defaultMapBytes, LmdbEngine } from "../../../src/storage/lmdb/lmdbEngine.ts";
import { drawCommand, smallLongDeletes as longDeletes } from "../../state/apply/drawnCommands.ts";
import { command, Machine, show } from "../../state/apply/support.ts";
import { scaled } from "../../support/scale.ts";

const seed = Number(process.env.QUORLET_SEED ?? 1);
const folder = tempDir();

function rowsOf({ disk }: Machine): TableRow[] {
  const rows: TableRow[] = [];
  const pin = disk.engine.pin();
  pin.next(
    ({ table, key, value }) =>
      rows.push({ table, key: copyBytes(key), value: copyBytes(value) }) > 0,
  );
  pin.close();
  return rows;
}

async function fileOf(machine: Machine): Promise<string> {
  const directory = fs.mkdtempSync(path.join(folder, "store-"));
  const engine = new LmdbEngine({ directory, mapBytes: defaultMapBytes });
  assert.ifError(
    await new Promise((done) => engine.submit({ puts: rowsOf(machine), deletes: [] }, done)),
  );
  await engine.close();
  return path.join(directory, "data.mdb");
}

const survey = (file: string) => surveyStore(file, silentLog, () => {});

function arrive(machine: Machine, random: Prng): ApplierOptions {
  const state = new ArrivingState();
  const rows = rowsOf(machine);
  while (rows.length > 0) state.add(rows.splice(0, 1 + random.integer(600)));
  while (state.step());
  return state.parts;
}

test("an index built by the check thread gives the same results after crashes during compactions and large deletions", async () => {
  const random = new Prng(seed);
  const crashing = new Machine({ longDeletes });
  const running = new Machine();
  const onProgress = () => assert.fail("the rows were read again");

  for (let round = 0; round < scaled(10); round++) {
    const endsAhead = round % 2 === 0;
    for (let i = 0; i < 200 || crashing.applier.store.isPartlyWritten !== endsAhead; i++) {
      const next = drawCommand(random, running.applier.revision);
      assert.equal(show(crashing.do(next)), show(running.do(next)), `seed ${seed}, round ${round}`);
      crashing.applier.store.settle();
      crashing.applier.store.sweep(10);
      if (random.oneIn(10)) crashing.flush();
    }

    crashing.disk.crash();
    const built =
      round % 5 === 3
        ? { builder: await survey(await fileOf(crashing)) }
        : arrive(crashing, random);
    crashing.applier = Applier.open(crashing.disk.engine, { ...built, longDeletes, onProgress });
    for (const entry of crashing.log) crashing.applier.apply(entry, false);

    for (const { id } of running.applier.lessor.all()) {
      assert.deepEqual(crashing.applier.lessor.listKeys(id), running.applier.lessor.listKeys(id));
    }
  }
});

test("a damaged or missing file yields no index", async () => {
  const machine = new Machine();
  machine.apply(command.put("a", "first"), command.put("b", "second"));
  machine.flush();
  const file = await fileOf(machine);
  const whole = fs.readFileSync(file);
  const at = whole.indexOf("second");

  for (const bytes of [whole.with(at, 0), whole.subarray(0, 8_192)]) {
    fs.writeFileSync(file, bytes);
    assert.equal(await survey(file), undefined);
  }

  assert.equal(await survey(`${file}.missing`), undefined);
});

test("all messages arrive when their number exceeds the unread message limit", async () => {
  const machine = new Machine();
  const count = unreadMessagesMax + 2;
  for (let i = 0; i < count; i++) machine.apply(command.put(`${i}`.padEnd(groupKeyBytesMax)));
  machine.flush();

  assert.equal((await survey(await fileOf(machine)))?.rows, count);
});
