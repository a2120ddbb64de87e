// Runs of numbers that share pages.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Prng } from "../../../src/base/prng.ts";
import { NumberRuns, placeOf } from "../../../src/state/mvcc/numberRuns.ts";

test("each run keeps its numbers while other runs are allocated and freed", () => {
  const random = new Prng(1);
  const runs = new NumberRuns();
  const taken: { address: number; bits: number; mark: number }[] = [];
  const numbersOf = ({ address, bits }: { address: number; bits: number }) =>
    runs.page(address).subarray(placeOf(address), placeOf(address) + 2 ** bits);
  for (let mark = 0; mark < 20_000; mark++) {
    const isGrowing = mark % 4_000 < 2_000;
    if (random.oneIn(4) !== isGrowing) {
      const bits = 2 + random.integer(11);
      const run = { address: runs.take(bits), bits, mark };
      assert.equal(numbersOf(run).fill(mark).length, 2 ** bits);
      taken.push(run);
      continue;
    }
    for (const run of taken.splice(random.integer(taken.length + 1), 1)) {
      assert.ok(numbersOf(run).every((number) => number === run.mark));
      runs.free(run.address);
    }
  }
});

test("pages are released with their last run", () => {
  const runs = new NumberRuns();
  runs.free(runs.take(3));
  const onePage = runs.allocatedBytes;
  const addresses = [runs.take(18), ...Array.from({ length: 100_000 }, () => runs.take(3))];
  assert.ok(runs.allocatedBytes <= 8 * (2 ** 18 + 800_000) + onePage);
  for (const address of addresses) runs.free(address);
  assert.equal(runs.allocatedBytes, onePage);
});
