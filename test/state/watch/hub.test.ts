// The rules of the hub: start revisions, IDs, filters, progress, slow streams, compaction and
// limits. They follow etcd's documentation of the Watch service. A number after # is an issue of
// etcd that must not occur here.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Want } from "../../../src/state/watch/flags.ts";
import { describeEvents, spec, WatchHarness, watch } from "./support.ts";

test("watchers of keys, ranges and prefixes receive the events of a turn in one message", () => {
  const harness = new WatchHarness();
  const { sink, stream } = harness.open();
  const watchers = [
    { keys: "b", expected: "2+b 4-b" },
    { keys: "a..c", expected: "2+a 2+b 4-b" },
    { keys: "b..", expected: "2+b 3+c 4-b" },
    { keys: "..", expected: "2+a 2+b 3+c 4-b" },
    { keys: "bb", expected: "" },
  ].map((row) => ({ ...row, id: watch(stream, row.keys) }));

  harness.txn([
    { put: "a", value: "1" },
    { put: "b", value: "2" },
  ]);
  harness.put("c");
  harness.delete("b");
  harness.hub.turn();

  for (const { id, keys, expected } of watchers) {
    assert.equal(describeEvents(sink.events(id)), expected, keys);
    assert.deepEqual(
      sink.record(id).messages.map(({ revision }) => revision),
      expected === "" ? [] : [4],
      `${keys}: the header has the revision of the last event`,
    );
  }
});

test("watch IDs are assigned from 0, and explicit IDs are kept, even negative or huge ones", () => {
  const { stream } = new WatchHarness().open();
  const huge = 2n ** 63n - 1n;

  assert.equal(stream.create(spec("a")), 0);
  assert.equal(stream.create(spec("a", { id: 1 })), 1);
  assert.equal(stream.create(spec("a")), 2);
  assert.equal(stream.create(spec("a", { id: -7 })), -7);
  assert.equal(stream.create(spec("a", { id: huge })), huge);

  assert.equal(stream.create(spec("a", { id: huge })), "duplicateId");
  assert.equal(stream.create(spec("a", { id: 1 })), "duplicateId");

  assert.equal(stream.cancel(1), true);
  assert.equal(stream.cancel(1), false);
  assert.equal(stream.create(spec("a", { id: 1 })), 1);
});

test("a watch on an empty range is rejected", () => {
  const { stream } = new WatchHarness().open();
  for (const target of ["b..a", "b..b"]) assert.equal(stream.create(spec(target)), "emptyRange");
});

test("a watch from a future revision gets nothing older (#20221)", () => {
  const harness = new WatchHarness();
  const { sink, stream } = harness.open();
  harness.put("a");
  stream.create(spec("a", { start: 5, wants: Want.progress }));

  for (let i = 0; i < 5; i++) harness.put("a");
  stream.requestProgress();
  harness.hub.turn();
  assert.equal(describeEvents(sink.events(0)), "5+a 6+a 7+a");

  // A progress notification below the start revision would make a client resume too early.
  const later = harness.open();
  later.stream.create(spec("a", { start: 100, wants: Want.progress }));
  for (let i = 0; i < 50; i++) harness.hub.tick();
  later.stream.requestProgress();
  assert.deepEqual(
    { ofStream: later.sink.progress, ofWatcher: later.sink.record(0).progress },
    { ofStream: [], ofWatcher: [] },
  );

  harness.hub.rebind(harness.store);
  harness.settle();
  harness.put("a");
  harness.hub.turn();
  assert.equal(describeEvents(later.sink.events(0)), "", "nor after the state was replaced");
});

