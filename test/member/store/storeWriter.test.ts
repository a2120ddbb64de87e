// When rows go to the store: many at once, some soon, few after a while, one batch at a time.
import assert from "node:assert/strict";
import { test } from "node:test";
import { defaultLeadBounds } from "../../../src/member/store/applyLead.ts";
import { flushBytes, pauseMsMax, StoreWriter } from "../../../src/member/store/storeWriter.ts";
import type { Engine, EngineBatch } from "../../../src/storage/engine.ts";
import { EngineFault } from "../../../src/storage/engineFault.ts";

function writer(wakeIn?: (ms: number) => void) {
  const state = {
    nowMs: 1000,
    rows: 0,
    appliedIndex: 0,
    durableIndex: 0,
    bytes: 0,
    isPartlyWritten: false,
    isAwaited: false,
    calls: [] as string[],
    done: (_error?: Error): void => {},
  };

  const engine = {
    submit(_batch: EngineBatch, done: (error: Error | undefined) => void) {
      state.done = done;
    },
  } as Pick<Engine, "submit"> as Engine;
  const writer = new StoreWriter({
    log: state,
    clock: { nowMs: () => state.nowMs },
    engine,
    source: {
      get unflushedRows() {
        return state.rows;
      },
      get unflushedBytes() {
        return state.bytes;
      },
      get backlogBytes() {
        return state.bytes;
      },
      get isPartlyWritten() {
        return state.isPartlyWritten;
      },
      takeBatch: () => {
        state.rows = 0;
        return { puts: [], deletes: [] } as unknown as EngineBatch;
      },
      batchWritten: () => state.calls.push("batchWritten"),
    },
    onWritten: () => state.calls.push("onWritten"),
    onDone: () => state.calls.push("onDone"),
    wakeIn,
    isAwaited: () => state.isAwaited,
  });

  /**
   * Milliseconds until a batch leaves, tried each of them; those before are to have been too early.
   */
  const leavesAfter = (rows: number): number => {
    const { taken } = writer;
    state.rows = rows;
    for (let ms = 0; ms < 1000; ms++, state.nowMs++) {
      writer.turn();
      if (writer.taken > taken) return ms;
    }
    throw new Error("never");
  };

  return { state, writer, leavesAfter };
}

test("a batch waits until the log holds its entries, but not for later ones", () => {
  const { state, writer: store, leavesAfter } = writer();

  state.appliedIndex = 5;
  state.durableIndex = 4;
  leavesAfter(4_000);
  state.done();
  assert.deepEqual({ written: store.written, isIdle: store.isIdle }, { written: 0, isIdle: false });

  state.appliedIndex = 9;
  state.durableIndex = 5;
  store.turn();
  state.done();
  assert.equal(store.written, 1);
});

test("steady small changes share one batch per second, unless they stop or a task waits", () => {
  const { state, writer: store, leavesAfter } = writer();
  const batchesIn = (ms: number): number => {
    const { taken } = store;
    for (let passedMs = 0; passedMs < ms; passedMs += 10) {
      state.nowMs += 10;
      state.appliedIndex = ++state.durableIndex;
      store.turn();
      if (!store.isIdle) state.done();
    }
    return store.taken - taken;
  };

  assert.equal(batchesIn(3_500), 3);
  assert.equal(leavesAfter(1), 100);

  state.done();
  state.isAwaited = true;
  assert.equal(batchesIn(3_000), 15);
});

test("a flush is delayed 200 ms for a few rows, 40 ms for 2,000 and not at all for 4,000", () => {
  const { state, leavesAfter } = writer();
  for (const { rows, ms } of [
    { rows: 1, ms: 200 },
    { rows: 1_999, ms: 200 },
    { rows: 2_000, ms: 40 },
    { rows: 3_999, ms: 40 },
    { rows: 4_000, ms: 0 },
  ]) {
    assert.equal(leavesAfter(rows), ms, `${rows} rows`);
    state.done();
  }
});

test("the writer pauses between the parts of a large change for the duration of a part, up to a limit", () => {
  let wakes = 0;
  const { state, leavesAfter } = writer(() => wakes++);
  state.isPartlyWritten = true;
  assert.equal(leavesAfter(10_000), 0);

  for (const { tookMs, restMs } of [
    { tookMs: 7, restMs: 7 },
    { tookMs: 500, restMs: pauseMsMax },
  ]) {
    state.nowMs += tookMs;
    state.done();
    assert.equal(leavesAfter(10_000), restMs);
  }
  assert.equal(wakes, 7 + pauseMsMax);

  state.nowMs += 7;
  state.bytes++;
  state.done();
  assert.equal(leavesAfter(10_000), 0, "not while changes pile up");
});

test("a few large rows are flushed immediately", () => {
  const { state, leavesAfter } = writer();
  state.bytes = flushBytes;
  assert.equal(leavesAfter(2), 0);
});

