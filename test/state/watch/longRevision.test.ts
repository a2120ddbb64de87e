// Revisions whose events exceed the memory for them, or that a stream cannot take at once.
import assert from "node:assert/strict";
import { test } from "node:test";
import { errWatchInterrupted } from "../../../src/base/errors.ts";
import { defaultLongDeletes } from "../../../src/state/mvcc/state.ts";
import { Store } from "../../../src/state/mvcc/store.ts";
import { Want } from "../../../src/state/watch/flags.ts";
import { spec, WatchHarness } from "./support.ts";

const keys = [..."abc"].flatMap((group) => Array.from({ length: 10 }, (_, i) => `${group}${i}`));
const value = "v".repeat(1_000);

function harnessWith(keptBytesMax: number, valueOfKeys = value): WatchHarness {
  const longDeletes = { ...defaultLongDeletes, keysMin: 4 };
  const harness = new WatchHarness({
    keptBytesMax,
    roundRowsMax: 2,
    fragmentBytesMax: 5_000,
    longDeletes,
  });
  for (const key of keys) harness.put(key, valueOfKeys);
  return harness;
}

function watch(harness: WatchHarness, range: string, wants = 0) {
  const opened = harness.open();
  opened.stream.create(spec(range, { wants }));
  return opened;
}

/** A watcher whose client has stopped reading in the middle of a deletion. */
function stalledInDeletion(harness: WatchHarness, range = "a..d") {
  const opened = watch(harness, range, Want.prevKv);
  opened.sink.open = false;
  const revision = harness.deleteFrom("a");
  harness.settle();
  assert.ok(opened.sink.laterBytes > 0);
  return { ...opened, revision };
}

test("every watcher receives the same messages, however little memory there is", () => {
  const allWants = [0, Want.prevKv, Want.fragment, Want.prevKv | Want.fragment, Want.noDelete];
  const [ample, ...small] = [1 << 20, 20_000, 1].map((keptBytesMax) => {
    const harness = harnessWith(keptBytesMax);
    const sinks = ["a..d", "a..b", "b5..c5"].flatMap((range) =>
      allWants.map((wants) => watch(harness, range, wants).sink),
    );

    harness.deleteFrom("a");
    harness.settle();

    assert.deepEqual(
      sinks.flatMap(({ denied }) => denied),
      [],
    );
    assert.equal(harness.hub.behindCount, 0);
    assert.deepEqual(
      sinks.map((sink) => sink.events(0).length),
      [30, 30, 30, 30, 0, 10, 10, 10, 10, 0, 10, 10, 10, 10, 0],
    );
    return sinks.map((sink) => sink.record(0));
  });

  assert.equal(ample?.[1]?.messages.length, 1);
  assert.ok((ample?.[3]?.messages.length ?? 0) > 5);
  for (const records of small) assert.deepEqual(records, ample);
});

test("a long revision is read once for all watchers of a stream that stalls after each message", () => {
  const harness = harnessWith(1 << 20);
  const { sink, stream } = harness.open();
  const ids = Array.from({ length: 20 }, () => stream.create(spec("a..d")));
  const history = harness.store.history.bind(harness.store);
  let rowCount = 0;
  harness.store.history = (from, visit) =>
    history(from, (...row) => {
      rowCount++;
      return visit(...row);
    });

  sink.open = false;
  harness.deleteFrom("a");
  for (harness.settle(); harness.hub.behindCount > 0; harness.settle()) stream.drained();

  for (const id of ids) assert.equal(sink.events(Number(id)).length, keys.length);
  assert.ok(rowCount < 5 * keys.length, `${rowCount} rows were read`);
});

test("later events and progress follow a long message, also after a compaction", () => {
  const harness = harnessWith(1);
  const { sink, stream, revision } = stalledInDeletion(harness);

  harness.put("a0");
  stream.requestProgress();
  harness.compact(revision + 1);
  harness.settle();
  assert.deepEqual(
    { events: sink.events(0), progress: sink.progress },
    { events: [], progress: [] },
  );

  sink.open = true;
  stream.drained();
  harness.settle();
  assert.deepEqual(
    sink.record(0).messages.map(({ events }) => events.length),
    [30, 1],
  );
  assert.ok(JSON.stringify(sink.events(0)[29]).includes(value));
  assert.deepEqual(sink.progress, [revision + 1]);
});

/** Long enough for every limit on a stalled client. */
function passTicks({ hub, store }: ReturnType<typeof harnessWith>): void {
  for (let ticks = 0; ticks < 1_000; ticks++) {
    hub.tick();
    store.expireHolds(50);
  }
}

