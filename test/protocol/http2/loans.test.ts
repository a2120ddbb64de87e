import assert from "node:assert/strict";
import { test } from "node:test";
import { Loans } from "../../../src/protocol/http2/loans.ts";

function borrowers(limit: number) {
  const loans = new Loans(limit);
  const granted: string[] = [];
  const borrow = (name: string, bytes: number) => loans.borrow(bytes, () => granted.push(name));
  return { loans, granted, borrow };
}

test("loans are granted in order, and a single one may exceed the limit", () => {
  const { granted, borrow } = borrowers(100);
  const ends = [borrow("a", 60), borrow("large", 500), borrow("cancelled", 1), borrow("b", 1)];
  assert.deepEqual(granted, ["a"]);
  ends[2]?.();
  ends[0]?.();
  assert.deepEqual(granted, ["a", "large"]);
  ends[1]?.();
  assert.deepEqual(granted, ["a", "large", "b"]);
});

test("a client that does not finish its message delays the others for at most two sweeps", () => {
  const { loans, granted, borrow } = borrowers(100);
  borrow("stalled", 100);
  borrow("a", 100);
  borrow("b", 100);
  loans.sweep(1_000);
  assert.deepEqual(granted, ["stalled"]);
  loans.sweep(2_000);
  assert.deepEqual(granted, ["stalled", "a"]);
});