test("a watch from a past revision replays history and continues live without gaps or duplicates", () => {
  const harness = new WatchHarness();
  for (let i = 0; i < 2500; i++) harness.put(i % 2 === 0 ? "a" : "b", String(i));
  harness.flush();
  for (let i = 0; i < 100; i++) harness.put("a", String(i));

  const { sink, stream } = harness.open();
  const ofKey = watch(stream, "a", { start: 2 });
  const ofRange = watch(stream, "a..c", { start: 1200 });
  while (harness.hub.turn()) harness.put("a", "meanwhile");
  harness.put("a", "after");
  harness.hub.turn();

  for (const { id, from } of [
    { id: ofKey, from: 2 },
    { id: ofRange, from: 1200 },
  ] as const) {
    const revisions = sink.events(id).map((event) => event.revision);
    assert.equal(revisions[0], from);
    assert.equal(revisions.at(-1), harness.store.revision);
    assert.equal(new Set(revisions).size, revisions.length, "no repeat");
    const spans = sink
      .record(id)
      .messages.map(({ events }) => new Set(events.map((event) => event.revision)).size);
    assert.ok(Math.max(...spans) <= 1000, "at most 1000 revisions a message");
  }
  assert.equal(sink.events(ofRange).length, harness.store.revision - 1200 + 1, "all of the range");
});

test("a watcher applies event filters and receives previous key-values on request", () => {
  const harness = new WatchHarness();
  const past = harness.put("a", "1");
  const now = 0;
  const { sink, stream } = harness.open();
  const filtered = [
    { wants: Want.noPut, start: now, expected: "4-a" },
    { wants: Want.noPut, start: past, expected: "4-a" },
    { wants: Want.noDelete, start: now, expected: "3+a 5+a" },
    { wants: Want.noDelete, start: past, expected: "2+a 3+a 5+a" },
    { wants: Want.noPut | Want.noDelete, start: now, expected: "" },
    { wants: Want.noPut | Want.noDelete, start: past, expected: "" },
  ].map(({ expected, ...options }) => ({ id: watch(stream, "a", options), expected }));
  const live = watch(stream, "a", { wants: Want.prevKv, start: now });
  const late = watch(stream, "a", { wants: Want.prevKv, start: past });

  harness.put("a", "2");
  harness.delete("a");
  harness.put("a", "3");
  harness.settle();

  for (const { id, expected } of filtered) {
    assert.equal(describeEvents(sink.events(id)), expected, `watcher ${id}`);
    if (expected === "") assert.deepEqual(sink.record(id).messages, [], "no empty message is sent");
  }

  assert.equal(describeEvents(sink.events(live)), "3+a 4-a 5+a");
  assert.equal(describeEvents(sink.events(late)), "2+a 3+a 4-a 5+a");
  assert.deepEqual(
    sink.events(late).map((event) => event.prev),
    [undefined, "1", "2", undefined],
  );
});

test("a watch is either complete or cancelled with the compacted revision (#17780, #18089)", () => {
  const harness = new WatchHarness();
  for (let i = 0; i < 20; i++) harness.put("a", String(i));
  harness.compact(10);

  const { sink, stream } = harness.open();
  const watchers = [
    { start: 5, expected: { compacted: 10, eventCount: 0 } },
    { start: 9, expected: { compacted: 10, eventCount: 0 } },
    // The last revision is 21.
    { start: 10, expected: { compacted: undefined, eventCount: 12 } },
    { start: 11, expected: { compacted: undefined, eventCount: 11 } },
  ].map((row) => ({ ...row, id: watch(stream, "a", { start: row.start }) }));
  harness.settle();

  for (const { id, start, expected } of watchers) {
    const actual = { compacted: sink.record(id).compacted, eventCount: sink.events(id).length };
    assert.deepEqual(actual, expected, `from revision ${start}`);
  }

  // The ID of a cancelled watcher stays in use until the client cancels it too.
  const { id } = watchers.find(({ start }) => start === 9) ?? assert.fail();
  assert.equal(stream.create(spec("a", { id })), "duplicateId");
  assert.equal(stream.cancel(id), true);
  assert.equal(stream.cancel(id), false);
  assert.equal(stream.create(spec("a", { id })), id);
});

