// Reads and deletions skip the chunks of deleted keys, and still find every key that exists.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Prng } from "../../../../src/base/prng.ts";
import { KeyTable } from "../../../../src/state/mvcc/index/keyTable.ts";
import { chunkSlotsMax } from "../../../../src/state/mvcc/index/sortedKeys.ts";
import { keyRange, Target } from "../../../../src/state/mvcc/queries/rangeQuery.ts";
import { scaled } from "../../../support/scale.ts";
import { bytes, keysOf, query, StoreHarness } from "../support.ts";

const keyAt = (position: number): string => `k${String(position).padStart(5, "0")}`;

function deleteRange({ store }: StoreHarness, from: string, to: string): number {
  store.write.begin();
  const count = store.write.deleteRange(keyRange(bytes(from), bytes(to)));
  store.write.end();
  return count;
}

test("the finished jobs of a queue are not visited, also at a recent revision", (t) => {
  const jobs = 20_000;
  const harness = new StoreHarness();
  for (let i = 0; i <= jobs; i++) harness.put(keyAt(i));
  for (let i = 0; i < jobs; i++) harness.delete(keyAt(i));
  const { revision } = harness.store;
  harness.put("other");
  harness.flush();

  const range = keyRange(bytes("k"), bytes("l"));
  const assertFirstJob = (fields: object): void => {
    const { rows } = harness.store.read.range(query({ from: "k", to: "l", limit: 1, ...fields }));
    assert.equal(keysOf(rows), keyAt(jobs));
  };
  const actions = {
    "first key": () => assertFirstJob({}),
    "oldest key": () => assertFirstJob({ sortTarget: Target.create }),
    "recent revision": () => assertFirstJob({ revision }),
    compare: () => assert.ok(harness.store.read.every(range, () => true)),
  };

  for (const isRestarted of [false, true]) {
    if (isRestarted) harness.reopen();
    const lookups = t.mock.method(KeyTable.prototype, "version");
    for (const [name, action] of Object.entries(actions)) {
      lookups.mock.resetCalls();
      action();
      assert.ok(lookups.mock.callCount() < 4 * chunkSlotsMax, name);
    }
    lookups.mock.restore();
    assert.ok(harness.store.read.countVisited(range, revision).all <= chunkSlotsMax);
  }

  const lookups = t.mock.method(KeyTable.prototype, "version");
  assert.equal(deleteRange(harness, "k", "l"), 1);
  assert.ok(lookups.mock.callCount() < 4 * chunkSlotsMax);
});

test("ranges match a model while chunks lose all keys, gain some, split and merge", (t) => {
  const seed = Number(process.env.QUORLET_SEED ?? 1);
  t.diagnostic(`seed ${seed}`);
  const random = new Prng(seed);
  const harness = new StoreHarness({ keysPerIndexChunk: 4 });
  const living = new Set<string>();
  const keysByRevision = new Map<number, readonly string[]>();
  const randomRange = (keysMax: number): { from: string; to: string } => {
    const position = random.integer(200);
    return { from: keyAt(position), to: keyAt(position + random.integer(keysMax)) };
  };

  for (let step = 0; step < scaled(4_000); step++) {
    const { from, to } = randomRange(100);
    if (random.oneIn(5)) {
      const deleted = [...living].filter((key) => key >= from && key < to);
      assert.equal(deleteRange(harness, from, to), deleted.length);
      for (const key of deleted) living.delete(key);
    } else {
      harness.put(from);
      living.add(from);
    }
    keysByRevision.set(harness.store.revision, [...living].sort());

    if (random.oneIn(300)) {
      harness.store.compact(harness.store.revision - random.integer(50));
      harness.sweepAll();
    }
    if (random.oneIn(500)) {
      harness.flush();
      harness.reopen();
    }

    const revision = harness.store.revision - random.integer(10);
    const expected = keysByRevision.get(revision);
    if (expected === undefined || revision < harness.store.compactedRevision) continue;
    const range = randomRange(200);
    const inRange = expected.filter((key) => key >= range.from && key < range.to);
    const { rows, count } = harness.store.read.range(query({ ...range, revision }));
    assert.equal(keysOf(rows), inRange.join(" "));
    assert.equal(count, inRange.length);
  }
});
