// Checks before the log, row by row. Every expectation was observed on etcd 3.5.30.
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  checkDeleteRange,
  checkPut,
  checkRange,
  checkSize,
  checkTxn,
} from "../../../src/api/kv/validate.ts";
import { LeaseId, noLease } from "../../../src/base/brand.ts";
import {
  type EtcdError,
  errDuplicateKey,
  errEmptyKey,
  errInvalidSortOption,
  errKeyNotFound,
  errLeaseProvided,
  errRequestTooLarge,
  errTooManyOps,
  errValueProvided,
} from "../../../src/base/errors.ts";
import type {
  PutRequest,
  RangeRequest,
  RequestOp,
  TxnRequest,
} from "../../../src/protocol/proto/kv.ts";
import { cpuMsOf } from "../../support/cpuTime.ts";

const none: RequestOp = { kind: "none" };

test("put requests are validated as in etcd", () => {
  const rows: readonly Row<Partial<PutRequest>>[] = [
    { input: {}, want: errEmptyKey, reason: "no key" },
    { input: { key: utf8("k") }, want: undefined, reason: "no value is a value" },
    {
      input: { key: utf8("k"), value: utf8("v"), ignoreValue: true },
      want: errValueProvided,
      reason: "a value to be ignored",
    },
    {
      input: { key: utf8("k"), lease: LeaseId(-5n), ignoreLease: true },
      want: errLeaseProvided,
      reason: "a lease to be ignored",
    },
    {
      input: { value: utf8("v"), lease: LeaseId(5n), ignoreValue: true, ignoreLease: true },
      want: errEmptyKey,
      reason: "the key is looked at first",
    },
    {
      input: {
        key: utf8("k"),
        value: utf8("v"),
        lease: LeaseId(5n),
        ignoreValue: true,
        ignoreLease: true,
      },
      want: errValueProvided,
      reason: "the value before the lease",
    },
    {
      input: { key: utf8("k"), ignoreValue: true, ignoreLease: true },
      want: undefined,
      reason: "a touch",
    },
  ];

  check(rows, (input) => checkPut(putOf(input)));
});

test("range and deleteRange requests are validated as in etcd", () => {
  const rows: readonly Row<Partial<RangeRequest>>[] = [
    { input: {}, want: errEmptyKey, reason: "no key" },
    { input: { rangeEnd: utf8("z") }, want: errEmptyKey, reason: "an end is no key" },
    { input: { sortTarget: 9 }, want: errEmptyKey, reason: "the key is looked at first" },
    { input: { key: utf8("k"), limit: -1, revision: -1 }, want: undefined, reason: "taken as 0" },
    { input: { key: utf8("k"), sortOrder: 7 }, want: undefined, reason: "3.5 leaves it unsorted" },
    { input: { key: utf8("k"), sortOrder: -1 }, want: undefined, reason: "the same below 0" },
    { input: { key: utf8("k"), sortTarget: 4 }, want: undefined, reason: "the last known target" },
    { input: { key: utf8("k"), sortTarget: 5 }, want: errInvalidSortOption, reason: "3.5 crashes" },
    {
      input: { key: utf8("k"), sortTarget: -1 },
      want: errInvalidSortOption,
      reason: "3.5 crashes",
    },
  ];

  check(rows, (input) => checkRange(rangeOf(input)));

  const request = { key: utf8(""), rangeEnd: utf8("z"), prevKv: true };
  assert.equal(checkDeleteRange(request), errEmptyKey);
  assert.equal(checkDeleteRange({ ...request, key: utf8("\0") }), undefined);
});

test("the request size is measured as the size of etcd's log entry", () => {
  assert.equal(checkSize(new Uint8Array(1_572_847)), undefined);
  assert.equal(checkSize(new Uint8Array(1_572_848)), errRequestTooLarge);
  assert.equal(checkSize(new Uint8Array(2_999_982), 3_000_000), undefined);
  assert.equal(checkSize(new Uint8Array(2_999_983), 3_000_000), errRequestTooLarge);
});

