// The ordered map of keys: points, ranges, counts, removal.
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { spanOf } from "../../../../src/base/bytes.ts";
import { Prng } from "../../../../src/base/prng.ts";
import type { SlotList } from "../../../../src/state/mvcc/deletedKeys.ts";
import { Index } from "../../../../src/state/mvcc/index/index.ts";
import { keyHash } from "../../../../src/state/mvcc/index/keyHash.ts";
import { KeyTable, noKey } from "../../../../src/state/mvcc/index/keyTable.ts";
import { sortByKey } from "../../../../src/state/mvcc/index/sortByKey.ts";
import { chunkSlotsMax } from "../../../../src/state/mvcc/index/sortedKeys.ts";
import { bytes, restoredSlot } from "../support.ts";

const span = (key: string) => spanOf(bytes(key));
const range = (from: string, to: string | undefined) => ({
  from: bytes(from),
  to: to === undefined ? undefined : bytes(to),
});
const all = range("", undefined);

const listed = (slots: SlotList) => Array.from({ length: slots.length }, (_, i) => slots.at(i));

function keysIn(index: Index, from: string, to: string | undefined): string[] {
  const keys: string[] = [];
  index.visit(range(from, to), (slot) => keys.push(index.text(slot)) > 0);
  return keys;
}

test("the index returns keys in byte order, regardless of insertion order", () => {
  const count = 5 * chunkSlotsMax;
  const orders = {
    ascending: Array.from({ length: count }, (_, i) => i),
    descending: Array.from({ length: count }, (_, i) => count - 1 - i),
    scattered: Array.from({ length: count }, (_, i) => (i * 577) % count),
  };

  for (const [name, order] of Object.entries(orders)) {
    const index = new Index();
    order.forEach((n, i) => void index.put(span(String(n).padStart(6, "0")), i + 2, 0));

    const want = [...order].sort((a, b) => a - b).map((n) => String(n).padStart(6, "0"));
    assert.deepEqual(keysIn(index, "", undefined), want, name);
    assert.equal(index.countAlive(all), count, name);
    assert.equal(index.countAlive(range("000100", "000900")), 800, name);
  }
});

test("the index matches a sorted list under puts, deletes and removals", () => {
  const seed = Date.now() % 1_000_000;
  const random = new Prng(seed);
  const index = new Index({ low: seed, high: 7 });
  const state = new Map<string, boolean>();

  // Few keys at first, then many, then few again, so that chunks split and merge.
  for (let step = 0, main = 1; step < 12_000; step++) {
    const phase = Math.floor(step / 4000);
    const key = keyOf(random.integer(phase === 0 ? 50 : 3000));
    const slot = index.find(span(key));
    main++;
    if (random.integer(10) < (phase === 2 ? 3 : 7)) {
      const at = index.put(span(key), main, 0);
      assert.equal(index.main(at), main, `seed ${seed}, step ${step}`);
      state.set(key, true);
    } else if (slot !== noKey && index.isAlive(slot)) {
      index.tombstone(slot, main, 0);
      state.set(key, false);
    } else if (slot !== noKey) {
      index.remove(slot);
      state.delete(key);
    }

    assert.equal(index.find(span(key)) !== noKey, state.has(key), `seed ${seed}, step ${step}`);
    if (step % 50 === 0) check(index, state, random, `seed ${seed}, step ${step}`);
  }
});

test("keys that are prefixes of each other stay in order while chunks split and merge", async () => {
  const tail = fc.string({
    unit: fc.constantFrom("\0", "a", "b", "\xff"),
    minLength: 1,
    maxLength: 5,
  });
  // With the longer prefix, keys differ just before or after the last offset that a code describes.
  const key = fc
    .tuple(fc.constantFrom("", "", "a".repeat(253)), tail)
    .map((parts) => parts.join(""));
  const toggledKeys = fc.array(key, { minLength: 50, maxLength: 400, size: "max" });
  const property = fc.property(toggledKeys, fc.integer({ min: 2, max: 40 }), (keys, chunkKeys) => {
    const index = new Index(undefined, chunkKeys);
    const expected = new Set<string>();

    for (const [step, text] of keys.entries()) {
      const key = spanOf(Buffer.from(text, "latin1"));
      if (expected.delete(text)) {
        const slot = index.find(key);
        index.tombstone(slot, step + 2, 0);
        index.remove(slot);
      } else {
        index.put(key, step + 2, 0);
        expected.add(text);
      }
    }

    assert.deepEqual(keysIn(index, "", undefined), [...expected].sort());
  });

  await fc.assert(property, { numRuns: 300 });
});

