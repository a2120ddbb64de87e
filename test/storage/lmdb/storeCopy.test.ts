// Defragmenting a store during writes gives the same rows in a smaller file.
import assert from "node:assert/strict";
import fs from "node:fs";
import path from "node:path";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { Prng } from "../../../src/base/prng.ts";
import { Scheduler } from "../../../src/member/scheduler.ts";
import { copyRowsMax, StoreCopy } from "../../../src/member/store/storeCopy.ts";
import { StoreLocks } from "../../../src/member/store/storeLocks.ts";
import { type Engine, type EngineBatch, Table } from "../../../src/storage/engine.ts";
import { type LmdbBackend, openLmdbBackend } from "../../../src/storage/lmdb/lmdbBackend.ts";
import type { IncomingStore } from "../../../src/storage/storeBackend.ts";
import { backendOptions, numbered, onEachEngine, submit } from "./storeFixture.ts";

type Done = (error: Error | undefined) => void;

const folder = tempDir();

function rowsOf(engine: Engine): string[] {
  const rows: string[] = [];
  for (const table of Object.values(Table)) {
    engine.scan({ table, from: Buffer.of(0) }, (key, value) => {
      const name = Buffer.from(key).toString("hex");
      const text = Buffer.from(value).toString("latin1");
      return rows.push(`${table}/${name}=${text}`) > 0;
    });
  }
  return rows;
}

/** A store that is told of only when what it was given is done. */
function watched(incoming: IncomingStore): { incoming: IncomingStore; settled(): Promise<void> } {
  let pending: Promise<void> = Promise.resolve();
  const begin = (start: (done: Done) => void, done: Done): void => {
    pending = new Promise((resolve) => {
      start((error) => {
        done(error);
        resolve();
      });
    });
  };
  return {
    incoming: {
      add: (rows, done) => begin((reported) => incoming.add(rows, reported), done),
      change: (batch, done) => begin((reported) => incoming.change(batch, reported), done),
      finish: (at, done) => begin((reported) => incoming.finish(at, reported), done),
      commit: (done) => begin((reported) => incoming.commit(reported), done),
      replace: (done) => begin((reported) => incoming.replace(reported), done),
      abandon: () => incoming.abandon(),
    },
    settled: () => pending,
  };
}

/**
 * Turns as a member makes them: a batch that `next` gives, unless the store rests, and beside it
 * the copy's.
 */
async function copied(
  backend: LmdbBackend,
  next: () => EngineBatch | undefined,
  onRejected: (error: Error) => void = (error) => assert.fail(error),
): Promise<void> {
  let isOver = false;
  let hasRested = false;
  const { incoming, settled } = watched(backend.begin());
  // So that a step ends by rows and bytes alone.
  const clock = { nowMs: () => 0 };
  const scheduler = new Scheduler({ clock, requestTurn() {} });
  const locks = new StoreLocks({
    isWriterIdle: () => true,
    isPinned: () => false,
    isReceiving: () => false,
  });
  const copy = new StoreCopy({
    engine: backend.engine,
    incoming,
    clock,
    scheduler,
    locks,
    fail: assert.fail,
  });

  const job = scheduler.job(function* () {
    const error = yield* copy.run();
    isOver = true;
    if (error !== undefined) onRejected(error);
  });

  job.start();
  while (!isOver) {
    const batch = locks.canWrite() ? next() : undefined;
    const written = batch && submit(backend.engine, batch);
    scheduler.turn();
    await written;
    if (batch !== undefined) copy.onBatch(batch);
    await settled();
    hasRested ||= !locks.canWrite();
  }

  assert.ok(hasRested);
}

onEachEngine(
  "defragmentation shrinks the file, and the store is intact after a restart",
  async (engine) => {
    const directory = path.join(folder, engine, "1", "store");
    const file = path.join(directory, "data.mdb");
    const backend = openLmdbBackend(backendOptions(directory, { engine }));
    const rows = numbered(0, 20_000, 200);
    for (let i = 0; i < rows.length; i += 4_000) {
      await submit(backend.engine, { puts: rows.slice(i, i + 4_000) });
    }
    await submit(backend.engine, {
      puts: numbered(0, 3, 5_000, Table.lease),
      deletes: rows.filter((_, i) => i % 4 > 0),
    });
    const before = { bytes: fs.statSync(file).size, rows: rowsOf(backend.engine) };
    assert.equal(before.rows.length, 5_003);

    await copied(backend, () => undefined);

    const { allocatedBytes, inUseBytes } = backend.engine.size();
    const bytes = fs.statSync(file).size;
    assert.ok(bytes < before.bytes / 2.5, `${before.bytes} to ${bytes} bytes`);
    assert.ok(allocatedBytes < 1.3 * inUseBytes, `${inUseBytes} of ${allocatedBytes} bytes in use`);
    assert.deepEqual(rowsOf(backend.engine), before.rows);

    await submit(backend.engine, { puts: numbered(30_000, 30_001, 10) });
    await backend.close();
    const again = openLmdbBackend(backendOptions(directory, { engine }));
    assert.equal(rowsOf(again.engine).length, 5_004);
    assert.deepEqual(fs.readdirSync(path.dirname(directory)), ["store"]);
    await again.close();
  },
);

