// The generations of one key, row by row.
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { spanOf } from "../../../../src/base/bytes.ts";
import { Index } from "../../../../src/state/mvcc/index/index.ts";
import { bytes, restoredSlot } from "../support.ts";

/** An index of one key. */
class KeyIndex {
  readonly #index = new Index();
  readonly #key = spanOf(bytes("key"));
  #slot = 0;

  get alive(): boolean {
    return this.#index.isAlive(this.#slot);
  }

  get bytes(): number {
    return this.#index.bytes;
  }

  put(main: number, sub: number): void {
    this.#slot = this.#index.put(this.#key, main, sub);
  }

  tombstone(main: number, sub: number): void {
    this.#index.tombstone(this.#slot, main, sub);
  }

  restorePut(main: number, sub: number, generation: { created: number; version: number }): void {
    this.#slot = restoredSlot(this.#index, this.#key);
    this.#index.restorePut(this.#slot, { main, sub, ...generation });
  }

  restoreTombstone(main: number, sub: number): void {
    this.#slot = restoredSlot(this.#index, this.#key);
    this.#index.restoreTombstone(this.#slot, main, sub);
  }

  at(revision: number) {
    return this.#index.at(this.#slot, revision);
  }

  /** What it drops, and whether nothing is left. */
  compact(revision: number): { drops: string; gone: boolean } {
    const drops: string[] = [];
    const gone = this.#index.compact(this.#slot, revision, (pairs) => {
      for (let i = 0; i < pairs.length; i += 2) drops.push(`${pairs[i]}.${pairs[i + 1]}`);
    });
    return { drops: drops.join(" "), gone };
  }
}

type Step = (index: KeyIndex) => void;

const put =
  (main: number, sub = 0): Step =>
  (index) =>
    index.put(main, sub);

const tombstone =
  (main: number, sub = 0): Step =>
  (index) =>
    index.tombstone(main, sub);

function keyIndexOf(...steps: readonly Step[]): KeyIndex {
  const index = new KeyIndex();
  for (const step of steps) step(index);
  return index;
}

const seen = (index: KeyIndex, revision: number) => {
  const found = index.at(revision);
  if (found === undefined) return undefined;

  const { created, modified, sub, version } = found;
  return { created, modified, sub, version };
};

test("a lookup at a revision finds the version visible at that revision", () => {
  // put 2, put 4, delete 6, put 8: two generations of one key, dead at 6 and 7.
  const index = keyIndexOf(put(2), put(4), tombstone(6), put(8));
  const rows = [
    { at: 1, want: undefined, reason: "before the first put" },
    {
      at: 2,
      want: { created: 2, modified: 2, sub: 0, version: 1 },
      reason: "a put is visible at its own revision",
    },
    { at: 3, want: { created: 2, modified: 2, sub: 0, version: 1 }, reason: "and until the next" },
    { at: 5, want: { created: 2, modified: 4, sub: 0, version: 2 }, reason: "newest at or below" },
    { at: 6, want: undefined, reason: "a tombstone hides the key at its own revision" },
    { at: 7, want: undefined, reason: "and until the next put" },
    {
      at: 8,
      want: { created: 8, modified: 8, sub: 0, version: 1 },
      reason: "a new generation restarts the version",
    },
    { at: 9, want: { created: 8, modified: 8, sub: 0, version: 1 }, reason: "nothing newer" },
  ];

  for (const { at, want, reason } of rows) {
    assert.deepEqual(seen(index, at), want, `at ${at}: ${reason}`);
  }
});

test("a revision with several changes to a key shows the last one", () => {
  const rows = [
    { steps: [put(5, 0), tombstone(5, 3)], at5: undefined, reason: "put, then deleted" },
    {
      steps: [put(2), tombstone(5, 0), put(5, 1)],
      at5: { created: 5, modified: 5, sub: 1, version: 1 },
      reason: "deleted, then put",
    },
    {
      steps: [put(2), put(5, 0), put(5, 7)],
      at5: { created: 2, modified: 5, sub: 7, version: 3 },
      reason: "put twice",
    },
  ];

  for (const { steps, at5, reason } of rows) {
    const index = keyIndexOf(...steps);
    assert.deepEqual(seen(index, 5), at5, reason);

    index.put(9, 0);
    assert.deepEqual(seen(index, 5), at5, `${reason}, seen from later`);
  }
});

test("a compaction keeps what is visible from its revision on", () => {
  const generations = [put(2), put(4), tombstone(6), put(8), put(10)];
  const rows = [
    { at: 1, drops: "", reason: "nothing is older" },
    { at: 2, drops: "", reason: "the newest at the floor stays" },
    { at: 3, drops: "", reason: "visible at 3" },
    { at: 4, drops: "2.0", reason: "2 is hidden by 4" },
    { at: 6, drops: "2.0 4.0", reason: "a tombstone exactly there stays" },
    { at: 7, drops: "2.0 4.0 6.0", reason: "an earlier generation is dropped" },
    { at: 9, drops: "2.0 4.0 6.0", reason: "visible at 9" },
    { at: 10, drops: "2.0 4.0 6.0 8.0", reason: "the newest put always stays" },
    { at: 99, drops: "2.0 4.0 6.0 8.0", reason: "however high the floor" },
  ];

  for (const { at, drops, reason } of rows) {
    const index = keyIndexOf(...generations);
    assert.deepEqual(index.compact(at), { drops, gone: false }, `${at}: ${reason}`);
    assert.deepEqual(index.compact(at), { drops: "", gone: false }, `${at} again`);
  }
});

