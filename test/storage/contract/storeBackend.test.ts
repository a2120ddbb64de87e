// One suite for every store backend: both LMDB bindings, and memory.
import assert from "node:assert/strict";
import path from "node:path";
import { test } from "node:test";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { AssertionFailure } from "../../../src/base/assert.ts";
import { LogIndex, Term } from "../../../src/base/brand.ts";
import { type Engine, Table, type TableRow } from "../../../src/storage/engine.ts";
import { openLmdbBackend } from "../../../src/storage/lmdb/lmdbBackend.ts";
import { MemoryBackend } from "../../../src/storage/memory/memoryBackend.ts";
import type {
  IncomingStore,
  StoreBackend,
  StorePosition,
} from "../../../src/storage/storeBackend.ts";
import {
  backendOptions,
  engines,
  finished,
  initialBase as nothing,
  submit,
} from "../lmdb/storeFixture.ts";

/** A backend, and the backend that a restart would open if it crashed now. */
interface Fixture {
  readonly backend: StoreBackend;
  restart(logBase: StorePosition): Promise<StoreBackend>;
}

const positionAt = (index: number, term = 1): StorePosition => ({
  index: LogIndex(index),
  term: Term(term),
});

const folder = tempDir();
let folders = 0;

const makers: readonly { readonly name: string; make(): Fixture }[] = [
  ...engines.map((engine) => ({
    name: engine,
    make: (): Fixture => {
      const directory = path.join(folder, `${++folders}`, "store");
      const open = (logBase: StorePosition): StoreBackend =>
        // A small map, so that snapshots pass through its growth.
        openLmdbBackend(backendOptions(directory, { engine, logBase }));
      const backend = open(nothing);
      // The files as they are now; storage/lmdb/storeCrash.slow.test.ts kills a process.
      const restart = async (logBase: StorePosition): Promise<StoreBackend> => {
        await backend.close();
        return open(logBase);
      };
      return { backend, restart };
    },
  })),
  {
    name: "memory",
    make: () => {
      const backend = new MemoryBackend({ defer: (run) => setImmediate(run) });
      return { backend, restart: async (logBase) => backend.afterCrash(logBase) };
    },
  },
];

const row = (key: string, value: string, table: Table = Table.key): TableRow => ({
  table,
  key: Buffer.from(key),
  value: Buffer.from(value),
});

const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString();

async function incomingOf(backend: StoreBackend, ...rows: TableRow[]): Promise<IncomingStore> {
  const incoming = backend.begin();
  await finished((done) => incoming.add(rows, done));
  return incoming;
}

function rowsOf(engine: Engine): string[] {
  const rows: string[] = [];
  const pin = engine.pin();
  pin.next(({ table, key, value }) => {
    rows.push(`${table}/${text(key)}=${text(value)}`);
    return true;
  });
  pin.close();
  return rows;
}

/** One test per backend. */
function onEach(title: string, run: (made: Fixture) => unknown): void {
  for (const { name, make } of makers) {
    test(`${name}: ${title}`, async () => {
      const made = make();
      await run(made);
      await made.backend.close();
    });
  }
}

onEach("an incoming store replaces the current one", async ({ backend }) => {
  await submit(backend.engine, { puts: [row("a", "old"), row("b", "old")] });
  const old = backend.engine;

  const incoming = await incomingOf(backend, row("m", "1", Table.meta), row("a", "new"));
  await finished((done) => incoming.add([row("c", "new")], done));
  assert.deepEqual(rowsOf(backend.engine), ["1/a=old", "1/b=old"], "not in use yet");

  await finished((done) => incoming.finish(positionAt(9), done));
  assert.equal(backend.engine, old);

  await finished((done) => incoming.commit(done));
  assert.notEqual(backend.engine, old);
  assert.deepEqual(rowsOf(backend.engine), ["0/m=1", "1/a=new", "1/c=new"]);

  await submit(backend.engine, { puts: [row("d", "later")] });
  assert.deepEqual(rowsOf(backend.engine), ["0/m=1", "1/a=new", "1/c=new", "1/d=later"]);
});

