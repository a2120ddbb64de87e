// Large deletions are atomic to readers, while the index and the engine are updated in steps.
import assert from "node:assert/strict";
import { test } from "node:test";
import { LeaseId, LogIndex } from "../../../src/base/brand.ts";
import { toKeyValueSpans } from "../../../src/protocol/proto/row.ts";
import { changesAt } from "../../../src/simulator/checkers/changes.ts";
import { Lessor } from "../../../src/state/lease/lessor.ts";
import { PreviousRows } from "../../../src/state/mvcc/queries/previousRows.ts";
import type { Store } from "../../../src/state/mvcc/store.ts";
import { Table } from "../../../src/storage/engine.ts";
import { bytes, keysOf, query, StoreHarness } from "./support.ts";

const longDeletes = { keysMin: 3, keysPerStep: 2, batchRowsMax: 2 };
const all = { from: "\0", to: "\0" };
const keys = (store: Store, revision = 0): string =>
  keysOf(store.read.range(query({ ...all, revision })).rows);
const count = (store: Store, revision = 0): number =>
  store.read.range(query({ ...all, revision, countOnly: true })).count;
const keysAndCount = (store: Store, revision = 0) => ({
  keys: keys(store, revision),
  count: count(store, revision),
});

/** Keys a to g at revisions 2 to 8, all in the engine; a read goes there. */
function filled(more: ConstructorParameters<typeof StoreHarness>[0] = {}): StoreHarness {
  const harness = new StoreHarness({ longDeletes, recentBytesMax: 0, ...more });
  for (const key of "abcdefg") harness.put(key);
  harness.flush();
  return harness;
}

/** Deletes from b up to f, at revision 9. */
function deleteMost({ store }: StoreHarness, deleted?: PreviousRows): void {
  store.write.begin();
  assert.equal(store.write.deleteRange({ from: bytes("b"), to: bytes("g") }, deleted), 5);
  assert.equal(store.write.end(), 9);
}

function hashOf(store: Store, revision = 0): number {
  const run = store.hash(revision);
  for (;;) {
    const done = run.step(2);
    if (done !== undefined) return done.hash;
  }
}

test("a large deletion is atomic to readers before, between and after its steps", () => {
  const harness = filled();
  const { store } = harness;
  const short = filled({ longDeletes: { ...longDeletes, keysMin: 100 } });

  deleteMost(harness);
  deleteMost(short);

  for (let steps = 0; ; steps++) {
    assert.deepEqual(keysAndCount(store), { keys: "a g", count: 2 });
    assert.deepEqual(keysAndCount(store, 8), { keys: "a b c d e f g", count: 7 });
    assert.deepEqual(keysAndCount(store, 4), { keys: "a b c", count: 3 });
    assert.equal(store.read.version(bytes("c")), undefined);
    const changes = changesAt(store, 9).map(({ kind, key }) => `${kind} ${key}`);
    assert.equal(changes.join(), "delete b,delete c,delete d,delete e,delete f");
    assert.equal(hashOf(store), hashOf(short.store));

    if (store.settle()) continue;
    assert.ok(steps >= 2);
    return;
  }
});

test("keys of a large deletion can be recreated immediately and keep their history", () => {
  const harness = filled();
  const { store } = harness;
  deleteMost(harness);

  harness.put("c", "new");
  harness.txn("d=new", "-d", "bb=new");
  assert.equal(keys(store), "a bb c g");
  const version = store.read.version(bytes("c"));
  assert.deepEqual(
    { created: version?.created, version: version?.version },
    { created: 10, version: 1 },
  );

  while (store.settle());
  assert.equal(keys(store), "a bb c g");
  assert.equal(keys(store, 8), "a b c d e f g");
  assert.equal(keys(store, 9), "a g");

  for (let flushes = 0; flushes < 20; flushes++) harness.flush();
  harness.reopen();
  assert.equal(keys(harness.store), "a bb c g");
  assert.equal(keys(harness.store, 8), "a b c d e f g");
  assert.equal(keys(harness.store, 9), "a g");
});

test("a crash before all rows of a large deletion are written reverts the entire deletion", () => {
  for (let flushes = 0; flushes < 6; flushes++) {
    const harness = filled();
    const { index } = harness.store.savedApplied;
    harness.applied++;
    deleteMost(harness);

    for (let i = 0; i < flushes; i++) harness.flush();
    const isComplete = flushes >= 3;
    assert.equal(harness.store.isPartlyWritten, flushes > 0 && !isComplete, `${flushes} batches`);

    harness.reopen();
    const { store } = harness;
    assert.equal(store.savedApplied.index, isComplete ? index + 1 : index);
    assert.equal(store.revision, isComplete ? 9 : 8);
    assert.equal(keys(store), isComplete ? "a g" : "a b c d e f g");

    // Another log may follow: nothing of the deletion may come back.
    if (isComplete) continue;
    harness.txn("x=1", "y=1");
    for (let i = 0; i < 20; i++) harness.flush();
    assert.equal(harness.store.isPartlyWritten, false);
    assert.equal(harness.disk.rowCount(Table.key), 7 + 2);

    harness.reopen();
    assert.equal(keys(harness.store), "a b c d e f g x y");
  }
});

test("compacted history is removed only after a large deletion completes", () => {
  const harness = filled();
  const { store } = harness;
  deleteMost(harness);
  harness.put("c");

  assert.equal(store.compact(10), undefined);
  assert.equal(store.sweep(100), false);

  while (store.settle());
  assert.equal(store.sweep(100), false, "its rows are made of the index");

  for (let flushes = 0; flushes < 10; flushes++) harness.flush();
  while (store.sweep(100)) harness.flush();
  harness.flush();
  assert.equal(store.compactionSettled, true);
  assert.equal(store.keyCount, 3);
  assert.equal(harness.disk.rowCount(Table.key), 3);
});