test("a txn with too many or malformed operations is rejected", () => {
  const compare = { result: 0, target: 0, key: utf8("k"), rangeEnd: utf8(""), operand: undefined };
  const noKey = { ...compare, key: utf8("") };
  const rows: readonly Row<Partial<TxnRequest>>[] = [
    { input: {}, want: undefined, reason: "an empty txn" },
    { input: { success: puts(128) }, want: undefined, reason: "as many as allowed" },
    { input: { success: puts(129) }, want: errTooManyOps, reason: "one more" },
    { input: { failure: puts(129) }, want: errTooManyOps, reason: "in failure" },
    {
      input: { compare: times(129, () => noKey) },
      want: errTooManyOps,
      reason: "number before key",
    },
    { input: { success: puts(128), failure: puts(128) }, want: undefined, reason: "not their sum" },
    {
      input: { compare: [noKey], success: [none] },
      want: errEmptyKey,
      reason: "compares before ops",
    },
    { input: { success: [none] }, want: errKeyNotFound, reason: "an op without a member" },
    { input: { failure: [none] }, want: errKeyNotFound, reason: "also if not taken" },
    { input: { success: [put("")] }, want: errEmptyKey, reason: "each op as on its own" },
    {
      input: { success: [range("")], failure: [none] },
      want: errEmptyKey,
      reason: "success first",
    },
    { input: { success: [del("")] }, want: errEmptyKey, reason: "a delete without key" },
    {
      input: { success: [txn([range("a", { sortTarget: 8 })])] },
      want: errInvalidSortOption,
      reason: "nested",
    },
    { input: { success: [txn([], [none])] }, want: errKeyNotFound, reason: "nested failure" },
    {
      input: { success: [txn(puts(127))] },
      want: undefined,
      reason: "what the outer op left over",
    },
    {
      input: { success: [txn(puts(128))] },
      want: errTooManyOps,
      reason: "one more than left over",
    },
    {
      input: { success: [txn(puts(100)), ...puts(27, "x")] },
      want: undefined,
      reason: "28 outside leave 100",
    },
    {
      input: { success: [txn(puts(101)), ...puts(27, "x")] },
      want: errTooManyOps,
      reason: "not 101",
    },
    {
      input: { success: [txn(puts(100)), txn(puts(100, "x"))] },
      want: undefined,
      reason: "siblings do not share",
    },
    {
      input: { success: [txn(puts(126))], compare: [compare, compare, compare] },
      want: errTooManyOps,
      reason: "the longest list counts",
    },
    { input: { success: [chain(128)] }, want: undefined, reason: "129 txns, one in the other" },
    { input: { success: [chain(129)] }, want: errTooManyOps, reason: "one more" },
    {
      input: { success: [put("a"), put("a"), none] },
      want: errKeyNotFound,
      reason: "collisions are looked for last",
    },
    { input: { success: [put("a"), put("a")] }, want: errDuplicateKey, reason: "in success" },
    { input: { failure: [put("a"), put("a")] }, want: errDuplicateKey, reason: "in failure" },
    {
      input: { success: [put("a")], failure: [put("a")] },
      want: undefined,
      reason: "one of the two runs",
    },
  ];

  check(rows, (input) => checkTxn({ compare: [], success: [], failure: [], ...input }));
});

test("the limit on txn operations is configurable", () => {
  const limited = (success: RequestOp[], opsMax: number) =>
    checkTxn({ compare: [], success, failure: [] }, opsMax);

  assert.equal(limited(puts(1_024), 1_024), undefined);
  assert.equal(limited(puts(1_025), 1_024), errTooManyOps);
  assert.equal(limited([txn(puts(1_023))], 1_024), undefined, "what the outer op left over");
  assert.equal(limited([txn(puts(1_024))], 1_024), errTooManyOps, "one more than left over");
  assert.equal(limited([], 0), undefined);
  assert.equal(limited(puts(1), 0), errTooManyOps, "none at all, as with etcd");
});

test("a txn with overlapping writes is rejected", () => {
  const rows: readonly { ops: readonly RequestOp[]; collide: boolean; reason: string }[] = [
    { ops: [put("a"), put("b")], collide: false, reason: "two keys" },
    { ops: [put("a"), put("a")], collide: true, reason: "put twice" },
    { ops: [put("a"), range("a"), del("b")], collide: false, reason: "reads collide with nothing" },
    { ops: [del("a"), put("a")], collide: true, reason: "deleted, then put" },
    { ops: [put("a"), del("a")], collide: true, reason: "put, then deleted" },
    { ops: [del("a"), put("a\0")], collide: false, reason: "the next key" },
    { ops: [del("p", "r"), put("q")], collide: true, reason: "within a deleted range" },
    { ops: [del("p", "q"), put("q")], collide: false, reason: "its end is not deleted" },
    { ops: [del("p", "r"), put("p")], collide: true, reason: "its begin is" },
    { ops: [del("a", "\0"), put("q")], collide: false, reason: "etcd reads that end as below all" },
    { ops: [del("z", "a"), put("q")], collide: false, reason: "an end below the key" },
    {
      ops: [del("a", "z"), del("b", "y"), del("c")],
      collide: false,
      reason: "deletes never collide",
    },
    { ops: [del("a", "c"), del("c", "e"), put("d")], collide: true, reason: "one of two ranges" },
    { ops: [del("a", "z"), del("b", "c"), put("m")], collide: true, reason: "a range in a range" },
    {
      ops: [del("m", "n"), del("a", "b"), put("a1")],
      collide: true,
      reason: "ranges out of order",
    },
    { ops: [put("\u00ff"), del("a", "\u00fe")], collide: false, reason: "bytes are not signed" },
    { ops: [txn([put("a")], [put("a")])], collide: false, reason: "then or else" },
    { ops: [txn([del("a")], [put("a")])], collide: false, reason: "the same with a delete" },
    { ops: [txn([put("a"), put("a")])], collide: true, reason: "within a nested txn" },
    { ops: [txn([], [del("a"), put("a")])], collide: true, reason: "within its failure" },
    { ops: [put("a"), txn([put("a")])], collide: true, reason: "parent and nested" },
    { ops: [txn([], [put("a")]), put("a")], collide: true, reason: "in either order" },
    { ops: [txn([put("a")]), txn([put("a")])], collide: true, reason: "two siblings" },
    { ops: [txn([put("a")]), txn([], [put("a")])], collide: true, reason: "both could run" },
    { ops: [del("a"), txn([put("a")])], collide: true, reason: "a parent's delete" },
    { ops: [txn([put("a")]), del("a")], collide: true, reason: "the same behind it" },
    { ops: [put("q"), txn([del("p", "r")])], collide: true, reason: "a nested delete" },
    { ops: [txn([], [del("p", "r")]), put("q")], collide: true, reason: "in its failure" },
    { ops: [txn([del("a", "\0")]), put("q")], collide: false, reason: "a nested one without end" },
    {
      ops: [txn([del("a")]), txn([put("a")])],
      collide: true,
      reason: "sibling deletes, then puts",
    },
    {
      ops: [txn([put("a")]), txn([del("a")])],
      collide: false,
      reason: "the other way round: let through",
    },
    {
      ops: [txn([txn([put("a")])]), txn([txn([put("a")])])],
      collide: true,
      reason: "two levels down",
    },
    {
      ops: [txn([txn([put("a")])], [txn([put("a")])])],
      collide: false,
      reason: "then or else, deeper",
    },
    {
      ops: [txn([txn([put("a")], [put("b")])], [put("b")]), put("b")],
      collide: true,
      reason: "one of three",
    },
  ];

  for (const { ops, collide, reason } of rows) {
    const want = collide ? errDuplicateKey : undefined;
    assert.equal(checkTxn({ compare: [], success: ops, failure: [] }), want, reason);
    assert.equal(checkTxn({ compare: [], success: [], failure: ops }), want, `failure: ${reason}`);
  }
});

