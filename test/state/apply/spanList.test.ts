// The encoded list of spans against a plain array.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Prng } from "../../../src/base/prng.ts";
import { blockSpans, type Span, SpanList } from "../../../src/state/apply/spanList.ts";
import { scaled } from "../../support/scale.ts";

const seed = Number(process.env.QUORLET_SEED ?? 1);

test(`a list of spans agrees with an array (seed ${seed})`, () => {
  const random = new Prng(seed);
  const list = new SpanList();
  const spans: Span[] = [];
  let newest: Span = { first: 1, last: 1, timeMs: 1_800_000_000_000 };
  // Times may run backwards between the compacted spans and this position.
  let start = 0;

  for (let step = 0; step < scaled(20 * blockSpans); step++) {
    const first = newest.last + 1 + (random.oneIn(500) ? 1e13 : random.integer(2));
    const isSetBack = random.oneIn(1_500);
    const timeMs = newest.timeMs + (isSetBack ? -1e9 : random.integer(3_000));
    if (isSetBack) start = spans.length;
    list.push({ first, last: first, timeMs });
    newest = { first, last: first + random.integer(3), timeMs };
    list.replaceLast(newest);
    spans.push(newest);

    if (random.oneIn(700)) {
      const count = random.integer(spans.length + 1);
      list.removeFirst(count);
      spans.splice(0, count);
      start = Math.max(0, start - count);
    }

    assert.equal(list.length, spans.length);
    const position = random.integer(spans.length + 2) - 1;
    assert.deepEqual(list.at(position), spans[position]);
    for (const field of ["last", "timeMs"] as const) {
      const value = (spans[position] ?? newest)[field] - random.integer(2);
      const found = spans.findIndex((span, at) => at >= start && span[field] > value);
      assert.equal(list.firstAbove(field, value, start), found < 0 ? spans.length : found);
    }
  }
});
