// Watchers that are behind: how they take turns, and which work they share.
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { Want } from "../../../src/state/watch/flags.ts";
import { keptChangesMax } from "../../../src/state/watch/indexedCatchUp.ts";
import type { WatchStream } from "../../../src/state/watch/stream.ts";
import { spec, TestSink, WatchHarness, watch } from "./support.ts";

/** A stream that stalls after every message. */
function openSlow(harness: WatchHarness): ReturnType<WatchHarness["open"]> {
  const client = harness.open();
  client.sink.open = false;
  return client;
}

const revisionsOf = (sink: TestSink, id: number): readonly number[] =>
  sink.events(id).map(({ revision }) => revision);

/** Counts the index lookups and the reads of history. */
function countReads(
  t: TestContext,
  { store }: WatchHarness,
): () => { lookups: number; reads: number } {
  const lookups = t.mock.method(store.read, "keyChanges").mock;
  const reads = t.mock.method(store, "history").mock;
  return () => ({ lookups: lookups.callCount(), reads: reads.callCount() });
}

for (const [source, changes] of [
  ["the index", 1_000],
  ["the history", 8_000],
] as const) {
  test(`a quiet watcher gets the next turn beside many that catch up from ${source}`, () => {
    const harness = new WatchHarness();
    for (let i = 0; i < changes; i++) harness.put(`k${i % 10}`);
    const { sink, stream } = openSlow(harness);
    stream.create(spec("quiet"));
    for (let i = 0; i < 20; i++) stream.create(spec("k..l", { start: 2 }));
    harness.settle();

    const start = harness.put("quiet");
    harness.settle();
    stream.drained();
    harness.settle();
    assert.equal(sink.events(0).length, 1);

    // A lock waiter starts at the revision that it has just read.
    stream.create(spec("quiet", { start, id: 100 }));
    stream.drained();
    harness.settle();
    assert.equal(sink.events(100).length, 1);
  });

  test(`the resumed watchers of a slow stream advance evenly through ${source}`, () => {
    const harness = new WatchHarness();
    for (let i = 0; i < changes; i++) {
      for (const key of "abc") harness.put(key);
    }
    const { sink, stream } = openSlow(harness);
    for (const key of "abc") stream.create(spec(key, { start: 2 }));

    for (let i = 0; i < 9; i++) {
      stream.drained();
      harness.settle();
    }

    assert.deepEqual(
      [0, 1, 2].map((id) => sink.record(id).messages.length),
      [3, 3, 3],
    );
  });

  test(`clients that resume one prefix share the reads of ${source}`, (t) => {
    const readsFor = (count: number): number => {
      const harness = new WatchHarness();
      for (let i = 0; i < changes; i++) harness.put(`k${i % 10}`);
      const counts = countReads(t, harness);
      const clients = Array.from({ length: count }, () => harness.open());

      for (const { stream } of clients) stream.create(spec("k..l", { start: 2 }));
      harness.settle();
      for (const { sink } of clients) assert.equal(sink.events(0).length, changes);
      return counts().reads;
    };

    assert.equal(readsFor(12), readsFor(1));
  });

  test(`a slow stream that reads ${source} uses the index once`, (t) => {
    const harness = new WatchHarness();
    for (let i = 0; i < changes; i++) harness.put(`k${i % 10}`);
    const counts = countReads(t, harness);
    const { sink, stream } = openSlow(harness);

    stream.create(spec("k..l", { start: 2 }));
    for (; harness.hub.behindCount > 0; stream.drained()) harness.settle();

    assert.equal(sink.events(0).length, changes);
    assert.deepEqual(counts(), {
      lookups: 1,
      reads: source === "the index" ? changes : changes / 1_000,
    });
  });
}

