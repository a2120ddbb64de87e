// Range, rule by rule (src/docs/reference/semantics.md, Range).
import assert from "node:assert/strict";
import { test } from "node:test";
import { errCompacted, errFutureRevision } from "../../../../src/base/errors.ts";
import { SortOrder, SortTarget } from "../../../../src/protocol/proto/kv.ts";
import { rowValue } from "../../../../src/protocol/proto/row.ts";
import type { RangeQuery } from "../../../../src/state/mvcc/queries/rangeQuery.ts";
import { ResponseBytes } from "../../../../src/state/mvcc/queries/responseBytes.ts";
import { keysOf, query, StoreHarness } from "../support.ts";

type Fields = Partial<RangeQuery> & { from: string; to?: string };

interface Row {
  readonly request: Fields;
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
  for (const { request, want, count, more = false, reason } of rows) {
    const got = harness.store.read.range(query(request));
    assert.equal(keysOf(got.rows), want, reason);
    assert.equal(got.count, count ?? want.split(" ").filter(Boolean).length, `${reason}: count`);
    assert.equal(got.more, more, `${reason}: more`);
  }
}

test("a range selects keys by key and range_end", () => {
  checkAll(filled(), [
    { request: { from: "a" }, want: "a", reason: "no end: the one key" },
    { request: { from: "x" }, want: "", reason: "a missing key" },
    { request: { from: "c" }, want: "", reason: "a deleted key" },
    { request: { from: "a", to: "d" }, want: "a b", reason: "half open" },
    { request: { from: "b", to: "\0" }, want: "b d e", reason: "one zero byte: up to the end" },
    { request: { from: "\0", to: "\0" }, want: "a b d e", reason: "everything" },
    { request: { from: "b", to: "b" }, want: "", reason: "end equal to the key" },
    { request: { from: "d", to: "b" }, want: "", reason: "end before the key" },
    { request: { from: "a", to: "\0\0" }, want: "", reason: "two zero bytes are an ordinary end" },
    { request: { from: "a\0", to: "e\0" }, want: "b d e", reason: "the smallest neighbours" },
  ]);
});

test("a range reads the requested revision, or the current one by default", () => {
  const harness = filled();
  checkAll(harness, [
    { request: { from: "a", to: "z", revision: 1 }, want: "", reason: "the empty store" },
    { request: { from: "a", to: "z", revision: 4 }, want: "a b c", reason: "the past" },
    {
      request: { from: "a", to: "z", revision: 6 },
      want: "a b c d e",
      reason: "both of one revision",
    },
    { request: { from: "a", to: "z", revision: 7 }, want: "a b d e", reason: "after the delete" },
    { request: { from: "a", to: "z", revision: 8 }, want: "a b d e", reason: "the current one" },
    { request: { from: "a", to: "z", revision: -3 }, want: "a b d e", reason: "negative: current" },
    { request: { from: "c", revision: 6 }, want: "c", reason: "one key of the past" },
  ]);

  const rejected = (revision: number) => () =>
    harness.store.read.range(query({ from: "a", revision }));
  assert.throws(rejected(9), (error) => error === errFutureRevision);

  assert.equal(harness.store.compact(5), undefined);
  assert.throws(rejected(4), (error) => error === errCompacted);
  checkAll(harness, [
    {
      request: { from: "a", to: "z", revision: 5 },
      want: "a b c",
      reason: "the floor is readable",
    },
  ]);

  harness.sweepAll();
  checkAll(harness, [
    { request: { from: "a", to: "z", revision: 5 }, want: "a b c", reason: "when swept, too" },
  ]);
});

test("a range with a limit reports more and the total count", () => {
  const all = { from: "\0", to: "\0" };
  checkAll(filled(), [
    { request: { ...all, limit: 2 }, want: "a b", count: 4, more: true, reason: "cut" },
    { request: { ...all, limit: 4 }, want: "a b d e", reason: "exactly enough" },
    { request: { ...all, limit: -1 }, want: "a b d e", reason: "negative: no limit" },
    {
      request: { ...all, limit: 2, revision: 6 },
      want: "a b",
      count: 5,
      more: true,
      reason: "the past",
    },
    { request: { ...all, countOnly: true }, want: "", count: 4, reason: "count only" },
    { request: { ...all, countOnly: true, limit: 1 }, want: "", count: 4, reason: "limit ignored" },
    {
      request: { ...all, countOnly: true, revision: 6 },
      want: "",
      count: 5,
      reason: "count of the past",
    },
    {
      request: { ...all, countOnly: true, minModRevision: 99 },
      want: "",
      count: 4,
      reason: "no filter",
    },
    { request: { from: "a", countOnly: true }, want: "", count: 1, reason: "one key" },
    { request: { from: "c", countOnly: true }, want: "", count: 0, reason: "no key" },
  ]);
});