test("a deleted key is removed from the index with its last tombstone", () => {
  const index = keyIndexOf(put(2), tombstone(3));
  assert.deepEqual(index.compact(3), { drops: "2.0", gone: false });
  assert.deepEqual(index.compact(4), { drops: "3.0", gone: true });
});

test("a generation compacted down to its tombstone still hides the key", () => {
  const index = keyIndexOf(put(2), tombstone(6), put(8));
  index.compact(6);
  assert.equal(seen(index, 6), undefined);
  assert.deepEqual(seen(index, 8), { created: 8, modified: 8, sub: 0, version: 1 });
});

test("the index rebuilt from rows at boot equals the original", () => {
  const index = new KeyIndex();
  // What a compaction at 5 left of: put 2, put 4, put 5, delete 7, put 9.
  index.restorePut(5, 1, { created: 2, version: 3 });
  index.restoreTombstone(7, 0);
  index.restorePut(9, 0, { created: 9, version: 1 });
  assert.deepEqual(seen(index, 6), { created: 2, modified: 5, sub: 1, version: 3 });
  assert.equal(seen(index, 8), undefined);
  assert.deepEqual(seen(index, 9), { created: 9, modified: 9, sub: 0, version: 1 });

  const orphan = new KeyIndex();
  orphan.restoreTombstone(7, 0);
  assert.equal(orphan.alive, false);
  assert.deepEqual(orphan.compact(8), { drops: "7.0", gone: true });
});

test("a random history compacted at any revision matches a list of all states", async () => {
  const steps = fc.array(fc.tuple(fc.boolean(), fc.boolean()), { minLength: 1, maxLength: 40 });
  await fc.assert(
    fc.property(steps, fc.array(fc.nat(45), { maxLength: 4 }), (changes, floors) => {
      const index = new KeyIndex();
      const states: ReturnType<typeof seen>[] = [undefined];
      let main = 0;
      let sub = 0;

      for (const [deletes, sameRevision] of changes) {
        if (main === 0 || !sameRevision) {
          main = main + 1;
          sub = 0;
        } else {
          sub++;
        }
        if (deletes && index.alive) index.tombstone(main, sub);
        else if (!deletes) index.put(main, sub);
        states[main] = seen(index, main);
      }

      for (const floor of floors.sort((a, b) => a - b)) {
        const gone = index.compact(floor).gone;
        if (gone) return assert.ok(states.slice(floor).every((state) => state === undefined));
        for (let at = floor; at < states.length; at++) {
          assert.deepEqual(seen(index, at), states[at], `at ${at} after compaction at ${floor}`);
        }
      }
    }),
  );
});

test("deleting a key needs no memory if its history is long, and little otherwise", () => {
  // A key with one put has no stored history yet, and gets the smallest: four numbers of 8 bytes.
  const firstHistoryBytes = 32;
  // A short history may have to grow. A longer one always has space for a deletion.
  const shortHistoryPutsMax = 8;
  const shortHistoryGrowthBytesMax = 192;
  const addedBytesMax = (putCount: number): number => {
    if (putCount === 1) return firstHistoryBytes;
    return putCount <= shortHistoryPutsMax ? shortHistoryGrowthBytesMax : 0;
  };

  for (const lastSub of [0, 1]) {
    for (let count = 1; count < 300; count++) {
      const index = new KeyIndex();
      for (let main = 1; main <= count; main++) index.put(main, main === count ? lastSub : 0);

      const before = index.bytes;
      index.tombstone(count + 1, 5);
      assert.ok(
        index.bytes - before <= addedBytesMax(count),
        `${count} puts: ${before}, then ${index.bytes}`,
      );
    }
  }
});

test("a long history keeps its versions through sub revisions, deletion and compaction", () => {
  const first = 2 ** 32;
  const index = new KeyIndex();
  for (let i = 0; i < 20_000; i++) index.put(first + i, i === 15_000 ? 3 : 0);
  index.tombstone(first + 20_000, 0);
  for (let i = 20_001; i < 21_000; i++) index.put(first + i, 0);

  index.compact(first + 9_000);
  assert.deepEqual(seen(index, first + 9_000), {
    created: first,
    modified: first + 9_000,
    sub: 0,
    version: 9_001,
  });
  assert.deepEqual(seen(index, first + 15_000), {
    created: first,
    modified: first + 15_000,
    sub: 3,
    version: 15_001,
  });

  index.compact(first + 20_001);
  assert.deepEqual(seen(index, first + 20_500), {
    created: first + 20_001,
    modified: first + 20_500,
    sub: 0,
    version: 500,
  });
});

test("the space for a deletion adds at most 16 bytes to a history", () => {
  const headBytes = 16;
  const deletionBytesMax = 16;

  for (const { sub, lastSub } of [
    { sub: 0, lastSub: 0 },
    { sub: 0, lastSub: 1 },
    { sub: 1, lastSub: 1 },
  ] as const) {
    for (let count = 2; count < 140; count++) {
      const index = keyIndexOf(put(1, sub));
      const keyBytes = index.bytes;

      for (let main = 2; main <= count; main++) index.put(main, main === count ? lastSub : sub);

      // The history has each change but the last: its main revision and, if needed, its sub.
      const changeBytes = (sub === 0 ? 1 : 2) * Float64Array.BYTES_PER_ELEMENT;
      const neededBytes = headBytes + changeBytes * (count - 1);
      const roundedBytes = 2 ** Math.ceil(Math.log2(neededBytes));
      assert.ok(index.bytes - keyBytes <= roundedBytes + deletionBytesMax, `${count} puts`);

      index.tombstone(count + 1, 0);
      index.put(count + 2, 0);
      assert.deepEqual(seen(index, count), {
        created: 1,
        modified: count,
        sub: lastSub,
        version: count,
      });
    }
  }
});
