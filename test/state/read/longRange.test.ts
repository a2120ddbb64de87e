// A range that is read in steps equals a single read at the same revision.
import assert from "node:assert/strict";
import { test } from "node:test";
import { errCompacted, errFutureRevision } from "../../../src/base/errors.ts";
import { Prng } from "../../../src/base/prng.ts";
import {
  encodeHeaderIds,
  encodeRangeResponse,
} from "../../../src/protocol/proto/encodeResponses.ts";
import type { RangeRequest } from "../../../src/protocol/proto/kv.ts";
import { encodeRangeParts } from "../../../src/protocol/proto/rangeParts.ts";
import { Writer } from "../../../src/protocol/proto/writer.ts";
import type { LongRangeOutcome } from "../../../src/state/apply/outcome.ts";
import { beginRange, type LongRange } from "../../../src/state/read/longRange.ts";
import { range } from "../../../src/state/read/range.ts";
import { defaultReadBounds } from "../../../src/state/read/readBounds.ts";
import { ReadTask } from "../../../src/state/read/readTask.ts";
import { aged, change, keyOf, small } from "../apply/agedStore.ts";
import { bytes, query, StoreHarness } from "../mvcc/support.ts";

const seed = Number(process.env.QUORLET_SEED ?? 1);
const unbounded = Number.POSITIVE_INFINITY;

const ask = (fields: Partial<RangeRequest> = {}): RangeRequest => ({
  ...query({ from: "k", to: "l" }),
  serializable: false,
  ...fields,
});

function started(
  harness: StoreHarness,
  request: RangeRequest,
  { bytesMax = unbounded, bounds = small } = {},
): LongRange {
  const long = beginRange(harness.store, request, { bytesMax, bounds });
  assert.ok(long instanceof ReadTask);
  return long;
}

/** @param between what happens before each step but the first. */
function read(
  long: LongRange,
  harness: StoreHarness,
  between: (step: number) => void = () => {},
): { readonly result: LongRangeOutcome; readonly steps: number } {
  for (let steps = 1; ; steps++) {
    const result = long.step(harness.store);
    if (result !== undefined) {
      long.end();
      return { result, steps };
    }
    between(steps);
  }
}

const writer = new Writer();
const header = { ids: encodeHeaderIds(1n, 2n), revision: 3, raftTerm: 4 };

/** The bytes of both responses are the same. */
function assertReturns(result: LongRangeOutcome, want: ReturnType<typeof range>, what = ""): void {
  const expected = Buffer.from(encodeRangeResponse(writer, header, want));
  const got = Buffer.concat(encodeRangeParts(writer, header, result) as Uint8Array[]);
  assert.ok(got.equals(expected), `${got.length} bytes, not ${expected.length}: ${what}`);
  assert.equal(result.rowCount, want.rows.length);
  assert.equal(result.revision, want.revision);
}

/** Any combination of what a request may ask for. */
function anyRequest(random: Prng, harness: StoreHarness): RangeRequest {
  const { revision, compactedRevision } = harness.store;
  const oldest = Math.max(1, compactedRevision);
  const readable = (): number => oldest + random.integer(revision - oldest + 1);
  const seldom = (make: () => number): number => (random.oneIn(5) ? make() : 0);
  return ask({
    key: bytes(keyOf(random.integer(60))),
    rangeEnd: random.oneIn(3) ? bytes("\0") : bytes(keyOf(60 + random.integer(100))),
    limit: random.oneIn(2) ? random.integer(40) : 0,
    revision: random.oneIn(2) ? readable() : 0,
    sortOrder: random.integer(3),
    sortTarget: random.integer(5),
    keysOnly: random.oneIn(3),
    countOnly: random.oneIn(10),
    minModRevision: seldom(readable),
    maxModRevision: seldom(readable),
    minCreateRevision: seldom(readable),
    maxCreateRevision: seldom(readable),
  });
}

test("an incremental range returns the state at its revision despite writes and compactions between steps", (t) => {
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

  let stepsMax = 0;
  for (let round = 0; round < 400; round++) {
    const request = anyRequest(random, harness);
    const want = range(harness.store, request);
    const long = beginRange(harness.store, request, { bytesMax: unbounded, bounds: small });
    if (!(long instanceof ReadTask)) {
      assert.deepEqual(long, want);
      continue;
    }

    const { result, steps } = read(long, harness, disturb);
    stepsMax = Math.max(stepsMax, steps);
    assertReturns(result, want, JSON.stringify(request));
  }
  assert.ok(stepsMax > 30, `${stepsMax} steps`);

  harness.store.compact(harness.store.revision);
  harness.sweepAll();
  harness.flush();
  assert.ok(harness.store.compactionSettled, "nobody holds anything any more");
});