onEach(
  "the swap waits for the batch in progress, and readers never see a closed engine",
  async (made) => {
    const { backend } = made;
    const incoming = await incomingOf(backend, row("a", "new"));
    await finished((done) => incoming.finish(positionAt(9), done));

    const order: string[] = [];
    const old = backend.engine;
    old.submit({ puts: [row("x", "1")], deletes: [] }, () => {
      order.push("first batch");
      // A member pauses its writer first, but the backend waits in any case.
      old.submit({ puts: [row("x", "2")], deletes: [] }, () => order.push("second batch"));
    });

    let isDone = false;
    const committed = finished((done) =>
      incoming.commit((error) => {
        isDone = true;
        order.push("commit");
        done(error);
      }),
    );
    assert.equal(isDone, false, "done never comes within commit");

    // Until then, the engine is readable in every turn.
    while (!isDone) {
      backend.engine.get(Table.key, Buffer.from("x"));
      backend.engine.size();
      await new Promise(setImmediate);
    }
    await committed;

    assert.deepEqual(order, ["first batch", "second batch", "commit"]);
    assert.deepEqual(rowsOf(backend.engine), ["1/a=new"]);
  },
);

onEach("the swap releases pins of the old store", async ({ backend }) => {
  await submit(backend.engine, { puts: [row("a", "old")] });
  const pin = backend.engine.pin();
  const incoming = await incomingOf(backend, row("a", "new"));
  await finished((done) => incoming.finish(positionAt(9), done));
  assert.equal(pin.isOpen, true);

  await finished((done) => incoming.commit(done));
  assert.equal(pin.isOpen, false);
  pin.close();
});

onEach("a snapshot larger than the current map is installed", async ({ backend }) => {
  const incoming = backend.begin();
  const value = "v".repeat(900);
  const many = Array.from({ length: 2000 }, (_, i) => row(`k${10_000 + i}`, value));

  for (let i = 0; i < many.length; i += 250) {
    await finished((done) => incoming.add(many.slice(i, i + 250), done));
  }
  await finished((done) => incoming.finish(positionAt(9), done));
  await finished((done) => incoming.commit(done));

  assert.equal(rowsOf(backend.engine).length, 2000);
  assert.ok(backend.engine.size().inUseBytes > 2000 * 900);

  await submit(backend.engine, { puts: [row("a", "1")] });
  assert.equal(rowsOf(backend.engine).length, 2001);
});

onEach("an abandoned store leaves nothing, and another one may begin", async ({ backend }) => {
  await submit(backend.engine, { puts: [row("a", "old")] });

  const first = await incomingOf(backend, row("b", "first"));
  assert.throws(() => backend.begin(), AssertionFailure);
  first.abandon();
  first.abandon();

  const second = await incomingOf(backend, row("c", "second"));
  await finished((done) => second.finish(positionAt(9), done));
  second.abandon();
  assert.deepEqual(rowsOf(backend.engine), ["1/a=old"]);

  const third = await incomingOf(backend, row("d", "third"));
  await finished((done) => third.finish(positionAt(9), done));
  await finished((done) => third.commit(done));
  assert.deepEqual(rowsOf(backend.engine), ["1/d=third"]);

  // The backend is closed while a store is incoming.
  await incomingOf(backend);
});

onEach("an abandoned store invokes no further callbacks", async ({ backend }) => {
  for (const step of ["add", "finish"]) {
    const incoming = backend.begin();
    const called = (): never => assert.fail("abandoned");
    if (step === "add") incoming.add([row("a", "1")], called);
    else incoming.finish(positionAt(1), called);
    incoming.abandon();
    await submit(backend.engine, { puts: [row("x", step)] });
    await submit(backend.engine, { puts: [row("y", step)] });
  }
});

onEach("calling the steps out of order fails an assertion", async ({ backend }) => {
  const nop = (): void => {};
  const incoming = backend.begin();
  assert.throws(() => incoming.commit(nop), AssertionFailure);

  const added = finished((done) => incoming.add([row("a", "1")], done));
  assert.throws(() => incoming.add([], nop), AssertionFailure);
  assert.throws(() => incoming.finish(positionAt(1), nop), AssertionFailure);
  await added;

  await finished((done) => incoming.finish(positionAt(1), done));
  assert.throws(() => incoming.add([], nop), AssertionFailure);

  const committed = finished((done) => incoming.commit(done));
  assert.throws(() => incoming.abandon(), AssertionFailure);
  await committed;
});