for (const seed of [1, 2, 3]) {
  onEachEngine(
    `writes during defragmentation reach the new store, seed ${seed}`,
    async (engine) => {
      const random = new Prng(seed);
      const backend = openLmdbBackend(
        backendOptions(path.join(folder, engine, `random${seed}`, "store"), { engine }),
      );
      const model = new Map<string, string>();
      const notify = ({ puts, deletes }: EngineBatch): EngineBatch => {
        const nameOf = (row: { table: Table; key: Uint8Array }): string =>
          `${row.table}/${Buffer.from(row.key).toString("hex")}`;
        for (const row of puts) model.set(nameOf(row), Buffer.from(row.value).toString("latin1"));
        for (const row of deletes) model.delete(nameOf(row));
        return { puts, deletes };
      };
      const first = numbered(0, 6_000, 20);
      await submit(backend.engine, notify({ puts: first, deletes: [] }));
      await submit(backend.engine, notify({ puts: numbered(0, 50, 9, Table.lease), deletes: [] }));

      let appended = 6_000;
      let batches = 0;
      await copied(backend, () => {
        // As a member does: history grows at its end, is removed anywhere; other tables change
        // anywhere.
        const grown = random.integer(3 * copyRowsMax);
        const puts = [
          ...numbered(appended, appended + grown, random.integer(90)),
          ...numbered(random.integer(50), 60, 1 + random.integer(90), Table.lease),
          ...numbered(0, 1, batches, Table.meta),
        ];
        appended += grown;
        batches++;
        const deletes = [
          ...Array.from({ length: random.integer(400) }, () => random.integer(appended)).flatMap(
            (at) => numbered(at, at + 1, 0),
          ),
          ...numbered(random.integer(60), 60, 0, Table.lease).slice(0, 3),
        ];
        return notify({ puts, deletes });
      });

      assert.ok(batches > 3, `${batches} batches`);
      const want = [...model].map(([name, value]) => `${name}=${value}`).sort();
      assert.deepEqual(rowsOf(backend.engine).sort(), want);
      await backend.close();
    },
  );
}

onEachEngine(
  "defragmentation fails if its file cannot be opened, and the next start removes leftovers",
  async (engine, t) => {
    const directory = path.join(folder, engine, "faults", "store");
    const file = path.join(directory, "data.mdb");
    const backend = openLmdbBackend(backendOptions(directory, { engine }));
    await submit(backend.engine, { puts: numbered(0, 100, 10) });
    const before = rowsOf(backend.engine);

    const openSync = fs.openSync;
    const open = fs.promises.open;
    const check = (name: unknown): void => {
      if (name === file) throw new Error("EMFILE: too many open files");
    };
    const opened = [
      t.mock.method(fs, "openSync", (...args: Parameters<typeof openSync>) => {
        check(args[0]);
        return openSync(...args);
      }),
      t.mock.method(fs.promises, "open", async (...args: Parameters<typeof open>) => {
        check(args[0]);
        return open(...args);
      }),
    ];

    const rejections: string[] = [];
    await copied(
      backend,
      () => undefined,
      ({ message }) => void rejections.push(message),
    );
    assert.equal(rejections.length, 1);
    assert.match(rejections[0] ?? "", /EMFILE/);
    assert.deepEqual(rowsOf(backend.engine), before);

    for (const { mock } of opened) mock.restore();
    const removed = t.mock.method(fs, "rmSync", () => {
      throw new Error("EIO: cannot remove");
    });
    await copied(backend, () => undefined);
    assert.equal(removed.mock.callCount(), 1);
    removed.mock.restore();
    assert.deepEqual(rowsOf(backend.engine), before);

    await backend.close();
    const again = openLmdbBackend(backendOptions(directory, { engine }));
    assert.deepEqual(rowsOf(again.engine), before);
    assert.deepEqual(fs.readdirSync(path.dirname(directory)), ["store"]);
    await again.close();
  },
);

onEachEngine("an empty store can be defragmented", async (engine) => {
  const backend = openLmdbBackend(
    backendOptions(path.join(folder, engine, "empty", "store"), { engine }),
  );
  await copied(backend, () => undefined);
  assert.deepEqual(rowsOf(backend.engine), []);
  await backend.close();
});
