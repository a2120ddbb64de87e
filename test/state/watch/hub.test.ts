// The hub by its rules: starts, ids, filters, progress, slow streams, compaction, bounds. Rules are
// of etcd's documentation of the Watch service; numbers behind # are issues of etcd that must not
// return.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Want } from "../../../src/state/watch/flags.ts";

import { spec, WatchHarness } from "./support.ts";

const texts = (events: readonly { kind: string; key: string; revision: number }[]): string =>
  events
    .map(({ kind, key, revision }) => `${revision}${kind === "put" ? "+" : "-"}${key}`)
    .join(" ");

test("watchers of keys, ranges and prefixes receive the events of a turn in one message", () => {
  const harness = new WatchHarness();
  const { sink, stream } = harness.open();
  for (const target of ["b", "a..c", "b..", "..", "bb"]) stream.create(spec(target));

  harness.txn([
    { put: "a", value: "1" },
    { put: "b", value: "2" },
  ]);
  harness.put("c");
  harness.delete("b");
  harness.hub.turn();

  const got = [0, 1, 2, 3, 4].map((id) => texts(sink.events(id)));
  assert.deepEqual(got, ["2+b 4-b", "2+a 2+b 4-b", "2+b 3+c 4-b", "2+a 2+b 3+c 4-b", ""]);
  assert.deepEqual(
    sink.record(1).messages.map((m) => m.revision),
    [4],
    "header: the last event's",
  );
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
  assert.equal(texts(sink.events(0)), "5+a 6+a 7+a");

  // A word of progress below its start would make a client resume from there.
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
  assert.equal(texts(later.sink.events(0)), "", "nor after the state was replaced");
});

