// How the hub sends large revisions: in fragments, in parts and over several turns.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Want } from "../../../src/state/watch/flags.ts";
import { describeEvents, type Record, WatchHarness, watch } from "./support.ts";

/** For each response to a watcher, the number of fragments in which it was sent. */
function countFragments({ isContinued }: Record): readonly number[] {
  const counts: number[] = [];
  let count = 0;
  for (const hasMore of isContinued) {
    count++;
    if (hasMore) continue;
    counts.push(count);
    count = 0;
  }

  assert.equal(count, 0, "the last response is complete");
  return counts;
}

test("a large revision is fragmented only for watchers that allow it", () => {
  const harness = new WatchHarness();
  const { sink, stream } = harness.open();
  const fragmented = watch(stream, "a..z", { wants: Want.fragment });
  const whole = watch(stream, "a..z");

  // Two of the five values fit into a fragment.
  const value = "x".repeat(900_000);
  harness.txn(["a", "b", "c", "d", "e"].map((put) => ({ put, value })));
  harness.hub.turn();

  assert.deepEqual(countFragments(sink.record(fragmented)), [3]);
  assert.deepEqual(countFragments(sink.record(whole)), [1]);
  assert.equal(describeEvents(sink.events(fragmented)), describeEvents(sink.events(whole)));
});

test("a large deletion is sent as one message or as fragments, according to each watcher's options", () => {
  const harness = new WatchHarness({ fragmentBytesMax: 100_000 });
  const keys = Array.from({ length: 5_000 }, (_, i) => `k${10_000 + i}`);
  harness.txn(keys.map((put) => ({ put, value: put })));
  const { sink, stream } = harness.open();
  const whole = watch(stream, "a..z");
  const fragmented = watch(stream, "a..z", { wants: Want.prevKv | Want.fragment });
  const putsOnly = watch(stream, "a..z", { wants: Want.noDelete });

  harness.deleteFrom("k");
  const putRevision = harness.put("b");
  const turnCount = harness.settle();
  assert.ok(turnCount > 5, "the work is spread over several turns");

  assert.deepEqual(
    sink.record(whole).messages.map(({ events }) => events.map(({ key }) => key)),
    [keys, ["b"]],
  );
  assert.deepEqual(
    sink.events(fragmented).map(({ prev }) => prev),
    [...keys, undefined],
  );
  // The events of the deletion have between 300,000 and 400,000 bytes. The put follows them.
  assert.deepEqual(countFragments(sink.record(fragmented)), [4, 1]);
  assert.equal(describeEvents(sink.events(putsOnly)), `${putRevision}+b`);

  // The events are joined into a few buffers, called parts. Otherwise there would be thousands.
  const partsPerWriteMax = 20;
  assert.ok(sink.partsMax <= partsPerWriteMax, `${sink.partsMax} parts`);
});

test("the fragment size follows the request size limit", () => {
  const harness = new WatchHarness({ fragmentBytesMax: 400 });
  const { sink, stream } = harness.open();
  const id = watch(stream, "a..z", { wants: Want.fragment });

  // Two of the three events fit into a fragment.
  harness.txn(["a", "b", "c"].map((put) => ({ put, value: "x".repeat(100) })));
  harness.hub.turn();
  assert.deepEqual(countFragments(sink.record(id)), [2]);
});

test("large previous values are read over several turns, and their revision arrives whole", (t) => {
  const harness = new WatchHarness();
  const keys = [..."bcdefghijklmnopq"];
  for (const key of keys) harness.put(key, key.repeat(1 << 20));
  const { sink, stream } = harness.open();
  const withoutPrevious = watch(stream, "a..", { start: harness.put("0") });
  const withPrevious = watch(stream, "a..", { wants: Want.prevKv });
  harness.put("a", "1");
  harness.deleteFrom("b");
  harness.put("a", "2");

  const reads = t.mock.method(harness.store.read, "rowAt").mock;
  for (let hasMore = true; hasMore; reads.resetCalls()) {
    hasMore = harness.hub.turn();
    assert.ok(reads.callCount() <= 8, `${reads.callCount()} in one turn`);
  }

  assert.equal(
    describeEvents(sink.events(withPrevious)),
    describeEvents(sink.events(withoutPrevious)),
  );

  // The first character identifies a previous value.
  const { messages } = sink.record(withPrevious);
  const reported = messages.map(({ events }) => events.map(({ prev }) => prev?.[0]));
  assert.deepEqual(reported, [[undefined], keys, ["1"]]);
});
