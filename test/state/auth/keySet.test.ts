// Which ranges a set of permissions covers.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Prng } from "../../../src/base/prng.ts";
import type { KeySpan } from "../../../src/protocol/proto/auth.ts";
import { KeySet, sharedPartsMax, spanToInterval } from "../../../src/state/auth/keySet.ts";
import { scaled } from "../../support/scale.ts";

const span = (key: string, rangeEnd = ""): KeySpan => ({
  key: Buffer.from(key),
  rangeEnd: Buffer.from(rangeEnd),
});

test("a range is covered only if the union of the permissions has no gap in it", () => {
  const set = KeySet.of([
    span("m", "p"),
    span("a", "c"),
    span("c", "e"),
    span("f"),
    span("x", "\0"),
  ]);
  const rows = [
    { of: span("a"), want: true, reason: "the first key" },
    { of: span("e"), want: false, reason: "an end is not in it" },
    { of: span("a", "e"), want: true, reason: "two that touch are one" },
    { of: span("a", "f"), want: false, reason: "the last key is missing" },
    { of: span("b", "n"), want: false, reason: "there is a gap" },
    { of: span("f"), want: true, reason: "a single key" },
    { of: span("f", "f\0"), want: true, reason: "the same as a range" },
    { of: span("f\0"), want: false, reason: "the key behind a single one" },
    { of: span("f", "\0"), want: false, reason: "a single key is no open end" },
    { of: span("x", "\0"), want: true, reason: "an open end" },
    { of: span("y", "\0"), want: true, reason: "within an open end" },
    { of: span("y", "zz"), want: true, reason: "an end within an open one" },
    { of: span("m", "\0"), want: false, reason: "an end is no open one" },
    { of: span("0"), want: false, reason: "before the first" },
  ];

  for (const { of, want, reason } of rows) {
    assert.equal(set.covers(spanToInterval(of)), want, reason);
  }
});

test("an empty permission set covers no key", () => {
  assert.equal(KeySet.of([]).covers(spanToInterval(span("a"))), false);
});

test("a union of sets covers the same keys as one set of all their permissions", (t) => {
  const seed = Number(process.env.QUORLET_SEED ?? 1);
  t.diagnostic(`QUORLET_SEED=${seed}`);
  const random = new Prng(seed);
  const keyAt = (position: number): string => `${position}`.padStart(3, "0");
  const chooseSpan = (lengthMax: number): KeySpan => {
    const from = random.integer(100);
    if (random.oneIn(4)) return span(keyAt(from));
    if (random.oneIn(40)) return span(keyAt(from), "\0");
    return span(keyAt(from), keyAt(from + 1 + random.integer(lengthMax)));
  };

  for (let round = 0; round < scaled(200); round++) {
    const roles = Array.from({ length: random.integer(2 * sharedPartsMax) }, () =>
      Array.from({ length: random.integer(8) }, () => chooseSpan(6)),
    );
    const union = KeySet.union(roles.map(KeySet.of));
    const whole = KeySet.of(roles.flat());
    assert.deepEqual(union.intervals, whole.intervals);

    for (let check = 0; check < 50; check++) {
      const interval = spanToInterval(chooseSpan(20));
      assert.equal(union.covers(interval), whole.covers(interval));
      assert.equal(union.has(interval.from), whole.has(interval.from));
    }
  }
});

test("an extended set equals a new one, also with the reversed ranges that etcd 3.4 allows", () => {
  const spans = [span("a", "c"), span("m", "b"), span("n", "b"), span("o", "b"), span("x", "z")];
  const added = span("d", "e");
  const extended = KeySet.of(spans).with(added);
  const whole = KeySet.of([...spans, added]);

  for (const key of "abcdemnoxyz") assert.equal(extended.has(key), whole.has(key), key);
});
