// Runs of numbers that share pages.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Prng } from "../../../../src/base/prng.ts";
import { NumberRuns, placeOf } from "../../../../src/state/mvcc/index/numberRuns.ts";

/** Runs that are filled with the number of their owner, which is checked when they are freed. */
class MarkedRuns {
  readonly #addresses: number[] = [];
  readonly runs = new NumberRuns((owner, address) => {
    this.#addresses[owner] = address;
  });

  take(places: number): number {
    const owner = this.#addresses.length;
    this.#addresses.push(this.runs.take(places, owner));
    assert.equal(this.#numbersOf(owner).fill(owner).length, places - 1);
    return owner;
  }

  free(owner: number): void {
    assert.ok(this.#numbersOf(owner).every((number) => number === owner));
    this.runs.free(this.#addresses[owner] ?? 0);
  }

  #numbersOf(owner: number): Float64Array {
    const address = this.#addresses[owner] ?? 0;
    const page = this.runs.page(address);
    const place = placeOf(page, address);
    return page.numbers.subarray(place + 1, place + page.runPlaces);
  }
}

test("each run keeps its numbers while other runs are allocated and freed", () => {
  const random = new Prng(1);
  const marked = new MarkedRuns();
  const owners: number[] = [];

  for (let step = 0; step < 20_000; step++) {
    const isGrowing = step % 4_000 < 2_000;
    if (random.oneIn(4) !== isGrowing) {
      owners.push(marked.take((4 << random.integer(11)) + 2 * random.integer(2)));
    } else {
      for (const owner of owners.splice(random.integer(owners.length + 1), 1)) marked.free(owner);
    }
  }
});

test("pages are released even if a run of each remains", () => {
  const marked = new MarkedRuns();
  const { runs } = marked;
  marked.free(marked.take(8));
  const onePage = runs.allocatedBytes;
  const owners = [marked.take(2 ** 18), ...Array.from({ length: 50_000 }, () => marked.take(8))];

  for (const owner of owners) {
    if (owner % 100 > 0) marked.free(owner);
  }
  assert.equal(runs.usedBytes, 500 * 64);
  assert.ok(runs.allocatedBytes <= runs.usedBytes + 1.5 * onePage);

  for (const owner of owners) {
    if (owner % 100 === 0) marked.free(owner);
  }
  assert.equal(runs.allocatedBytes, onePage);
});