test("a watch from a past revision replays history and continues live without gaps or duplicates", () => {
  const harness = new WatchHarness();
  for (let i = 0; i < 2500; i++) harness.put(i % 2 === 0 ? "a" : "b", String(i));
  harness.flush();
  for (let i = 0; i < 100; i++) harness.put("a", String(i));

  const { sink, stream } = harness.open();
  stream.create(spec("a", { start: 2 }));
  stream.create(spec("a..c", { start: 1200 }));
  while (harness.hub.turn()) harness.put("a", "meanwhile");
  harness.put("a", "after");
  harness.hub.turn();

  for (const { id, from } of [
    { id: 0, from: 2 },
    { id: 1, from: 1200 },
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
  assert.equal(sink.events(1).length, harness.store.revision - 1199, "all of the range");
});

test("a watcher applies event filters and receives previous key-values on request", () => {
  const harness = new WatchHarness();
  harness.put("a", "1");
  const { sink, stream } = harness.open();
  for (const wants of [Want.noPut, Want.noDelete, Want.noPut | Want.noDelete, Want.prevKv]) {
    stream.create(spec("a", { wants }));
    stream.create(spec("a", { wants, start: 2 }));
  }

  harness.put("a", "2");
  harness.delete("a");
  harness.put("a", "3");
  harness.settle();

  const got = Array.from({ length: 8 }, (_, id) => texts(sink.events(id)));
  const all = "3+a 4-a 5+a";
  const puts = "3+a 5+a";
  const dels = "4-a";
  assert.deepEqual(got, [dels, dels, puts, `2+a ${puts}`, "", "", all, `2+a ${all}`]);
  assert.deepEqual(
    sink.events(7).map((event) => event.prev),
    [undefined, "1", "2", undefined],
  );
  assert.equal(sink.record(4).messages.length, 0, "an empty message is not sent");
});

test("a watch is either complete or cancelled with the compacted revision (#17780, #18089)", () => {
  const harness = new WatchHarness();
  for (let i = 0; i < 20; i++) harness.put("a", String(i));
  harness.compact(10);

  const { sink, stream } = harness.open();
  for (const start of [5, 9, 10, 11]) stream.create(spec("a", { start }));
  harness.settle();

  const compacted = [0, 1, 2, 3].map((id) => sink.record(id).compacted);
  assert.deepEqual(compacted, [10, 10, undefined, undefined]);
  assert.equal(sink.events(0).length, 0, "no part of it");
  assert.equal(sink.events(1).length, 0, "no part of it");
  assert.equal(sink.events(2).length, 12);
  assert.equal(sink.events(3).length, 11);

  assert.equal(
    stream.create(spec("a", { id: 1 })),
    "duplicateId",
    "the client has not let go of it",
  );
  assert.equal(stream.cancel(1), true);
  assert.equal(stream.cancel(1), false);
  assert.equal(stream.create(spec("a", { id: 1 })), 1);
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

  for (const keys of ["a/1", "a..b", "unchanged"]) stream.create(spec(keys, { start: first }));
  assert.equal(harness.hub.turn(), false);
  assert.equal(harness.hub.behindCount, 0);

  const got = [0, 1, 2].map((id) => texts(sink.events(id)));
  assert.deepEqual(got, [
    `${first}+a/1 ${deleted}-a/1`,
    `${first}+a/1 ${deleted}-a/1 ${last}+a/2`,
    "",
  ]);
  assert.equal(history.mock.callCount(), 5);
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
    keys.map((_, id) => texts(sink.events(id))),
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
  other.stream.create(spec("..", { start: 18_500 }));
  for (let turn = 0; turn < 4; turn++) harness.hub.turn();

  assert.equal(other.sink.events(0).length, 1_502);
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

  assert.equal(texts(sink.events(0)), `${deleted}-a`);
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

  assert.equal(slow.sink.events(0).length, 1, "the message that was one too many");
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
  stream.create(spec("a", { start: 2 }));
  harness.hub.turn();

  stream.create(spec("a", { start: 20_000 }));
  harness.hub.turn();
  harness.hub.turn();

  assert.equal(sink.events(1).length, 2, "it had its turn");
  assert.ok(sink.events(0).length < 20_000, "the other is still reading");
});

test("progress is sent on request once all watchers are synced, and periodically to idle watchers", () => {
  const harness = new WatchHarness({ progressTicks: 10 });
  const { sink, stream } = harness.open();
  stream.requestProgress();
  assert.deepEqual(sink.progress, [], "no watcher, no answer");

  for (let i = 0; i < 3; i++) harness.put("b");
  stream.create(spec("a", { wants: Want.progress }));
  stream.create(spec("b", { start: 2 }));
  stream.requestProgress();
  assert.deepEqual(sink.progress, [], "one is behind");

  harness.settle();
  stream.requestProgress();
  assert.deepEqual(sink.progress, [4]);

  harness.put("a");
  for (let i = 0; i < 11; i++) harness.hub.tick();
  assert.deepEqual(sink.record(0).progress, [], "it was sent an event");

  for (let i = 0; i < 10; i++) harness.hub.tick();
  assert.deepEqual(sink.record(0).progress, [5]);
  assert.deepEqual(sink.record(1).progress, [], "it did not ask");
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
  for (const start of [2, 9]) stream.create(spec("a", { start, wants: Want.progress }));
  const progress = () => [0, 1].map((id) => sink.record(id).progress);

  harness.hub.tick();
  assert.deepEqual(sink.events(0), []);
  assert.deepEqual(progress(), [[], []]);

  harness.settle();
  for (let i = 0; i < 2; i++) harness.hub.tick();
  assert.deepEqual(progress(), [[2], []]);
});

test("all watchers resume from their revision after the state is replaced", () => {
  const harness = new WatchHarness();
  const { sink, stream } = harness.open();
  stream.create(spec("a"));
  harness.put("a", "1");
  harness.hub.turn();

  harness.put("a", "2");
  // The second change was heard but not sent when the state was replaced.
  harness.hub.rebind(harness.store);
  harness.put("a", "3");
  harness.settle();
  harness.put("a", "4");
  harness.hub.turn();

  assert.equal(texts(sink.events(0)), "2+a 3+a 4+a 5+a");
});

test("a large revision is fragmented only for watchers that allow it", () => {
  const harness = new WatchHarness();
  const { sink, stream } = harness.open();
  stream.create(spec("a..z", { wants: Want.fragment }));
  stream.create(spec("a..z"));

  const value = "x".repeat(900_000);
  harness.txn(["a", "b", "c", "d", "e"].map((put) => ({ put, value })));
  harness.hub.turn();

  assert.deepEqual(sink.record(0).fragments, [true, true, false]);
  assert.deepEqual(sink.record(1).fragments, [false]);
  assert.equal(texts(sink.events(0)), texts(sink.events(1)));
});

test("a large deletion is sent as one message or as fragments, according to each watcher's options", () => {
  const harness = new WatchHarness({ fragmentBytesMax: 100_000 });
  const keys = Array.from({ length: 5_000 }, (_, i) => `k${10_000 + i}`);
  harness.txn(keys.map((put) => ({ put, value: put })));
  const { sink, stream } = harness.open();
  for (const wants of [0, Want.prevKv | Want.fragment, Want.noDelete]) {
    stream.create(spec("a..z", { wants }));
  }

  harness.deleteFrom("k");
  harness.put("b");
  assert.ok(harness.settle() > 5);

  assert.deepEqual(
    sink.record(0).messages.map(({ events }) => events.map(({ key }) => key)),
    [keys, ["b"]],
  );
  assert.deepEqual(
    sink.events(1).map(({ prev }) => prev),
    [...keys, undefined],
  );
  assert.deepEqual(sink.record(1).fragments, [true, true, true, false, false]);
  assert.equal(texts(sink.events(2)), "4+b");
  assert.ok(sink.partsMax <= 20, `${sink.partsMax} parts`);
});

test("the fragment size follows the request size limit", () => {
  const harness = new WatchHarness({ fragmentBytesMax: 400 });
  const { sink, stream } = harness.open();
  stream.create(spec("a..z", { wants: Want.fragment }));

  harness.txn(["a", "b", "c"].map((put) => ({ put, value: "x".repeat(100) })));
  harness.hub.turn();
  assert.deepEqual(sink.record(0).fragments, [true, false]);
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
  assert.equal(sink.stopped, false, "a closed stream hears nothing");
});

test("large previous values are read over several turns, and their revision arrives whole", (t) => {
  const harness = new WatchHarness();
  const keys = [..."bcdefghijklmnopq"];
  for (const key of keys) harness.put(key, key.repeat(1 << 20));
  const { sink, stream } = harness.open();
  stream.create(spec("a..", { start: harness.put("0") }));
  stream.create(spec("a..", { wants: Want.prevKv }));
  harness.put("a");
  harness.deleteFrom("b");
  harness.put("a");

  const reads = t.mock.method(harness.store.read, "rowAt").mock;
  for (let hasMore = true; hasMore; reads.resetCalls()) {
    hasMore = harness.hub.turn();
    assert.ok(reads.callCount() <= 8, `${reads.callCount()} in one turn`);
  }

  assert.equal(texts(sink.events(1)), texts(sink.events(0)));
  const reported = sink.record(1).messages.map(({ events }) => events.map(({ prev }) => prev?.[0]));
  assert.deepEqual(reported, [[undefined], keys, ["v"]]);
});

test("a cancelled watcher receives no periodic progress", () => {
  const harness = new WatchHarness({ progressTicks: 1 });
  const { sink, stream } = harness.open();
  for (const key of "ab") stream.create(spec(key, { wants: Want.progress }));

  stream.cancel(0);
  harness.hub.tick();

  assert.deepEqual(sink.record(0).progress, []);
  assert.deepEqual(sink.record(1).progress, [1]);
});