test("a range applies sort order, sort target and limit as etcd does", () => {
  const all = { from: "\0", to: "\0" };
  const { ascend, descend, none } = SortOrder;
  checkAll(filled(), [
    { request: { ...all, sortOrder: descend }, want: "e d b a", reason: "keys down" },
    {
      request: { ...all, sortOrder: descend, limit: 2 },
      want: "e d",
      count: 4,
      more: true,
      reason: "sorted, then cut",
    },
    {
      request: { ...all, sortOrder: ascend, sortTarget: SortTarget.value },
      want: "d a b e",
      reason: "value",
    },
    {
      request: { ...all, sortOrder: descend, sortTarget: SortTarget.mod },
      want: "b d e a",
      reason: "mod",
    },
    {
      request: { ...all, sortOrder: ascend, sortTarget: SortTarget.create },
      want: "a b d e",
      reason: "create",
    },
    {
      request: { ...all, sortOrder: ascend, sortTarget: SortTarget.version },
      want: "d e a b",
      reason: "version",
    },
    {
      request: { ...all, sortOrder: none, sortTarget: SortTarget.value },
      want: "d a b e",
      reason: "NONE sorts up",
    },
    {
      request: { ...all, sortOrder: none, sortTarget: SortTarget.value, limit: 1 },
      want: "d",
      count: 4,
      more: true,
      reason: "NONE is sorted first, unlike in etcd",
    },
    {
      request: { ...all, sortOrder: ascend, sortTarget: SortTarget.value, limit: 1 },
      want: "d",
      count: 4,
      more: true,
      reason: "ASCEND is sorted first",
    },
    {
      request: { ...all, sortTarget: 99 },
      want: "a b d e",
      reason: "an unknown target does not sort",
    },
  ]);
});

test("a range filters keys by create and mod revision", () => {
  const all = { from: "\0", to: "\0" };
  checkAll(filled(), [
    {
      request: { ...all, minModRevision: 6 },
      want: "b d e",
      count: 4,
      reason: "count is before filters",
    },
    { request: { ...all, maxModRevision: 5 }, want: "a", count: 4, reason: "at most" },
    { request: { ...all, minCreateRevision: 3 }, want: "b d e", count: 4, reason: "created from" },
    { request: { ...all, maxCreateRevision: 3 }, want: "a b", count: 4, reason: "created up to" },
    {
      request: { ...all, minModRevision: 6, maxCreateRevision: 3 },
      want: "b",
      count: 4,
      reason: "and",
    },
    {
      request: { ...all, minModRevision: 6, limit: 1 },
      want: "b",
      count: 4,
      more: true,
      reason: "filtered, then cut",
    },
    {
      request: { ...all, maxModRevision: 5, limit: 1 },
      want: "a",
      count: 4,
      reason: "no more that pass",
    },
    {
      request: { ...all, maxModRevision: -1 },
      want: "",
      count: 4,
      reason: "only 0 switches it off",
    },
    {
      request: { from: "a", minModRevision: 6 },
      want: "",
      count: 1,
      reason: "one key filtered away",
    },
    {
      request: { from: "a", revision: 4, maxModRevision: 4 },
      want: "a",
      reason: "by the row of the time",
    },
  ]);
});

test("keys_only omits values but can still sort by them", () => {
  const { store } = filled();
  const fields = { from: "\0", to: "\0", keysOnly: true, sortTarget: SortTarget.value };

  const { rows } = store.read.range(query(fields));
  assert.equal(keysOf(rows), "d a b e");
  assert.ok(rows.every((row) => rowValue(row).length === 0));

  const [row] = store.read.range(query({ from: "a", keysOnly: true })).rows;
  assert.equal(row && rowValue(row).length, 0);
});

test("a range is rejected at the row whose returned bytes exceed the response limit", () => {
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

  const reported: readonly (readonly [Fields, string])[] = [
    [{ ...all, limit: 2 }, "a b"],
    [{ ...all, keysOnly: true }, "a b c d"],
    [{ ...all, countOnly: true }, ""],
    [{ ...all, revision: 3 }, "a b"],
    [{ ...all, sortOrder: SortOrder.descend, limit: 2 }, "d c"],
    [{ ...all, minModRevision: 4 }, "c d"],
    [{ ...byValue, limit: 2 }, "a b"],
    [{ ...byValue, keysOnly: true }, "a b c d"],
  ];
  for (const [fields, want] of reported) assert.equal(read(fields), want, JSON.stringify(fields));

  const answer = new ResponseBytes(bytesMax);
  const point = () => harness.store.read.range(query({ from: "a" }), answer);
  assert.deepEqual([point().count, point().count], [1, 1]);
  assert.throws(point, error, "ranges of one answer count together");
});