/** Keys of many lengths, some of which begin others; a few are too long for a shared slab. */
function keyOf(n: number): string {
  if (n % 500 === 0) return `${"long".repeat(20_000)}${n}`;
  return `${n % 7}${"/x".repeat(n % 40)}`.slice(0, 1 + (n % 60)) + (n % 3 === 0 ? "" : String(n));
}

function check(index: Index, state: Map<string, boolean>, random: Prng, where: string): void {
  const sorted = [...state.keys()].sort();
  assert.equal(index.size, sorted.length, where);

  const from = keyOf(random.integer(3000));
  const to = keyOf(random.integer(3000));
  const ranges = [
    { from: "", to: undefined },
    { from, to },
    { from, to: undefined },
    { from, to: from },
    { from, to: `${from}\0` },
  ];

  for (const { from: low, to: high } of ranges) {
    const inside = sorted.filter((key) => key >= low && (high === undefined || key < high));
    assert.deepEqual(keysIn(index, low, high), inside, where);
    const alive = inside.filter((key) => state.get(key)).length;
    assert.equal(index.countAlive(range(low, high)), alive, `${where}: alive in ${low} to ${high}`);
    const counts = { dead: inside.length - alive, all: inside.length };
    assert.deepEqual(index.countDead(range(low, high)), counts, where);
  }
}

test("sorting many restored keys reports its progress", () => {
  const count = 40_000;
  const index = new Index();
  for (let i = 0; i < count; i++) {
    const slot = restoredSlot(index, span(String((i * 7_919) % count)));
    index.restorePut(slot, { main: i + 2, sub: 0, created: i + 2, version: 1 });
  }

  const reports: number[] = [];
  index.seal((done, total) => reports.push(done / total));

  assert.deepEqual(
    reports,
    reports.toSorted((a, b) => a - b),
  );
  assert.equal(reports[0], 0);
  const last = reports.at(-1) ?? 0;
  assert.ok(new Set(reports).size > 4 && last > 0.75 && last <= 1, `${reports}`);
});

test("a restored index equals the original", () => {
  const grown = new Index();
  const restored = new Index();

  for (let i = 0; i < 1000; i++) {
    const key = String((i * 389) % 1000);
    const slot = grown.put(span(key), i + 2, 0);
    const same = restoredSlot(restored, span(key));
    restored.restorePut(same, { main: i + 2, sub: 0, created: i + 2, version: 1 });
    if (i % 3 !== 0) continue;
    grown.tombstone(slot, i + 2, 1);
    restored.restoreTombstone(restoredSlot(restored, span(key)), i + 2, 1);
  }
  restored.seal();

  assert.deepEqual(keysIn(restored, "", undefined), keysIn(grown, "", undefined));
  assert.equal(restored.countAlive(all), grown.countAlive(all));

  restored.put(span("0"), 2000, 0);
  grown.put(span("0"), 2000, 0);
  assert.equal(restored.countAlive(all), grown.countAlive(all));
});

test("an index iteration stops when the visitor requests it", () => {
  const index = new Index();
  for (let i = 0; i < 10; i++) index.put(span(String(i)), i + 2, 0);
  let visits = 0;
  index.visit(all, () => ++visits < 3);
  assert.equal(visits, 3);
});

test("sortByKey produces the same order as a comparison sort", async () => {
  const text = fc.string({
    unit: fc.constantFrom("\0", "a", "b", "\x7f", "\xff"),
    minLength: 1,
    maxLength: 12,
  });

  await fc.assert(
    fc.property(
      fc.uniqueArray(text, { minLength: 100, maxLength: 500 }),
      fc.string(),
      (keys, p) => {
        const prefix = p.replaceAll(/[^\0-\xff]/g, "");
        const all = keys.map((key) => prefix + key);
        assert.deepEqual(sorted(all), [...all].sort());
      },
    ),
    { numRuns: 50 },
  );
});

test("sortByKey handles keys that differ only in length", () => {
  const keys = Array.from({ length: 300 }, (_, i) => `p${"\0".repeat((i * 7) % 300)}`);
  sorted(keys).forEach((key, i) => {
    assert.equal(key.length, i + 1);
  });
});

test("sortByKey sorts large groups with long prefixes", () => {
  const prefixes = ["a", "pods/\0\0", "pods/\0\0", "pods/\0\0/of/a/long/name/space/\xff"];
  const keys = Array.from({ length: 100_000 }, (_, i) => `${prefixes[i % 4]}${(i * 61_803) % 1e5}`);
  assert.deepEqual(sorted(keys), keys.toSorted());
});

test("sortByKey sorts nearly sorted keys with some runs out of order", async () => {
  const moves = fc.array(fc.tuple(fc.nat(2_000), fc.nat(300), fc.nat(2_000)), { maxLength: 12 });
  const ascending = Array.from({ length: 2_000 }, (_, i) => `k${i}`).sort();

  const sorts = fc.property(moves, (some) => {
    const keys = [...ascending];
    for (const [from, count, to] of some) keys.splice(to, 0, ...keys.splice(from, count));
    assert.deepEqual(sorted(keys), ascending);
  });
  await fc.assert(sorts, { numRuns: 40 });
});