onEach("rows of an incoming store can change until it is finished", async ({ backend }) => {
  const incoming = await incomingOf(backend, row("a", "1"), row("b", "1"), row("c", "1"));
  const change = {
    puts: [row("b", "2"), row("d", "2")],
    deletes: [row("a", ""), row("none", "")],
  };

  await finished((done) => incoming.change(change, done));
  await finished((done) => incoming.finish(positionAt(9), done));
  await finished((done) => incoming.commit(done));

  assert.deepEqual(rowsOf(backend.engine), ["1/b=2", "1/c=1", "1/d=2"]);
});

onEach("holders of the current store see its replacement", async ({ backend }) => {
  const rows = [row("m", "1", Table.meta), row("a", "1"), row("b", "1")];
  await submit(backend.engine, { puts: rows });
  const { engine } = backend;
  const pin = engine.pin();
  const incoming = await incomingOf(backend, ...rows);
  await finished((done) => incoming.finish(positionAt(9), done));

  let isDone = false;
  engine.submit({ puts: [row("a", "late")], deletes: [] }, () => {});
  const replaced = finished((done) =>
    incoming.replace((error) => {
      isDone = true;
      done(error);
    }),
  );
  assert.equal(isDone, false, "done never comes within replace");

  // Until then, the engine is readable in every turn.
  while (!isDone) {
    assert.ok(engine.get(Table.key, Buffer.from("b")));
    await new Promise(setImmediate);
  }
  await replaced;

  assert.equal(backend.engine, engine);
  assert.equal(pin.isOpen, false);
  assert.deepEqual(rowsOf(engine), ["0/m=1", "1/a=1", "1/b=1"]);

  await submit(engine, { puts: [row("c", "later")], deletes: [row("a", "")] });
  assert.deepEqual(rowsOf(engine), ["0/m=1", "1/b=1", "1/c=later"]);

  const other = await incomingOf(backend, row("d", "1"));
  other.abandon();
});

type Step = "begun" | "adding" | "added" | "finishing" | "finished" | "committing" | "committed";

/** How far an incoming store progresses before the member crashes. */
const crashCases: readonly { at: Step; base: StorePosition; want: "old" | "new" }[] = [
  { at: "begun", base: nothing, want: "old" },
  { at: "begun", base: positionAt(9), want: "old" },
  { at: "adding", base: positionAt(9), want: "old" },
  { at: "added", base: positionAt(9), want: "old" },
  { at: "finishing", base: nothing, want: "old" },
  { at: "finished", base: nothing, want: "old" },
  { at: "finished", base: positionAt(8), want: "old" },
  { at: "finished", base: positionAt(9, 2), want: "old" },
  { at: "finished", base: positionAt(9), want: "new" },
  { at: "committing", base: positionAt(9), want: "new" },
  { at: "committed", base: positionAt(9), want: "new" },
  { at: "committed", base: positionAt(12), want: "new" },
];

async function advance(backend: StoreBackend, until: Step): Promise<void> {
  const incoming = backend.begin();
  if (until === "begun") return;

  const added = finished((done) => incoming.add([row("a", "new")], done));
  if (until === "adding") return;
  await added;
  if (until === "added") return;

  const isFinished = finished((done) => incoming.finish(positionAt(9), done));
  if (until === "finishing") return;
  await isFinished;
  if (until === "finished") return;

  const isCommitted = finished((done) => incoming.commit(done));
  if (until === "committing") return;
  await isCommitted;
}

for (const { at, base, want } of crashCases) {
  onEach(
    `recovery from a crash at step ${at} with log base ${base.index}/${base.term} finds: ${want}`,
    async (made) => {
      await submit(made.backend.engine, { puts: [row("a", "old")] });
      await advance(made.backend, at);

      const next = await made.restart(base);
      assert.deepEqual(rowsOf(next.engine), [`1/a=${want}`]);

      // The recovered backend accepts another incoming store.
      const incoming = await incomingOf(next, row("a", "newer"));
      incoming.abandon();
      await next.close();
    },
  );
}