test("a start from another history gets the compaction error", () => {
  const harness = new WatchHarness();
  for (let i = 0; i < 20; i++) harness.put("a");
  const revision = harness.put("a");
  const { sink, stream } = harness.open();
  const resultOf = (start: number): number | undefined => {
    const id = watch(stream, "a", { start });
    harness.settle();
    return sink.record(id).compacted;
  };

  assert.equal(resultOf(revision + 1e9), undefined, "the store is not compacted");
  assert.equal(resultOf(1e13 - 1), undefined);
  assert.equal(resultOf(1e13), 1, "a revision from the clock of a forced member");
  assert.equal(resultOf(1e15 - 1), 1);
  assert.equal(resultOf(1e15), undefined);
  assert.equal(resultOf(2 ** 63), undefined);

  harness.compact(10);
  assert.equal(resultOf(revision + 1e9 - 1), undefined);
  assert.equal(resultOf(revision + 1e9), 10);
  assert.equal(resultOf(1e15 - 1), 10);
  assert.equal(resultOf(1e15), undefined);
  assert.equal(resultOf(2 ** 63), undefined, "the watch of etcd's gRPC proxy");
});

test("a compaction during catch-up cancels the watcher instead of skipping events", () => {
  const harness = new WatchHarness();
  for (let i = 0; i < 3000; i++) harness.put("a", String(i));

  const { sink, stream } = harness.open();
  stream.create(spec("a", { start: 2 }));
  harness.hub.turn();
  const received = sink.events(0).length;
  assert.ok(received > 0 && received <= 1000, `${received}`);

  harness.compact(2000);
  harness.settle();
  assert.equal(sink.events(0).length, received, "nothing from above the gap");
  assert.equal(sink.record(0).compacted, 2000);
});

test("a late watcher of a few keys reads only their rows, however long the history is", (t) => {
  const harness = new WatchHarness();
  const first = harness.put("a/1");
  for (let i = 0; i < 3000; i++) harness.put(`other/${i}`);
  const deleted = harness.delete("a/1");
  const last = harness.put("a/2");
  const { sink, stream } = harness.open();
  const history = t.mock.method(harness.store, "history");

  const ofKey = watch(stream, "a/1", { start: first });
  const ofRange = watch(stream, "a..b", { start: first });
  const ofUnchangedKey = watch(stream, "unchanged", { start: first });
  assert.equal(harness.hub.turn(), false);
  assert.equal(harness.hub.behindCount, 0);

  assert.equal(describeEvents(sink.events(ofKey)), `${first}+a/1 ${deleted}-a/1`);
  assert.equal(describeEvents(sink.events(ofRange)), `${first}+a/1 ${deleted}-a/1 ${last}+a/2`);
  assert.equal(describeEvents(sink.events(ofUnchangedKey)), "");

  const eventCount = sink.events(ofKey).length + sink.events(ofRange).length;
  assert.equal(history.mock.callCount(), eventCount, "one read for each event");
});

test("a late watcher of one key gets every revision of a history that takes several rounds", () => {
  const harness = new WatchHarness();
  const revisions = Array.from({ length: 600 }, () => harness.put("a"));

  const { sink, stream } = harness.open();
  stream.create(spec("a", { start: 2 }));
  harness.settle();

  assert.deepEqual(
    sink.events(0).map(({ revision }) => revision),
    revisions,
  );
});

test("no rows are read for late watchers while their stream accepts no message", (t) => {
  const harness = new WatchHarness();
  const keys = Array.from({ length: 20 }, (_, i) => `k${i}`);
  for (const key of keys) harness.put(key);
  const { sink, stream } = harness.open();
  const history = t.mock.method(harness.store, "history");

  sink.open = false;
  for (const key of keys) stream.create(spec(key, { start: 2 }));
  for (const _ of keys) {
    harness.settle();
    stream.drained();
  }

  assert.deepEqual(
    keys.map((_, id) => describeEvents(sink.events(id))),
    keys.map((key, i) => `${2 + i}+${key}`),
  );
  assert.equal(history.mock.callCount(), keys.length);
});