test("rows compacted during a range are removed when the range completes or is cancelled", () => {
  for (const isComplete of [true, false]) {
    const harness = aged(new Prng(seed));
    const revision = harness.store.revision - 50;
    const long = started(harness, ask({ revision }));
    assert.equal(long.step(harness.store), undefined);

    harness.store.compact(harness.store.revision);
    harness.sweepAll();
    harness.flush();
    assert.equal(harness.store.compactionSettled, false);
    assert.throws(() => range(harness.store, ask({ revision })), errCompacted);

    if (isComplete) read(long, harness);
    else long.end();
    harness.sweepAll();
    harness.flush();
    assert.ok(harness.store.compactionSettled);
  }
});

test("an incremental range at a compacted or future revision is rejected", () => {
  const harness = aged(new Prng(seed));
  const { revision } = harness.store;
  const long = started(harness, ask({ revision: revision - 9 }));
  harness.store.compact(revision);

  assert.throws(() => long.step(harness.store), errCompacted);
  assert.throws(() => started(harness, ask({ revision: revision - 1 })), errCompacted);
  assert.throws(() => started(harness, ask({ revision: revision + 1 })), errFutureRevision);
});

test("a range is rejected in the step that exceeds the size limit", () => {
  const harness = new StoreHarness();
  const value = "v".repeat(100);
  for (let i = 0; i < 100; i++) harness.put(keyOf(i), value);
  const rejected = {
    code: 8,
    message: /^grpc: trying to send message larger than max \(\d+ vs\. /,
  };
  const bytesMax = 50 * value.length;

  for (const fields of [{}, { sortTarget: 4, sortOrder: 2 }, { limit: 60 }]) {
    const long = started(harness, ask(fields), { bytesMax });
    let steps = 0;
    assert.throws(() => {
      for (; steps < 100; steps++) long.step(harness.store);
    }, rejected);
    assert.ok(steps > 5 && steps < 50 / 4, `${steps} steps`);
    long.end();
  }

  const few = [{ keysOnly: true }, { limit: 20 }, { sortTarget: 4, sortOrder: 2, limit: 20 }];
  for (const fields of few) {
    const { result } = read(started(harness, ask(fields), { bytesMax }), harness);
    assertReturns(result, range(harness.store, ask(fields)));
  }
});

test("an incremental range continues after the store is replaced", () => {
  const harness = aged(new Prng(seed));
  const other = aged(new Prng(seed + 1));
  const long = started(harness, ask());
  assert.equal(long.step(harness.store), undefined);
  assertReturns(read(long, other).result, range(other.store, ask()));
});

test("reads of few keys and small rows complete in one step", () => {
  const harness = new StoreHarness();
  const { singleStepKeysMax, singleStepBytesMax } = defaultReadBounds;
  for (let i = 0; i < 2 * singleStepKeysMax; i++) harness.put(keyOf(i), `${i}`);
  const { revision } = harness.store;
  harness.put(keyOf(0));
  const begin = (fields: Partial<RangeRequest>, bytesMax = unbounded) =>
    beginRange(harness.store, ask(fields), { bytesMax });

  const half = { rangeEnd: bytes(keyOf(singleStepKeysMax - 1)) };
  const short: readonly Partial<RangeRequest>[] = [
    { rangeEnd: new Uint8Array() },
    half,
    { ...half, revision },
    { ...half, sortOrder: 2 },
    { limit: singleStepKeysMax - 1 },
    { countOnly: true },
  ];
  for (const fields of short) {
    // A row is a Buffer or a Uint8Array, depending on whether it was copied. Clones do not differ.
    const actual = structuredClone(begin(fields));
    const expected = structuredClone(range(harness.store, ask(fields)));
    assert.deepEqual(actual, expected, JSON.stringify(fields));
  }

  const long: readonly Partial<RangeRequest>[] = [
    {},
    { keysOnly: true },
    { limit: singleStepKeysMax },
    { limit: 1, revision },
    { limit: 1, sortOrder: 2 },
    { limit: 1, minModRevision: revision },
    { countOnly: true, revision },
    { limit: 10, sortTarget: 4, rangeEnd: bytes(keyOf(3)) },
  ];
  for (const fields of long) {
    const range = begin(fields);
    assert.ok(range instanceof ReadTask, JSON.stringify(fields));
    range.end();
  }

  for (let i = 0; i < 2 * singleStepKeysMax; i++) {
    if (i % 100 !== 99) harness.delete(keyOf(i));
  }
  assert.ok(begin({ limit: 1 }) instanceof ReadTask, "dead keys have to be passed");

  for (let i = 0; i < 2 * singleStepKeysMax; i++) harness.delete(keyOf(i));
  assert.ok(!(begin({ limit: 1 }) instanceof ReadTask), "dead chunks are skipped");

  for (let i = 0; i < 8; i++) harness.put(keyOf(i), "v".repeat(singleStepBytesMax / 4));
  const few = { rangeEnd: bytes(keyOf(100)) };
  assert.ok(begin(few) instanceof ReadTask, "long rows");
  assert.throws(() => begin(few, singleStepBytesMax), { code: 8 });
});
