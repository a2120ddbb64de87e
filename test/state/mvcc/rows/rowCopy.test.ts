// A store with lazy copies must be indistinguishable from one that makes them at once.
import assert from "node:assert/strict";
import test from "node:test";
import { noLease } from "../../../../src/base/brand.ts";
import { Prng } from "../../../../src/base/prng.ts";
import { query, StoreHarness } from "../support.ts";

const seed = Number(process.env.QUORLET_SEED ?? 1);
const keys = ["a", "b", "c"];

function copy(harness: StoreHarness, copied: readonly string[]): void {
  const { read, write } = harness.store;
  harness.applied++;
  write.begin();
  for (const key of copied.map((text) => Buffer.from(text))) {
    const version = read.version(key);
    if (version !== undefined) write.copy(key, version, noLease);
  }
  write.end();
}

function contentsOf({ store }: StoreHarness): unknown {
  const { rows } = store.read.range(query({ from: "a", to: "z" }));
  return [store.stateHash(), rows.map((row) => Buffer.from(row)), store.hash(0).step(1e6)];
}

test(`lazy copies survive partial batches, compactions and crashes (seed ${seed})`, () => {
  const random = new Prng(seed);
  const lazy = new StoreHarness({
    copyBytesMax: () => 500,
    recentBytesMax: 2_000,
    cacheBytesMax: 0,
  });
  const eager = new StoreHarness();
  const log: ((harness: StoreHarness) => void)[] = [];
  let crashesWithinCopies = 0;
  const run = (entry: (harness: StoreHarness) => void): void => {
    log.push(entry);
    for (const harness of [lazy, eager]) entry(harness);
  };

  for (let step = 0; step < 1_000; step++) {
    const choice = random.integer(20);
    const key = keys[random.integer(keys.length)] ?? "";
    const { revision } = eager.store;
    if (choice < 2) {
      run((harness) => harness.put(key, `${step}`.repeat(300)));
    } else if (choice < 3) {
      run((harness) => harness.delete(key));
    } else if (choice < 7) {
      run((harness) => copy(harness, choice < 5 ? keys : [key]));
    } else if (choice < 9) {
      run((harness) => {
        harness.applied++;
        harness.store.compact(revision - (step % 3));
      });
    } else if (choice < 12) {
      lazy.sweepAll();
    } else if (choice < 19) {
      lazy.disk.complete();
      lazy.submit();
    } else if (random.oneIn(3)) {
      crashesWithinCopies += Number(lazy.store.isPartlyWritten);
      lazy.reopen();
      for (const entry of log.slice(lazy.applied)) entry(lazy);
    }
    if (step % 5 === 0) assert.deepEqual(contentsOf(lazy), contentsOf(eager), `step ${step}`);
  }

  assert.ok(crashesWithinCopies > 0);
});

test("a lazy copy keeps its value after a compaction has removed the original row", () => {
  const harness = new StoreHarness({ copyBytesMax: () => 0, recentBytesMax: 0, cacheBytesMax: 0 });
  const value = "v".repeat(1_000);
  harness.put("a", value);
  for (let i = 0; i < 2; i++) copy(harness, ["a"]);
  for (let i = 0; i < 2; i++) harness.flush();
  harness.store.compact(3);
  harness.sweepAll();

  // This batch writes the second copy and deletes the original, while a third copy is made.
  harness.submit();
  copy(harness, ["a"]);
  harness.disk.complete();

  assert.equal(harness.store.sweptRevision, 3);
  const [row] = harness.store.read.range(query({ from: "a" })).rows;
  assert.ok(Buffer.from(row ?? []).includes(value));
});