test("a client with many late watchers takes turns with a client that has one", () => {
  const harness = new WatchHarness();
  for (let i = 0; i < 20_000; i++) harness.put(`k${i}`);
  const greedy = harness.open();
  const other = harness.open();

  for (let i = 0; i < 8; i++) greedy.stream.create(spec("..", { start: 2 + 2_000 * i }));
  const start = 18_500;
  const id = watch(other.stream, "..", { start });

  // A turn reads up to 1,000 revisions, so this watcher needs two turns. It gets every second one.
  for (let turn = 0; turn < 4; turn++) harness.hub.turn();

  assert.equal(other.sink.events(id).length, harness.store.revision - start + 1);
});

test("a delete at exactly the compacted revision is still seen (#19179)", () => {
  const harness = new WatchHarness();
  harness.put("a");
  harness.put("b");
  const deleted = harness.delete("a");
  harness.compact(deleted);

  const { sink, stream } = harness.open();
  stream.create(spec("a", { start: deleted, wants: Want.prevKv }));
  harness.settle();

  assert.equal(describeEvents(sink.events(0)), `${deleted}-a`);
  assert.equal(sink.record(0).compacted, undefined);
});

test("a stalled client blocks no other watcher and accumulates no backlog (#17529, #15402, #16839)", () => {
  const harness = new WatchHarness();
  const slow = harness.open();
  const fast = harness.open();
  slow.stream.create(spec("a"));
  fast.stream.create(spec("a"));

  slow.sink.open = false;
  for (let i = 0; i < 3000; i++) {
    harness.put("a", String(i));
    harness.hub.turn();
  }

  assert.equal(slow.sink.events(0).length, 1, "only the message that stalled the stream");
  assert.equal(fast.sink.events(0).length, 3000);

  slow.stream.requestProgress();
  assert.deepEqual(slow.sink.progress, [], "no progress while behind");

  slow.sink.open = true;
  slow.stream.drained();
  harness.settle();
  assert.deepEqual(
    slow.sink.events(0).map((event) => event.revision),
    fast.sink.events(0).map((event) => event.revision),
  );
});

test("a watcher that is far behind does not delay one that has nearly caught up", () => {
  const harness = new WatchHarness();
  for (let i = 0; i < 20_000; i++) harness.put("a", String(i));
  const { sink, stream } = harness.open();
  const farBehind = watch(stream, "a", { start: 2 });
  harness.hub.turn();

  const nearlyCurrent = watch(stream, "a", { start: 20_000 });
  harness.hub.turn();
  harness.hub.turn();

  assert.equal(sink.events(nearlyCurrent).length, 2, "it had its turn");
  assert.ok(sink.events(farBehind).length < 20_000, "the other is still reading");
});

test("progress is sent on request once all watchers are synced, and periodically to idle watchers", () => {
  const harness = new WatchHarness({ progressTicks: 10 });
  const { sink, stream } = harness.open();
  stream.requestProgress();
  assert.deepEqual(sink.progress, [], "no watcher, no answer");

  for (let i = 0; i < 3; i++) harness.put("b");
  const withProgress = watch(stream, "a", { wants: Want.progress });
  const withoutProgress = watch(stream, "b", { start: 2 });
  stream.requestProgress();
  assert.deepEqual(sink.progress, [], "one is behind");

  harness.settle();
  stream.requestProgress();
  assert.deepEqual(sink.progress, [4]);

  harness.put("a");
  for (let i = 0; i < 11; i++) harness.hub.tick();
  assert.deepEqual(sink.record(withProgress).progress, [], "it was sent an event");

  for (let i = 0; i < 10; i++) harness.hub.tick();
  assert.deepEqual(sink.record(withProgress).progress, [5]);
  assert.deepEqual(sink.record(withoutProgress).progress, [], "it did not ask");
});

test("a progress notification reports only revisions whose events were already sent", () => {
  const harness = new WatchHarness();
  const { sink, stream } = harness.open();
  stream.create(spec("a"));
  harness.put("a");
  stream.requestProgress();

  assert.deepEqual(sink.progress, [2]);
  assert.equal(sink.events(0).length, 1);
});

