// Defragmenting a store during writes gives the same rows in a smaller file.
import assert from "node:assert/strict";
import fs from "node:fs";
import path from "node:path";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import type { Clock } from "../../../src/base/ports.ts";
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

/** Wraps a store, so that a test can wait until its last operation has ended. */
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

/** Prepares the copy of a store that has no other readers, on a scheduler that the test turns. */
function prepareCopy(engine: Engine, incoming: IncomingStore, clock: Clock) {
  const scheduler = new Scheduler({ clock, requestTurn() {} });
  const locks = new StoreLocks({
    isWriterIdle: () => true,
    isPinned: () => false,
    isReceiving: () => false,
  });
  const copy = new StoreCopy({ engine, incoming, clock, scheduler, locks, fail: assert.fail });
  return { scheduler, locks, copy };
}

/**
 * Defragments a store. As in a member, each turn takes a step of the copy, and also writes the
 * batch that `next` returns unless the copy has paused the writes.
 */
async function copied(
  backend: LmdbBackend,
  next: () => EngineBatch | undefined,
  onRejected: (error: Error) => void = (error) => assert.fail(error),
): Promise<void> {
  let isOver = false;
  let hasPausedWrites = false;
  const { incoming, settled } = watched(backend.begin());
  // The clock stands still, so only rows and bytes end a step.
  const { scheduler, locks, copy } = prepareCopy(backend.engine, incoming, { nowMs: () => 0 });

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
    hasPausedWrites ||= !locks.canWrite();
  }

  assert.ok(hasPausedWrites);
}

onEachEngine(
  "defragmentation shrinks the file, and the store is intact after a restart",
  async (engine) => {
    const directory = path.join(folder, engine, "1", "store");
    const file = path.join(directory, "data.mdb");
    const backend = openLmdbBackend(backendOptions(directory, { engine }));
    const rows = numbered({ from: 0, to: 20_000, valueBytes: 200 });
    for (let i = 0; i < rows.length; i += 4_000) {
      await submit(backend.engine, { puts: rows.slice(i, i + 4_000) });
    }
    await submit(backend.engine, {
      puts: numbered({ from: 0, to: 3, valueBytes: 5_000, table: Table.lease }),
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

    await submit(backend.engine, { puts: numbered({ from: 30_000, to: 30_001, valueBytes: 10 }) });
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
      const first = numbered({ from: 0, to: 6_000, valueBytes: 20 });
      await submit(backend.engine, notify({ puts: first, deletes: [] }));
      const leaseRows = numbered({ from: 0, to: 50, valueBytes: 9, table: Table.lease });
      await submit(backend.engine, notify({ puts: leaseRows, deletes: [] }));

      let appended = 6_000;
      let batches = 0;
      await copied(backend, () => {
        // As a member does: history grows at its end, is removed anywhere; other tables change
        // anywhere.
        const grown = random.integer(3 * copyRowsMax);
        const puts = [
          ...numbered({ from: appended, to: appended + grown, valueBytes: random.integer(90) }),
          ...numbered({
            from: random.integer(50),
            to: 60,
            valueBytes: 1 + random.integer(90),
            table: Table.lease,
          }),
          ...numbered({ from: 0, to: 1, valueBytes: batches, table: Table.meta }),
        ];
        appended += grown;
        batches++;
        const deletes = [
          ...Array.from({ length: random.integer(400) }, () => random.integer(appended)).flatMap(
            (at) => numbered({ from: at, to: at + 1, valueBytes: 0 }),
          ),
          ...numbered({
            from: random.integer(60),
            to: 60,
            valueBytes: 0,
            table: Table.lease,
          }).slice(0, 3),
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
    await submit(backend.engine, { puts: numbered({ from: 0, to: 100, valueBytes: 10 }) });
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

onEachEngine("short steps do not reduce the batches of changed rows", async (engine) => {
  const directory = path.join(folder, engine, "shortSteps", "store");
  const backend = openLmdbBackend(backendOptions(directory, { engine }));
  await submit(backend.engine, { puts: numbered({ from: 0, to: 6_000, valueBytes: 10 }) });
  const changed = numbered({ from: 0, to: 2 * copyRowsMax, valueBytes: 20 });

  const { incoming, settled } = watched(backend.begin());
  const batches: EngineBatch[] = [];
  const change: IncomingStore["change"] = (batch, done) => {
    batches.push(batch);
    incoming.change(batch, done);
  };
  // The member has a light load, and each step uses up its time with the first row.
  let nowMs = 0;
  const clock = { nowMs: () => nowMs++ };
  const { scheduler, copy } = prepareCopy(backend.engine, { ...incoming, change }, clock);
  scheduler.demand = () => "served";
  const runUntil = async (isDone: () => boolean): Promise<void> => {
    while (!isDone()) {
      scheduler.turn();
      await settled();
    }
  };

  scheduler
    .job(function* () {
      assert.equal(yield* copy.run(), undefined);
    })
    .start();
  await runUntil(() => copy.operation.done > changed.length);
  await submit(backend.engine, { puts: changed });
  copy.onBatch({ puts: changed, deletes: [] });
  await runUntil(() => !scheduler.hasTasks);

  const rowCounts = batches.map(({ puts }) => puts.length);
  assert.equal(rowCounts[0], copyRowsMax / 2, "the first pass takes short steps");
  assert.deepEqual(rowCounts.slice(-2), [copyRowsMax, copyRowsMax]);
  await backend.close();
});