test("watchers that fall behind again and again do not starve one with a backlog", () => {
  const harness = new WatchHarness();
  for (let i = 0; i < 1_000; i++) harness.put("old");
  const { sink, stream } = openSlow(harness);
  stream.create(spec("old", { start: 2 }));
  for (const key of "abc") stream.create(spec(key));

  // It needs four passes through a queue of four watchers, each of which may be overtaken three
  // times.
  for (let i = 0; i < 4 * 4 * (1 + 3); i++) {
    harness.settle();
    for (const key of "abc") harness.put(key);
    harness.settle();
    stream.drained();
  }

  assert.equal(sink.events(0).length, 1_000);
});

test("chunks that were read for another client do not use up the turns of a stream", () => {
  const harness = new WatchHarness();
  harness.put("quiet");
  for (let i = 0; i < 1_000; i++) harness.put("busy");
  const other = openSlow(harness);
  const own = openSlow(harness);
  other.stream.create(spec("busy", { start: 2 }));
  own.stream.create(spec("quiet", { start: 2 }));
  own.stream.create(spec("busy", { start: 2 }));

  for (let i = 0; i < 2; i++) {
    harness.settle();
    other.stream.drained();
    own.stream.drained();
  }

  assert.equal(own.sink.record(1).messages.length, 1);
  assert.equal(own.sink.events(0).length, 1);
});

test("users take turns, and so do the connections of one user", () => {
  const harness = new WatchHarness();
  const open = (group: string, connection: string, start: number): TestSink => {
    const sink = Object.assign(new TestSink(), { queueClient: { group, connection } });
    harness.hub.open(sink).create(spec("k..l", { start }));
    return sink;
  };
  for (let i = 0; i < 22_000; i++) harness.put("k");

  // The connections are so far apart that no chunk serves two of them.
  const greedy = [0, 1, 2, 3].map(() => open("alice", "a", 2));
  const sameUser = open("alice", "b", 6_000);
  const otherUser = open("bob", "c", 12_000);

  for (let turn = 0; turn < 16; turn++) harness.hub.turn();

  const chunks = (sink: TestSink | undefined): number => sink?.record(0).messages.length ?? 0;
  assert.equal(chunks(greedy[0]), 4);
  assert.equal(chunks(sameUser), 4);
  assert.equal(chunks(otherUser), 8);
});

test("the index serves other clients while a long revision is read", () => {
  const harness = new WatchHarness();
  const start = harness.txn(Array.from({ length: 2_000 }, (_, i) => ({ put: `k${i}`, value: "" })));
  const wide = harness.open();
  const narrow = harness.open();

  wide.stream.create(spec("k..l", { start }));
  harness.hub.turn();
  narrow.stream.create(spec("k7", { start }));
  harness.hub.turn();
  assert.deepEqual(
    { wide: wide.sink.events(0).length, narrow: narrow.sink.events(0).length },
    { wide: 0, narrow: 1 },
  );

  harness.settle();
  assert.equal(wide.sink.events(0).length, 2_000);
});

test("the changes that are kept for slow streams are limited, and released with their watchers", (t) => {
  const harness = new WatchHarness();
  const changes = 1_024;
  for (let i = 0; i < changes; i++) harness.put("k");
  const resume = (range: number): WatchStream => {
    const { stream } = openSlow(harness);
    stream.create(spec(`k..l${range}`, { start: 2 }));
    harness.settle();
    return stream;
  };

  const kept = Array.from({ length: keptChangesMax / changes }, (_, range) => resume(range));
  const extra = resume(kept.length);
  const counts = countReads(t, harness);
  const lookupsOfNextChunk = (stream: WatchStream | undefined): number => {
    const before = counts().lookups;
    stream?.drained();
    harness.settle();
    return counts().lookups - before;
  };

  assert.equal(lookupsOfNextChunk(kept.at(-1)), 0);
  assert.equal(lookupsOfNextChunk(extra), 1);

  kept[0]?.close();
  assert.equal(lookupsOfNextChunk(extra), 1);
  assert.equal(lookupsOfNextChunk(extra), 0);
});