test("the check for overlapping writes scales with the size of the txn", () => {
  const shapes = [
    {
      name: "puts in a few txns",
      keys: 8_000,
      list: (keys: number, from: number) =>
        times(8, (i) => txn(times(keys / 8, (j) => put(`${from}/${i}/${j}`)))),
    },
    {
      name: "a delete in each of many txns",
      keys: 4_000,
      list: (keys: number, from: number) =>
        times(keys, (i) => txn([del(`${from}/${String.fromCharCode(i >> 8, i & 255)}`)])),
    },
  ];

  for (const { name, keys, list } of shapes) {
    const costMs = (count: number): number => {
      const request = { compare: [], success: list(count, 0), failure: list(count, 1) };
      return cpuMsOf(() => assert.equal(checkTxn(request, 1_000_000), undefined));
    };

    costMs(keys);
    const ratio = costMs(8 * keys) / Math.max(costMs(keys), 0.5);
    // Eight times the work; sixty-four times would be quadratic.
    assert.ok(ratio < 40, `${name}: eight times the keys took ${ratio.toFixed(1)} times as long`);
  }
});

interface Row<T> {
  readonly input: T;
  readonly want: EtcdError | undefined;
  readonly reason: string;
}

function check<T>(rows: readonly Row<T>[], judge: (input: T) => EtcdError | undefined): void {
  for (const { input, want, reason } of rows) assert.equal(judge(input), want, reason);
}

function utf8(text: string): Uint8Array {
  return Buffer.from(text, "latin1");
}

function times<T>(count: number, make: (index: number) => T): T[] {
  return Array.from({ length: count }, (_, index) => make(index));
}

function putOf(fields: Partial<PutRequest>): PutRequest {
  return {
    key: utf8(""),
    value: utf8(""),
    lease: noLease,
    prevKv: false,
    ignoreValue: false,
    ignoreLease: false,
    ...fields,
  };
}

function rangeOf(fields: Partial<RangeRequest>): RangeRequest {
  return {
    key: utf8(""),
    rangeEnd: utf8(""),
    limit: 0,
    revision: 0,
    sortOrder: 0,
    sortTarget: 0,
    serializable: false,
    keysOnly: false,
    countOnly: false,
    minModRevision: 0,
    maxModRevision: 0,
    minCreateRevision: 0,
    maxCreateRevision: 0,
    ...fields,
  };
}

function put(key: string): RequestOp {
  return { kind: "put", request: putOf({ key: utf8(key) }) };
}

function puts(count: number, prefix = "k"): RequestOp[] {
  return times(count, (index) => put(`${prefix}${index}`));
}

function del(key: string, end = ""): RequestOp {
  return { kind: "deleteRange", request: { key: utf8(key), rangeEnd: utf8(end), prevKv: false } };
}

function range(key: string, fields: Partial<RangeRequest> = {}): RequestOp {
  return { kind: "range", request: rangeOf({ key: utf8(key), ...fields }) };
}

function txn(success: readonly RequestOp[], failure: readonly RequestOp[] = []): RequestOp {
  return { kind: "txn", request: { compare: [], success, failure } };
}

/** `depth` txns, each the only op of the one around it. */
function chain(depth: number): RequestOp {
  return depth === 1 ? txn([]) : txn([chain(depth - 1)]);
}