test("a client that stops within a long message is interrupted only if a compaction waits for it", () => {
  const harness = harnessWith(1);
  const { sink, revision } = stalledInDeletion(harness);
  passTicks(harness);
  assert.deepEqual(sink.denied, []);

  harness.compact(revision);
  const rowCount = (): number => {
    let count = 0;
    harness.store.history({ main: 1, sub: 0 }, (main) => main < revision && ++count > 0);
    return count;
  };
  assert.equal(rowCount(), keys.length);

  passTicks(harness);
  assert.deepEqual(sink.denied, [{ id: 0, reason: errWatchInterrupted.message }]);

  harness.put("z");
  harness.compact(revision + 1);
  assert.equal(rowCount(), 0);
});

test("a message that is kept in memory outlives a compaction, however long its client stalls", () => {
  const harness = harnessWith(400_000, "v".repeat(10_000));
  const { sink, stream } = stalledInDeletion(harness);
  harness.compact(harness.put("z"));
  passTicks(harness);

  sink.open = true;
  stream.drained();
  harness.settle();

  assert.equal(sink.events(0).length, keys.length);
  assert.deepEqual(sink.denied, []);
});

test("a stalled client gives its memory to a later revision, and reads the rest from the history", () => {
  const harness = harnessWith(400_000, "v".repeat(10_000));
  const stalled = stalledInDeletion(harness);
  for (const key of keys) harness.put(`x${key}`, "w".repeat(10_000));
  const other = stalledInDeletion(harness, "x..y");

  stalled.sink.open = true;
  stalled.stream.drained();
  harness.settle();
  const [first] = stalled.sink.record(0).messages;
  assert.deepEqual(
    first?.events.map(({ key }) => key),
    keys,
  );

  // The later message is kept, so it needs no history.
  harness.compact(harness.put("z"));
  passTicks(harness);
  other.sink.open = true;
  other.stream.drained();
  harness.settle();
  assert.equal(other.sink.events(0).length, keys.length);
  assert.deepEqual(other.sink.denied, []);
});

test("without previous values, a compaction at the revision itself does not wait for a client", () => {
  const harness = harnessWith(1);
  const { sink, stream } = watch(harness, "a..d");
  sink.open = false;
  const revision = harness.deleteFrom("a");
  harness.settle();

  harness.compact(revision);
  passTicks(harness);

  sink.open = true;
  stream.drained();
  harness.settle();
  assert.equal(sink.events(0).length, keys.length);
  assert.deepEqual(sink.denied, []);
});

test("a watcher that is cancelled before the first part receives nothing, nor does its successor", () => {
  const harness = harnessWith(1);
  const { sink, stream } = watch(harness, "a..d");
  let isShort = true;
  Object.assign(sink, { mustPostpone: () => isShort });
  harness.deleteFrom("a");
  harness.settle();

  stream.cancel(0);
  const id = Number(stream.create(spec("z")));
  harness.put("z");
  isShort = false;
  stream.drained();
  harness.settle();

  assert.equal(sink.events(0).length, 0);
  assert.equal(sink.events(id).length, 1);
});

test("a snapshot interrupts a message that is read from the history", () => {
  const harness = harnessWith(1);
  const { sink } = stalledInDeletion(harness);
  harness.hub.rebind(Store.open(new WatchHarness().engine, { recentBytesMax: 0 }));
  assert.deepEqual(sink.denied, [{ id: 0, reason: errWatchInterrupted.message }]);
});

test("a transaction that writes many large values is sent in parts", () => {
  const harness = new WatchHarness();
  const { sink, stream } = watch(harness, "a..d");
  sink.open = false;
  harness.txn(keys.map((key) => ({ put: key, value: "v".repeat(200_000) })));
  harness.settle();
  assert.ok(sink.laterBytes > 5_000_000);

  sink.open = true;
  stream.drained();
  harness.settle();
  assert.equal(sink.record(0).messages[0]?.events.length, keys.length);
});

test("a client that disconnects within a long message holds neither history nor memory", () => {
  for (const keptBytesMax of [1, 400_000]) {
    const harness = harnessWith(keptBytesMax, "v".repeat(10_000));
    const { stream, revision } = stalledInDeletion(harness);

    stream.close();
    harness.hub.tick();
    harness.compact(harness.put("z"));

    harness.store.history(
      { main: 1, sub: 0 },
      (main) => main > revision || assert.fail(`revision ${main} is held`),
    );
    assert.equal(harness.hub.eventBytes, 0);
  }
});

test("a long revision that is being read when a snapshot arrives is read from the new store", () => {
  const harness = harnessWith(1 << 20);
  const snapshot = harnessWith(1 << 20);
  const { sink } = watch(harness, "a..d");
  for (const each of [harness, snapshot]) each.deleteFrom("a");
  for (let i = 0; i < 3; i++) harness.hub.turn();

  harness.store.history = () => assert.fail("the replaced store is closed");
  harness.hub.rebind(snapshot.store);
  harness.settle();

  assert.deepEqual(
    sink.events(0).map(({ key }) => key),
    keys,
  );
});
