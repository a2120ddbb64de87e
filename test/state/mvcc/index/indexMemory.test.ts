// The memory that the index reports.
import assert from "node:assert/strict";
import { test } from "node:test";
import { spanOf } from "../../../../src/base/bytes.ts";
import { Index } from "../../../../src/state/mvcc/index/index.ts";
import { bytes } from "../support.ts";

test("free records count until their page is released, and new keys use them", () => {
  const index = new Index();
  const count = 40_000;
  let main = 1;
  const add = (i: number): number => index.put(spanOf(bytes(`${i}`.padEnd(60, "-"))), ++main, 0);
  const remove = (slots: readonly number[]): void => {
    for (const slot of slots) index.tombstone(slot, ++main, 0);
    assert.equal(index.deletedKeyBytes, 128 * slots.length);
    for (const slot of slots) index.remove(slot);
    while (index.shrink());
  };

  const slots = Array.from({ length: count }, (_, i) => add(i));
  assert.equal(index.bytes, 128 * count);

  remove(slots.filter((_, i) => i % 2 === 1));
  assert.ok(index.reusableBytes > 0 && index.bytes >= 128 * (count / 2) + index.reusableBytes);

  for (let i = 1; i < count; i += 2) slots[i] = add(i);
  assert.deepEqual(
    { bytes: index.bytes, reusableBytes: index.reusableBytes },
    { bytes: 128 * count, reusableBytes: 0 },
  );

  remove(slots);
  assert.equal(index.bytes, 0);
  assert.equal(new Set(Array.from({ length: count }, (_, i) => add(i))).size, count);
});
