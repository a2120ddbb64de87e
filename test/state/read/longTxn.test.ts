// A read-only txn that runs in steps sees one revision and equals a single read.
import assert from "node:assert/strict";
import { test } from "node:test";
import { emptyBytes } from "../../../src/base/bytes.ts";
import { errCompacted } from "../../../src/base/errors.ts";
import { Prng } from "../../../src/base/prng.ts";
import { encodeHeaderIds, encodeTxnResponse } from "../../../src/protocol/proto/encodeResponses.ts";
import type { Compare, RequestOp, TxnRequest } from "../../../src/protocol/proto/kv.ts";
import { encodeTxnParts } from "../../../src/protocol/proto/rangeParts.ts";
import { Writer } from "../../../src/protocol/proto/writer.ts";
import type { LongTxnOutcome } from "../../../src/state/apply/outcome.ts";
import { readTxn } from "../../../src/state/apply/txn.ts";
import { ResponseBytes } from "../../../src/state/mvcc/queries/responseBytes.ts";
import { beginTxn, type LongTxn } from "../../../src/state/read/longTxn.ts";
import { ReadTask } from "../../../src/state/read/readTask.ts";
import { aged, change, keyOf, small } from "../apply/agedStore.ts";
import { bytes, query, type StoreHarness } from "../mvcc/support.ts";

const seed = Number(process.env.QUORLET_SEED ?? 1);
const unbounded = Number.POSITIVE_INFINITY;
const writer = new Writer();
const header = { ids: encodeHeaderIds(1n, 2n), revision: 3, raftTerm: 4 };

function someGuard(random: Prng, harness: StoreHarness): Compare {
  const revision = random.integer(harness.store.revision + 2);
  const operands: readonly Pick<Compare, "target" | "operand">[] = [
    { target: 0, operand: { kind: "version", value: random.integer(3) } },
    { target: 1, operand: { kind: "create", value: revision } },
    { target: 2, operand: { kind: "mod", value: revision } },
    { target: 3, operand: { kind: "value", value: bytes("same beginning 4") } },
    { target: 4, operand: undefined },
  ];
  const [first = { target: 0, operand: undefined }] = operands.slice(random.integer(5));
  const from = random.integer(150);
  const keys = random.oneIn(2) ? bytes(keyOf(from + random.integer(50))) : emptyBytes;
  return { ...first, result: random.integer(4), key: bytes(keyOf(from)), rangeEnd: keys };
}

function someRange(random: Prng, harness: StoreHarness): RequestOp {
  const from = random.integer(100);
  const fields = {
    limit: random.oneIn(2) ? random.integer(20) : 0,
    sortTarget: random.integer(5),
    sortOrder: random.integer(3),
    revision: random.oneIn(3) ? Math.max(1, harness.store.compactedRevision) : 0,
  };
  const to = random.oneIn(4) ? "" : keyOf(from + random.integer(60));
  const request = { ...query({ from: keyOf(from), to, ...fields }), serializable: false };
  return { kind: "range", request };
}

function finish(
  long: LongTxn,
  harness: StoreHarness,
  between: () => void,
): { readonly result: LongTxnOutcome; readonly steps: number } {
  for (let steps = 1; ; steps++) {
    const result = long.step(harness.store);
    if (result === undefined) {
      between();
    } else {
      long.end();
      return { result, steps };
    }
  }
}

test("an incremental txn returns the same result as an atomic one despite writes and compactions", (t) => {
  t.diagnostic(`seed ${seed}`);
  const random = new Prng(seed);
  const harness = aged(random);
  let written = 0;
  const disturb = (): void => {
    for (let i = 0; i < 3; i++) change(harness, random, written++);
    if (random.oneIn(3)) harness.store.compact(harness.store.revision - random.integer(9));
    harness.sweepAll();
    if (random.oneIn(3)) harness.flush();
  };

  const seen = { succeeded: 0, failed: 0, stepsMax: 0 };
  for (let round = 0; round < 300; round++) {
    const many = <T>(count: number, make: (random: Prng, harness: StoreHarness) => T): T[] =>
      Array.from({ length: random.integer(count) }, () => make(random, harness));
    const request: TxnRequest = {
      compare: many(3, someGuard),
      success: many(4, someRange),
      failure: many(4, someRange),
    };
    const want = readTxn(harness.store, request, new ResponseBytes(unbounded));

    const started = beginTxn(harness.store, request, { bytesMax: unbounded, bounds: small });
    if (!(started instanceof ReadTask)) {
      assert.deepEqual(started, want);
      continue;
    }

    const { result, steps } = finish(started, harness, disturb);
    const expected = Buffer.from(encodeTxnResponse(writer, header, want));
    const got = Buffer.concat(encodeTxnParts(writer, header, result) as Uint8Array[]);
    assert.ok(got.equals(expected), `round ${round}: ${got.length}, not ${expected.length} bytes`);
    seen[result.succeeded ? "succeeded" : "failed"]++;
    seen.stepsMax = Math.max(seen.stepsMax, steps);
  }
  assert.ok(seen.succeeded > 50 && seen.failed > 50 && seen.stepsMax > 30, JSON.stringify(seen));

  harness.store.compact(harness.store.revision);
  harness.sweepAll();
  harness.flush();
  assert.ok(harness.store.compactionSettled, "nobody holds anything any more");
});

test("the ranges of an incremental txn share one size limit and the compacted revision of its first step", () => {
  const harness = aged(new Prng(seed));
  const { revision } = harness.store;
  const range = (of: number): RequestOp => ({
    kind: "range",
    request: { ...query({ from: "k", to: "l", revision: of }), serializable: false },
  });
  const request: TxnRequest = {
    compare: [],
    success: [range(0), range(revision - 9)],
    failure: [],
  };
  const begin = (bytesMax = unbounded): LongTxn => {
    const started = beginTxn(harness.store, request, { bytesMax, bounds: small });
    assert.ok(started instanceof ReadTask);
    return started;
  };

  const one = readTxn(harness.store, { ...request, success: [range(0)] }, new ResponseBytes(1e9));
  const [first] = one.results;
  assert.ok(first?.kind === "range");
  const bytesOfOne = first.rows.reduce((sum, row) => sum + row.length + 3, 0);
  const rejected = { code: 8, message: /^grpc: trying to send message larger than max / };
  assert.throws(() => finish(begin(bytesOfOne), harness, () => {}), rejected);

  const started = begin();
  assert.equal(started.step(harness.store), undefined);
  const late = begin();
  harness.store.compact(revision);
  finish(started, harness, () => {});
  assert.throws(() => late.step(harness.store), errCompacted);
});