test("512 KiB are flushed after 20 ms if at least 128 rows share the commit", () => {
  const { state, leavesAfter } = writer();
  for (const { kib, rows, ms } of [
    { kib: 512, rows: 128, ms: 20 },
    { kib: 511, rows: 128, ms: 200 },
    { kib: 512, rows: 127, ms: 200 },
  ]) {
    state.bytes = kib << 10;
    assert.equal(leavesAfter(rows), ms, `${rows} rows of ${kib} KiB`);
    state.done();
  }
});

test("only one batch is written at a time", () => {
  const { state, writer: each, leavesAfter } = writer();
  leavesAfter(4_000);

  state.rows = 10_000;
  state.nowMs += 10_000;
  each.turn();
  assert.equal(each.taken, 1);
  assert.equal(each.isIdle, false);

  state.done();
  each.turn();
  assert.equal(each.taken, 2);
});

test("the remainder of a partly written change is flushed immediately", () => {
  const { state, leavesAfter } = writer();
  leavesAfter(4_000);
  state.done();
  state.isPartlyWritten = true;
  assert.equal(leavesAfter(1), 0);
});

test("a batch that fails on a full disk is retried until space is available", () => {
  const state = { nowMs: 1_000, taken: 0, written: 0, done: 0 };
  const submitted: { batch: EngineBatch; done: (error: Error | undefined) => void }[] = [];
  const engine = {
    submit: (batch: EngineBatch, done: (error: Error | undefined) => void) =>
      void submitted.push({ batch, done }),
  } as Pick<Engine, "submit"> as Engine;
  const writer = new StoreWriter({
    log: { appliedIndex: 0, durableIndex: 0 },
    clock: { nowMs: () => state.nowMs },
    engine,
    source: {
      unflushedRows: 10_000,
      unflushedBytes: 0,
      backlogBytes: 0,
      isPartlyWritten: false,
      takeBatch: () => ({ puts: [], deletes: [], number: ++state.taken }) as EngineBatch,
      batchWritten: () => void state.written++,
    },
    onDone: () => void state.done++,
  });

  writer.turn();
  submitted[0]?.done(new EngineFault({ kind: "noSpace" }));
  assert.deepEqual(
    { isOutOfSpace: writer.isOutOfSpace, isIdle: writer.isIdle, done: state.done },
    { isOutOfSpace: true, isIdle: false, done: 0 },
  );

  writer.turn();
  assert.equal(submitted.length, 1, "not at once");

  for (let tries = 2; tries < 4; tries++) {
    state.nowMs += 500;
    writer.turn();
    writer.turn();
    assert.equal(submitted.length, tries, "one at a time");
    assert.equal(submitted.at(-1)?.batch, submitted[0]?.batch);
    submitted.at(-1)?.done(tries === 2 ? new EngineFault({ kind: "noSpace" }) : undefined);
  }
  assert.deepEqual(
    { isOutOfSpace: writer.isOutOfSpace, isIdle: writer.isIdle },
    { isOutOfSpace: false, isIdle: true },
  );
  assert.deepEqual(state, { nowMs: 2_000, taken: 1, written: 1, done: 1 });
});

test("a written batch is reported before the source may free its rows", () => {
  const { state, leavesAfter } = writer();
  leavesAfter(1);
  state.done();
  assert.deepEqual(state.calls.splice(0), ["onWritten", "batchWritten", "onDone"]);

  leavesAfter(1);
  state.done(new Error("EIO"));
  assert.deepEqual(state.calls, ["onDone"]);
});

test("applying waits when it is far ahead of a batch, until the batch ends or is old enough", () => {
  const wakes: number[] = [];
  const { state, writer: store, leavesAfter } = writer((ms) => wakes.push(ms));
  const { bytes, bytesPerMs } = defaultLeadBounds;
  state.bytes = flushBytes;
  leavesAfter(1);

  state.bytes += bytes;
  assert.equal(store.delaysApplying(), false);

  state.bytes += 10 * bytesPerMs;
  assert.equal(store.delaysApplying(), true);
  assert.deepEqual(wakes, [10]);

  state.nowMs += 10;
  assert.equal(store.delaysApplying(), false);

  state.bytes += bytesPerMs;
  assert.equal(store.delaysApplying(), true);
  state.done();
  assert.equal(store.delaysApplying(), false);
});

test("applying does not wait for a store whose last commit was slow", () => {
  const { state, writer: store, leavesAfter } = writer();
  const waitsAfterCommitOf = (tookMs: number): boolean => {
    state.bytes = flushBytes;
    leavesAfter(1);
    state.nowMs += tookMs;
    state.done();

    leavesAfter(1);
    state.bytes += 2 * defaultLeadBounds.bytes;
    const waits = store.delaysApplying();
    state.done();
    return waits;
  };

  assert.deepEqual([1_000, 10].map(waitsAfterCommitOf), [false, true]);
});