function sorted(keys: readonly string[]): string[] {
  const table = new KeyTable({ low: 1, high: 2 });
  for (const key of keys) table.findOrAdd(span(key));
  const slots = table.slots();
  sortByKey(table, slots);
  return Array.from(slots, (slot) => table.text(slot));
}

test("a key hash depends on every byte, the length and the seed", () => {
  const of = (text: string, low = 1, high = 2) => {
    const padded = bytes(`..${text}..`);
    return keyHash({ low, high }, padded, 2, padded.length - 2);
  };

  const texts = Array.from({ length: 12 }, (_, i) => "0".repeat(i));
  for (let i = 0; i < 12; i++) texts.push(`${"0".repeat(i)}1${"0".repeat(11 - i)}`);
  const hashes = texts.flatMap((text) => [of(text), of(text, 3), of(text, 1, 3)]);
  assert.equal(new Set(hashes).size, hashes.length);
  assert.equal(of("key"), of("key"));
});

test("slots deleted together are returned in key order, wherever the first one is", () => {
  for (const first of [0, 300, 666]) {
    const index = new Index();
    const all = Array.from({ length: 2_000 }, (_, i) =>
      index.put(spanOf(bytes(`${1_000 + i}`)), 2, i),
    );
    const some = all.filter((_, i) => i % 3 === 0);
    const slots = Uint32Array.of(...some.slice(first), ...some.slice(0, first));

    assert.deepEqual(listed(index.deleteMany(slots, { main: 3, sub: 0 })), some);
    assert.equal(index.countAlive({ from: bytes("0"), to: undefined }), all.length - some.length);
  }
});

test("a few slots deleted from a large index are returned in key order", () => {
  const index = new Index();
  for (let i = 0; i < 10_000; i++) index.put(span(`${10_000 + i}`), 2, i);

  const ended = index.deleteMany(Uint32Array.of(9_000, 7, 4_000), { main: 3, sub: 0 });
  assert.deepEqual(listed(ended), [7, 4_000, 9_000]);
  assert.equal(index.countAlive(all), 9_997);
  assert.equal(index.isAlive(7), false);
});

test("deleting entire chunks is equivalent to deleting single keys, with any operations between steps", () => {
  const keyCount = 12 * chunkSlotsMax;
  for (let seed = 1; seed <= 40; seed++) {
    const random = new Prng(seed);
    const someKey = () => `${10_000 + random.integer(keyCount)}`;
    const long = new Index();
    const single = new Index();
    const same = (ask: (index: Index) => unknown) =>
      assert.deepEqual(ask(long), ask(single), `seed ${seed}`);
    const lists: [SlotList, number[]][] = [];
    const mainEnd = 40;

    for (let main = 2; main < mainEnd; main += 2) {
      const puts = main % 8 === 2 ? keyCount / 2 : random.integer(4);
      for (let sub = 0; sub < puts; sub++) {
        const key = span(someKey());
        same((index) => index.put(key, main, sub));
      }

      const [from = "", to] = [someKey(), someKey()].sort();
      const isOfLease = random.integer(4) === 0;
      const doomed = keysIn(single, from, to)
        .map((key) => single.findText(key))
        .filter((slot) => single.isAlive(slot) && (!isOfLease || slot % 3 === 0));
      same((index) => index.countAlive(range(from, to)));
      if (doomed.length === 0) continue;

      const first = { main: main + 1, sub: 0 };
      for (const [sub, slot] of doomed.entries()) single.tombstone(slot, first.main, sub);
      const ended = isOfLease
        ? long.deleteMany(Uint32Array.from(doomed), first)
        : long.endAll(range(from, to), first, doomed.length);
      lists.push([ended, doomed]);

      const position = random.integer(doomed.length);
      assert.equal(ended.at(position), doomed[position], `seed ${seed}`);
      const slot = 1 + random.integer(single.size);
      same((index) => [index.isAlive(slot), index.main(slot), index.at(slot, main)]);
      if (random.integer(3) === 0) long.settleNext(1 + random.integer(10));
    }

    while (!long.isSettled) long.settleNext(100);
    for (const [ended, doomed] of lists) assert.deepEqual(listed(ended), doomed, `seed ${seed}`);
    for (let slot = 1; slot <= single.size; slot++) {
      const main = random.integer(mainEnd);
      same((index) => [index.main(slot), index.sub(slot), index.at(slot, main)]);
    }
    same((index) => index.countDead(all));
  }
});
