// The memory of freed keys is released, whatever the lengths of later keys.
import assert from "node:assert/strict";
import { test } from "node:test";
import { sliceToLatin1, spanOf } from "../../../../src/base/bytes.ts";
import { FirstKeys } from "../../../../src/state/mvcc/index/firstKeys.ts";
import { KeyBytes } from "../../../../src/state/mvcc/index/keyBytes.ts";
import { bytes } from "../support.ts";

test("batches of ever longer keys, of which a few remain, need little more than their size", () => {
  const store = new KeyBytes();
  const kept = new Map<number, { address: number; readonly text: string }>();
  /** Stores a key again, as its owner does when the store releases the key's slab. */
  const move = (owner: number, address: number): number => {
    const key = kept.get(owner) ?? assert.fail(`${owner} was freed`);
    assert.equal(address, key.address);
    key.address = store.add(store.span(address, key.text.length), owner);
    return key.text.length;
  };

  let owner = 0;
  for (const length of [0, 1, 7, 100, 104, 108, 1_000, 1_008, 20_000, 70_000]) {
    const first = owner + 1;
    const batchKeys = Math.min(20_000, 2_000_000 / length);
    for (let i = 0; i < batchKeys; i++) {
      const text = `${++owner}`.padEnd(length, "x").slice(0, length);
      kept.set(owner, { address: store.add(spanOf(bytes(text)), owner), text });
    }

    // One key in 50 remains.
    for (let each = first; each <= owner; each++) {
      const { address, text } = kept.get(each) ?? assert.fail();
      if (each % 50 === 0) continue;
      kept.delete(each);
      store.free(address, text.length);
    }

    let hasMore = true;
    while (hasMore) hasMore = store.emptyNext(move);
  }

  let usedBytes = 0;
  for (const { address, text } of kept.values()) {
    const span = store.span(address, text.length);
    assert.equal(sliceToLatin1(span.bytes, span.from, span.to), text);
    usedBytes += text.length;
  }

  const slackBytes = 256 << 10;
  assert.ok(store.allocatedBytes < 2 * usedBytes + slackBytes, `${store.allocatedBytes} bytes`);
});

test("the first keys of chunks are found after they have moved", () => {
  const keys = new FirstKeys();
  const keyOf = (at: number, round: number) =>
    spanOf(bytes(`${1_000 + at}`.padEnd(4 + round, "x")));
  for (let at = 0; at < 500; at++) keys.insert(at, keyOf(at, 0));

  // Each round replaces the keys at even positions with longer ones.
  const rounds = 100;
  for (let round = 1; round <= rounds; round++) {
    for (let at = 0; at < 500; at += 2) keys.replace(at, keyOf(at, round));
  }

  for (let at = 0; at < 500; at++) {
    const expected = keyOf(at, at % 2 === 0 ? rounds : 0);
    assert.equal(keys.compare(at, expected, 0), 0);
  }
});
