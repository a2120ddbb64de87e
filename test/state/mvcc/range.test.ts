// Range, rule by rule (src/docs/reference/semantics.md, Range).
import assert from "node:assert/strict";
import { test } from "node:test";
import { errCompacted, errFutureRevision } from "../../../src/base/errors.ts";
import { SortOrder, SortTarget } from "../../../src/protocol/proto/kv.ts";
import { rowValue } from "../../../src/protocol/proto/row.ts";
import type { RangeQuery } from "../../../src/state/mvcc/rangeQuery.ts";
import { ResponseBytes } from "../../../src/state/mvcc/responseBytes.ts";
import { keysOf, query, StoreHarness } from "./support.ts";

type Fields = Partial<RangeQuery> & { from: string; to?: string };

interface Row {
  readonly ask: Fields;
  readonly want: string;
  readonly count?: number;
  readonly more?: boolean;
  readonly reason: string;
}

/** 2: a=3; 3: b=1; 4: c=2; 5: a=4; 6: d=0 and e=9; 7: delete c; 8: b=5. */
function filled(): StoreHarness {
  const harness = new StoreHarness();
  harness.put("a", "3");
  harness.put("b", "1");
  harness.put("c", "2");
  harness.put("a", "4");
  harness.txn("d=0", "e=9");
  harness.delete("c");
  harness.put("b", "5");
  return harness;
}

function checkAll(harness: StoreHarness, rows: readonly Row[]): void {
  for (const { ask, want, count, more = false, reason } of rows) {
    const got = harness.store.read.range(query(ask));
    assert.equal(keysOf(got.rows), want, reason);
    assert.equal(got.count, count ?? want.split(" ").filter(Boolean).length, `${reason}: count`);
    assert.equal(got.more, more, `${reason}: more`);
  }
}

test("which keys a request means", () => {
  checkAll(filled(), [
    { ask: { from: "a" }, want: "a", reason: "no end: the one key" },
    { ask: { from: "x" }, want: "", reason: "a missing key" },
    { ask: { from: "c" }, want: "", reason: "a deleted key" },
    { ask: { from: "a", to: "d" }, want: "a b", reason: "half open" },
    { ask: { from: "b", to: "\0" }, want: "b d e", reason: "one zero byte: up to the end" },
    { ask: { from: "\0", to: "\0" }, want: "a b d e", reason: "everything" },
    { ask: { from: "b", to: "b" }, want: "", reason: "end equal to the key" },
    { ask: { from: "d", to: "b" }, want: "", reason: "end before the key" },
    { ask: { from: "a", to: "\0\0" }, want: "", reason: "two zero bytes are an ordinary end" },
    { ask: { from: "a\0", to: "e\0" }, want: "b d e", reason: "the smallest neighbours" },
  ]);
});

test("which revision is read", () => {
  const harness = filled();
  checkAll(harness, [
    { ask: { from: "a", to: "z", revision: 1 }, want: "", reason: "the empty store" },
    { ask: { from: "a", to: "z", revision: 4 }, want: "a b c", reason: "the past" },
    { ask: { from: "a", to: "z", revision: 6 }, want: "a b c d e", reason: "both of one revision" },
    { ask: { from: "a", to: "z", revision: 7 }, want: "a b d e", reason: "after the delete" },
    { ask: { from: "a", to: "z", revision: 8 }, want: "a b d e", reason: "the current one" },
    { ask: { from: "a", to: "z", revision: -3 }, want: "a b d e", reason: "negative: current" },
    { ask: { from: "c", revision: 6 }, want: "c", reason: "one key of the past" },
  ]);
  const rejected = (revision: number) => () =>
    harness.store.read.range(query({ from: "a", revision }));
  assert.throws(rejected(9), (error) => error === errFutureRevision);
  assert.equal(harness.store.compact(5), undefined);
  assert.throws(rejected(4), (error) => error === errCompacted);
  checkAll(harness, [
    { ask: { from: "a", to: "z", revision: 5 }, want: "a b c", reason: "the floor is readable" },
  ]);
  harness.sweepAll();
  checkAll(harness, [
    { ask: { from: "a", to: "z", revision: 5 }, want: "a b c", reason: "when swept, too" },
  ]);
});

test("limit, more and count", () => {
  const all = { from: "\0", to: "\0" };
  checkAll(filled(), [
    { ask: { ...all, limit: 2 }, want: "a b", count: 4, more: true, reason: "cut" },
    { ask: { ...all, limit: 4 }, want: "a b d e", reason: "exactly enough" },
    { ask: { ...all, limit: -1 }, want: "a b d e", reason: "negative: no limit" },
    {
      ask: { ...all, limit: 2, revision: 6 },
      want: "a b",
      count: 5,
      more: true,
      reason: "the past",
    },
    { ask: { ...all, countOnly: true }, want: "", count: 4, reason: "count only" },
    { ask: { ...all, countOnly: true, limit: 1 }, want: "", count: 4, reason: "limit ignored" },
    {
      ask: { ...all, countOnly: true, revision: 6 },
      want: "",
      count: 5,
      reason: "count of the past",
    },
    {
      ask: { ...all, countOnly: true, minModRevision: 99 },
      want: "",
      count: 4,
      reason: "no filter",
    },
    { ask: { from: "a", countOnly: true }, want: "", count: 1, reason: "one key" },
    { ask: { from: "c", countOnly: true }, want: "", count: 0, reason: "no key" },
  ]);
});

