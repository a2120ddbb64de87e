// A client that keeps up cannot see that the events of a large deletion were deferred.
import assert from "node:assert/strict";
import test from "node:test";
import { Want } from "../../../src/state/watch/flags.ts";
import { spec, WatchHarness } from "./support.ts";

function afterLargeDeletion() {
  const longDeletes = { keysMin: 2, keysPerStep: 1, batchRowsMax: 8 };
  const harness = new WatchHarness({ longDeletes, roundRowsMax: 1 });
  for (const key of "bcd") harness.put(key, key);
  const { sink, stream } = harness.open();
  stream.create(spec("a..", { wants: Want.prevKv }));
  harness.deleteFrom("b");

  const writeAndCompact = (): void => {
    harness.put("a", "1");
    harness.put("a", "2");
    harness.hub.deliver();
    harness.compact(harness.store.revision);
  };
  const isSwept = (): boolean => {
    harness.compact(harness.store.revision);
    return harness.store.compactionSettled;
  };

  return { harness, sink, stream, writeAndCompact, isSwept };
}

test("a deferred watcher keeps its events and previous values across a compaction", () => {
  const { harness, sink, writeAndCompact, isSwept } = afterLargeDeletion();

  writeAndCompact();
  harness.settle();

  assert.deepEqual(
    sink.events(0).map(({ prev }) => prev),
    ["b", "c", "d", undefined, "1"],
  );
  assert.ok(isSwept());
});

test("each progress request gets its response after the deferred events", () => {
  const { harness, sink, stream } = afterLargeDeletion();
  const eventsBefore: number[] = [];
  sink.onProgressReceived = () => void eventsBefore.push(sink.events(0).length);

  stream.requestProgress();
  stream.requestProgress();
  harness.settle();

  assert.deepEqual(eventsBefore, [3, 3]);
});

test("a client may delay a compaction while it reads the large message, but not for long", () => {
  for (const { ticks, isCancelled } of [
    { ticks: 50, isCancelled: false },
    { ticks: 51, isCancelled: true },
  ] as const) {
    const { harness, sink, stream, writeAndCompact, isSwept } = afterLargeDeletion();
    sink.open = false;
    harness.settle();
    writeAndCompact();

    for (let i = 0; i < ticks; i++) harness.hub.tick();
    assert.equal(isSwept(), isCancelled);

    sink.open = true;
    stream.drained();
    harness.settle();
    assert.equal(stream.compacted.has(0), isCancelled);
    assert.equal(sink.events(0).length, isCancelled ? 3 : 5);
  }
});

test("closing the stream releases the history", () => {
  const { harness, stream, writeAndCompact, isSwept } = afterLargeDeletion();
  writeAndCompact();
  stream.close();
  harness.hub.tick();
  assert.ok(isSwept());
});

test("a client that stopped reading long ago does not delay a compaction", () => {
  const { harness, sink, writeAndCompact, isSwept } = afterLargeDeletion();
  sink.open = false;
  harness.settle();
  for (let i = 0; i <= 300; i++) harness.hub.tick();
  writeAndCompact();
  assert.ok(isSwept());
});

test("events and progress requests behind one large delivery survive a compaction", () => {
  // With the larger value, the next revision is a second message of the same delivery.
  for (const bytes of [100_000, 1_100_000]) {
    const harness = new WatchHarness();
    const { sink, stream } = harness.open();
    const eventsBefore: number[] = [];
    sink.onProgressReceived = () => void eventsBefore.push(sink.events(0).length);
    stream.create(spec("a.."));

    sink.open = false;
    harness.put("a", "v".repeat(bytes));
    for (const key of "bcd") {
      harness.put(key, key);
      harness.hub.deliver();
    }
    stream.requestProgress();
    harness.compact(harness.store.revision);

    sink.open = true;
    stream.drained();
    harness.settle();
    assert.deepEqual(eventsBefore, [4], `${bytes} bytes`);
  }
});

test("a burst that stalls the stream requests ticks for its timeout", () => {
  const harness = new WatchHarness();
  const { sink, stream } = harness.open();
  stream.create(spec("a"));
  harness.settle();
  sink.open = false;
  harness.put("a", "x".repeat(100_000));

  const wakesBefore = harness.wakes;
  harness.hub.deliver();

  assert.ok(harness.wakes > wakesBefore);
  assert.ok(harness.hub.tick());
});