test("a slow stream continues at a compacted revision that has put and deleted a key", () => {
  const harness = new WatchHarness();
  for (let i = 0; i < 256; i++) harness.put("k");
  const revision = harness.txn([{ put: "k", value: "v" }, { del: "k" }]);
  harness.put("k");

  const { sink, stream } = openSlow(harness);
  stream.create(spec("k", { start: 2 }));
  harness.settle();
  assert.equal(sink.events(0).at(-1)?.revision, revision - 1);

  harness.compact(revision);
  stream.drained();
  harness.settle();
  const kinds = sink.events(0).map(({ kind }) => kind);
  assert.deepEqual(kinds.slice(256), ["delete", "put"]);
});

test("a watcher of one key that has not changed since its start needs no turn to catch up", () => {
  const harness = new WatchHarness();
  harness.put("holder");
  const start = harness.put("waiter");
  harness.put("other");
  const { sink, stream } = harness.open();

  for (const key of ["holder", "missing"]) stream.create(spec(key, { start }));
  assert.equal(harness.hub.behindCount, 0);
  assert.equal(harness.wakes, 0);

  const deleted = harness.delete("holder");
  harness.hub.deliver();
  assert.deepEqual(revisionsOf(sink, 0), [deleted]);
});

for (const [change, write] of [
  ["a put", (harness: WatchHarness) => harness.put("b")],
  ["a deletion", (harness: WatchHarness) => harness.delete("b")],
  ["an unfinished deletion of many keys", (harness: WatchHarness) => harness.deleteFrom("a")],
] as const) {
  test(`a watcher of one key receives ${change} at its start revision`, () => {
    const longDeletes = { keysMin: 2, keysPerStep: 1, batchRowsMax: 8 };
    const harness = new WatchHarness({ longDeletes });
    for (const key of "abc") harness.put(key);
    const start = write(harness);

    const { sink, stream } = harness.open();
    stream.create(spec("b", { start }));
    harness.settle();
    assert.deepEqual(revisionsOf(sink, 0), [start]);
  });
}

test("a watcher of one unchanged key is cancelled if its start is compacted", () => {
  const harness = new WatchHarness();
  harness.put("quiet");
  const start = harness.put("other");
  const floor = harness.put("other");
  harness.compact(floor);

  const { sink, stream } = harness.open();
  stream.create(spec("quiet", { start }));
  harness.settle();
  assert.equal(sink.record(0).compacted, floor);
});

const backlogs: Readonly<Record<string, (harness: WatchHarness) => void>> = {
  "several chunks of the index": (harness) => {
    for (let i = 0; i < 600; i++) harness.put("k");
  },
  "several chunks of the history": (harness) => {
    for (let i = 0; i < 2_500; i++) harness.put(`k${i}`);
  },
  "several messages of one chunk": (harness) => {
    // The encoding of these bytes is six times as long as their rows.
    for (let i = 0; i < 1_200; i++) harness.put(`k${i}`, "\0".repeat(500));
  },
  "a long revision": (harness) => {
    harness.txn(Array.from({ length: 600 }, (_, i) => ({ put: `k${i}`, value: "v" })));
    harness.put("k");
  },
};

for (const [name, write] of Object.entries(backlogs)) {
  test(`with the options of etcd's proxy, no header overtakes an event in ${name}`, () => {
    const harness = new WatchHarness();
    write(harness);
    const current = harness.put("other");

    const { sink, stream } = harness.open();
    const proxy = watch(stream, "k..l", { start: 2, wants: Want.prevKv | Want.progress });
    const others = [Want.prevKv, Want.progress].map((wants) =>
      watch(stream, "k..l", { start: 2, wants }),
    );
    harness.settle();

    const { messages } = sink.record(proxy);
    assert.ok(messages.length > 1);
    for (const [at, { revision }] of messages.entries()) {
      const next = messages[at + 1]?.events[0]?.revision ?? current + 1;
      assert.ok(revision < next, `the header of ${revision} precedes the event of ${next}`);
    }
    assert.equal(messages.at(-1)?.revision, current);

    for (const id of others) {
      const headers = sink.record(id).messages.map(({ revision }) => revision);
      assert.deepEqual(new Set(headers), new Set([current]));
    }
  });
}