test("sort orders and targets, and where the limit comes in", () => {
  const all = { from: "\0", to: "\0" };
  const { ascend, descend, none } = SortOrder;
  checkAll(filled(), [
    { ask: { ...all, sortOrder: descend }, want: "e d b a", reason: "keys down" },
    {
      ask: { ...all, sortOrder: descend, limit: 2 },
      want: "e d",
      count: 4,
      more: true,
      reason: "sorted, then cut",
    },
    {
      ask: { ...all, sortOrder: ascend, sortTarget: SortTarget.value },
      want: "d a b e",
      reason: "value",
    },
    {
      ask: { ...all, sortOrder: descend, sortTarget: SortTarget.mod },
      want: "b d e a",
      reason: "mod",
    },
    {
      ask: { ...all, sortOrder: ascend, sortTarget: SortTarget.create },
      want: "a b d e",
      reason: "create",
    },
    {
      ask: { ...all, sortOrder: ascend, sortTarget: SortTarget.version },
      want: "d e a b",
      reason: "version",
    },
    {
      ask: { ...all, sortOrder: none, sortTarget: SortTarget.value },
      want: "d a b e",
      reason: "NONE sorts up",
    },
    {
      ask: { ...all, sortOrder: none, sortTarget: SortTarget.value, limit: 1 },
      want: "a",
      count: 4,
      more: true,
      reason: "NONE is cut to limit + 1 keys before it is sorted",
    },
    {
      ask: { ...all, sortOrder: ascend, sortTarget: SortTarget.value, limit: 1 },
      want: "d",
      count: 4,
      more: true,
      reason: "ASCEND is sorted first",
    },
    { ask: { ...all, sortTarget: 99 }, want: "a b d e", reason: "an unknown target does not sort" },
  ]);
});

test("filters on revisions", () => {
  const all = { from: "\0", to: "\0" };
  checkAll(filled(), [
    {
      ask: { ...all, minModRevision: 6 },
      want: "b d e",
      count: 4,
      reason: "count is before filters",
    },
    { ask: { ...all, maxModRevision: 5 }, want: "a", count: 4, reason: "at most" },
    { ask: { ...all, minCreateRevision: 3 }, want: "b d e", count: 4, reason: "created from" },
    { ask: { ...all, maxCreateRevision: 3 }, want: "a b", count: 4, reason: "created up to" },
    {
      ask: { ...all, minModRevision: 6, maxCreateRevision: 3 },
      want: "b",
      count: 4,
      reason: "and",
    },
    {
      ask: { ...all, minModRevision: 6, limit: 1 },
      want: "b",
      count: 4,
      more: true,
      reason: "filtered, then cut",
    },
    {
      ask: { ...all, maxModRevision: 5, limit: 1 },
      want: "a",
      count: 4,
      reason: "no more that pass",
    },
    { ask: { ...all, maxModRevision: -1 }, want: "", count: 4, reason: "only 0 switches it off" },
    { ask: { from: "a", minModRevision: 6 }, want: "", count: 1, reason: "one key filtered away" },
    {
      ask: { from: "a", revision: 4, maxModRevision: 4 },
      want: "a",
      reason: "by the row of the time",
    },
  ]);
});

test("keys_only drops values but sorts by them", () => {
  const { store } = filled();
  const fields = { from: "\0", to: "\0", keysOnly: true, sortTarget: SortTarget.value };
  const { rows } = store.read.range(query(fields));
  assert.equal(keysOf(rows), "d a b e");
  assert.ok(rows.every((row) => rowValue(row).length === 0));
  const [row] = store.read.range(query({ from: "a", keysOnly: true })).rows;
  assert.equal(row && rowValue(row).length, 0);
});

test("an answer is refused at the row that makes it too large, by what it tells", () => {
  const harness = new StoreHarness();
  const valueBytes = 1_000;
  for (const key of ["a", "b", "c", "d"]) harness.put(key, key.repeat(valueBytes));
  const all = { from: "\0", to: "\0" };
  // Of two rows, not of three.
  const bytesMax = 2.5 * valueBytes;
  const read = (fields: Fields) =>
    keysOf(harness.store.read.range(query(fields), new ResponseBytes(bytesMax)).rows);
  const byValue = { ...all, sortTarget: SortTarget.value };
  const rejected: readonly Fields[] = [
    all,
    { ...all, limit: 3 },
    { ...all, revision: 4 },
    { ...all, sortOrder: SortOrder.descend },
    { ...all, minModRevision: 3 },
    byValue,
    { ...byValue, limit: 4 },
  ];
  const error = {
    code: 8,
    message: /^grpc: trying to send message larger than max \(3\d\d\d vs\. 2500\)$/,
  };
  for (const fields of rejected) assert.throws(() => read(fields), error, JSON.stringify(fields));
  const told: readonly (readonly [Fields, string])[] = [
    [{ ...all, limit: 2 }, "a b"],
    [{ ...all, keysOnly: true }, "a b c d"],
    [{ ...all, countOnly: true }, ""],
    [{ ...all, revision: 3 }, "a b"],
    [{ ...all, sortOrder: SortOrder.descend, limit: 2 }, "d c"],
    [{ ...all, minModRevision: 4 }, "c d"],
    [{ ...byValue, limit: 2 }, "a b"],
    [{ ...byValue, keysOnly: true }, "a b c d"],
  ];
  for (const [fields, want] of told) assert.equal(read(fields), want, JSON.stringify(fields));
  const answer = new ResponseBytes(bytesMax);
  const point = () => harness.store.read.range(query({ from: "a" }), answer);
  assert.deepEqual([point().count, point().count], [1, 1]);
  assert.throws(point, error, "ranges of one answer count together");
});