test("continuous large deletions do not block a compaction", () => {
  const harness = filled();
  const { store } = harness;
  deleteMost(harness);

  for (let round = 0; round < 20; round++) {
    harness.submit();
    harness.txn(...[..."123456"].map((last) => `q${round}/${last}=v`));
    store.write.begin();
    store.write.deleteRange({ from: bytes("q"), to: undefined });
    store.compact(store.write.end());
    harness.disk.complete();
    store.settle();
    store.sweep(1_000);
  }

  assert.ok(store.keyCount < 50, `${store.keyCount} of 127 keys are left in the index`);
  assert.equal(keys(store), "a g");
});

test("a compaction merges chunks whose keys a later deletion has not marked yet", () => {
  const [long, short] = [3, 10_000].map((keysMin) => {
    const harness = new StoreHarness({ longDeletes: { ...longDeletes, keysMin } });
    const { store } = harness;
    const names = Array.from({ length: 2_000 }, (_, i) => `${1_000 + i}`);

    harness.txn(...names);
    harness.txn(...names.filter((_, i) => i % 10 > 0).map((name) => `-${name}`));
    harness.put("z");
    store.compact(store.revision);
    harness.sweepAll();

    harness.txn(...names.filter((_, i) => i % 20 > 0).map((name) => `-${name}`));
    harness.put("z");
    harness.flush();
    store.compact(store.revision);

    store.write.begin();
    store.write.deleteRange({ from: bytes("1"), to: bytes("3") });
    const revision = store.write.end();
    harness.sweepAll();
    assert.equal(store.keyCount, 101);

    harness.txn(...names.filter((_, i) => i % 70 === 0));
    const deletedKeys = changesAt(store, revision).map(({ key }) => key);
    return { deletedKeys, ...keysAndCount(store) };
  });

  assert.deepEqual(long, short);
});

test("the previous values of a large deletion are read incrementally despite later changes to the keys", () => {
  const harness = filled();
  const { store } = harness;
  harness.put("b", "second");

  const deleted = new PreviousRows();
  store.write.begin();
  store.write.put(toKeyValueSpans(bytes("d"), bytes("of its own txn")), LeaseId(0n));
  store.write.deleteRange({ from: bytes("b"), to: bytes("g") }, deleted);
  const held = deleted.hold() ?? assert.fail("the rows were read at once");
  store.write.end();

  harness.put("c", "later");
  while (store.settle());
  for (let flushes = 0; flushes < 10; flushes++) harness.flush();
  store.compact(store.revision);
  while (store.sweep(100)) harness.flush();

  const rows: Uint8Array[] = [];
  const step = (bytes: number): boolean => held.steps.step({ keys: 2, rows: 2, bytes }, rows);
  step(1_000);
  step(1);
  assert.equal(rows.length, 3, "bounded by rows, and by bytes");

  while (step(1_000));
  held.release();
  assert.equal(keysOf(rows), "b c d e f");
  const reported = rows.map((row) => Buffer.from(row).toString("latin1"));
  assert.ok(reported[0]?.includes("second") && reported[2]?.includes("of its own txn"));

  assert.equal(store.sweep(1), true, "history may go");
});

test("a key of a revoked large lease can be attached to another lease immediately", () => {
  const lessor = new Lessor();
  const harness = new StoreHarness({ longDeletes, leases: lessor });
  const first = LeaseId(1n);
  const second = LeaseId(2n);
  for (const id of [first, second]) lessor.grant(id, 10, LogIndex(1));
  const { write } = harness.store;
  const put = (key: string, lease: LeaseId): void => {
    write.begin();
    write.put(toKeyValueSpans(bytes(key), bytes("")), lease);
    write.end();
  };
  for (const key of "dbaec") put(key, first);
  put("x", second);

  write.begin();
  write.deleteSlots(lessor.copySlots(first));
  write.end();
  lessor.remove(first);
  const changes = changesAt(harness.store, harness.store.revision).map(({ key }) => key);
  assert.deepEqual(changes, ["a", "b", "c", "d", "e"]);

  put("c", second);
  assert.deepEqual(lessor.listKeys(second), ["c", "x"]);

  lessor.grant(first, 10, LogIndex(2));
  put("d", first);
  while (harness.store.settle());
  assert.deepEqual(lessor.listKeys(first), ["d"]);
  assert.deepEqual(lessor.listKeys(second), ["c", "x"]);
  assert.equal(lessor.attachedCount, 3);
});

test("the previous rows of a deletion are lost once the store is replaced", () => {
  const harness = filled();
  const deleted = new PreviousRows();
  deleteMost(harness, deleted);
  const held = deleted.hold();

  assert.equal(held?.source.isLost(), false);

  harness.store.replaced();
  assert.equal(held?.source.isLost(), true);
});

test("changes that precede a large deletion do not add batches to it", () => {
  const countBatches = (earlierPuts: number): number => {
    const harness = filled();
    for (let i = 0; i < earlierPuts; i++) harness.put(`z${i}`);
    const { write } = harness.store;
    write.begin();
    write.deleteRange({ from: bytes("b"), to: bytes("g") }, undefined);
    write.end();

    let batches = 0;
    do {
      harness.flush();
      batches++;
    } while (harness.store.isPartlyWritten);
    return batches;
  };

  assert.equal(countBatches(0), 3);
  assert.equal(countBatches(100), 3);
});