test("periodic progress is not sent to a watcher that lags or starts in the future", () => {
  const harness = new WatchHarness({ progressTicks: 1 });
  const { sink, stream } = harness.open();
  harness.put("a");
  const lagging = watch(stream, "a", { start: 2, wants: Want.progress });
  const future = watch(stream, "a", { start: 9, wants: Want.progress });
  const progress = () => ({
    lagging: sink.record(lagging).progress,
    future: sink.record(future).progress,
  });

  harness.hub.tick();
  assert.deepEqual(sink.events(lagging), []);
  assert.deepEqual(progress(), { lagging: [], future: [] });

  harness.settle();
  for (let i = 0; i < 2; i++) harness.hub.tick();
  assert.deepEqual(progress(), { lagging: [2], future: [] });
});

test("all watchers resume from their revision after the state is replaced", () => {
  const harness = new WatchHarness();
  const { sink, stream } = harness.open();
  stream.create(spec("a"));
  harness.put("a", "1");
  harness.hub.turn();

  harness.put("a", "2");
  // The store has reported the second change to the hub, which has not sent it yet.
  harness.hub.rebind(harness.store);
  harness.put("a", "3");
  harness.settle();
  harness.put("a", "4");
  harness.hub.turn();

  assert.equal(describeEvents(sink.events(0)), "2+a 3+a 4+a 5+a");
});

test("watchers per stream, watchers per member and their key bytes are limited", () => {
  const limits = { watchersPerStreamMax: 2, watchersMax: 3, keyBytesMax: 1000 };
  const { hub } = new WatchHarness({ limits });
  const open = () => hub.open(new WatchHarness().open().sink);
  const one = open();
  const two = open();

  assert.deepEqual(
    [one, one, one, two, two].map((s) => s.create(spec("a"))),
    [0, 1, "tooMany", 0, "tooMany"],
  );

  one.close();
  two.close();

  // Both ends of a range count. The range of one key ends at that key plus a zero byte, so a key of
  // 600 bytes counts as 1,201 bytes, and one of 400 bytes as 801.
  const three = open();
  assert.equal(three.create(spec("k".repeat(600))), "tooMany");
  assert.equal(three.create(spec("k".repeat(400))), 0);
  assert.equal(three.create(spec("k".repeat(400))), "tooMany");
  assert.equal(three.cancel(0), true);
  assert.equal(three.create(spec("k".repeat(400))), 1);
});

test("closing a stream removes its watchers, and a hub without watchers does not listen to the store", () => {
  const harness = new WatchHarness();
  let listens = 0;
  const { store } = harness;
  const listen = store.listen.bind(store);
  store.listen = (sink) => {
    listens++;
    const stop = listen(sink);
    return () => {
      listens--;
      stop();
    };
  };

  const { stream, sink } = harness.open();
  assert.equal(listens, 0);
  for (let i = 0; i < 100; i++) stream.create(spec(`k${i}`, { start: i % 2 }));
  assert.equal(listens, 1);

  stream.close();
  stream.close();
  assert.deepEqual(
    { listens, watchers: harness.hub.watcherCount, behind: harness.hub.behindCount },
    { listens: 0, watchers: 0, behind: 0 },
  );

  const other = harness.open();
  other.stream.create(spec("a"));
  harness.hub.stop();
  assert.equal(other.sink.stopped, true);
  assert.equal(harness.hub.watcherCount, 0);
  assert.equal(sink.stopped, false, "a closed stream is not notified");
});

test("a cancelled watcher receives no periodic progress", () => {
  const harness = new WatchHarness({ progressTicks: 1 });
  const { sink, stream } = harness.open();
  const cancelled = watch(stream, "a", { wants: Want.progress });
  const remaining = watch(stream, "b", { wants: Want.progress });

  stream.cancel(cancelled);
  harness.hub.tick();

  assert.deepEqual(sink.record(cancelled).progress, []);
  assert.deepEqual(sink.record(remaining).progress, [1]);
});
