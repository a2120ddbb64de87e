// The encoded pair: exact bytes, accessors, the row without its value.
import assert from "node:assert/strict";
import { test } from "node:test";
import { LeaseId, noLease } from "../../../../src/base/brand.ts";
import { spanOf, toLatin1 } from "../../../../src/base/bytes.ts";
import { decodeKeyValue } from "../../../../src/protocol/proto/keyValue.ts";
import { Malformed } from "../../../../src/protocol/proto/reader.ts";
import {
  rowCreateRevision,
  rowKeyText,
  rowLease,
  rowModRevision,
  rowValue,
  rowVersion,
  toKeyValueSpans,
  withoutValue,
} from "../../../../src/protocol/proto/row.ts";
import {
  isTombstone,
  RowWriter,
  rowAt,
  rowOfStored,
  storedAt,
} from "../../../../src/state/mvcc/rows/row.ts";
import { bytes } from "../support.ts";

interface Sample {
  readonly reason: string;
  readonly key?: string;
  readonly value?: string;
  readonly lease?: bigint;
  readonly main?: number;
  readonly version?: number;
}

const samples: readonly Sample[] = [
  { reason: "the usual pair" },
  { reason: "a zero field is left out", value: "" },
  { reason: "all bytes", key: "\0\x01\x7f\x80\xff", value: "\0\xff" },
  { reason: "a key longer than the copying loop", key: "k".repeat(600) },
  { reason: "a value with a length of three bytes", value: "v".repeat(20_000) },
  { reason: "a value that gets a buffer of its own", value: "v".repeat(3000) },
  { reason: "a small lease", lease: 7n },
  { reason: "the largest lease", lease: 2n ** 63n - 1n },
  { reason: "a negative lease takes ten bytes", lease: -5n },
  { reason: "the smallest lease", lease: -(2n ** 63n) },
  { reason: "a revision above 32 bits", main: 2 ** 40 + 5, version: 2 ** 33 },
];

test("a row is the protobuf encoding of its key-value, and its fields can be read back", () => {
  const writer = new RowWriter(1024);
  for (const {
    reason,
    key = "key",
    value = "value",
    lease = 0n,
    main = 300,
    version = 2,
  } of samples) {
    const head = { created: main - 1, main, version };
    const place = writer.put(
      head,
      toKeyValueSpans(bytes(key), bytes(value)),
      lease === 0n ? noLease : LeaseId(lease),
    );
    const row = rowAt(place);
    const stored = storedAt(place);

    const pair = decodeKeyValue(row);
    assert.ok(!(pair instanceof Malformed), reason);
    assert.deepEqual(
      { ...pair, key: toLatin1(pair.key), value: toLatin1(pair.value) },
      { key, createRevision: main - 1, modRevision: main, version, value, lease },
      reason,
    );

    assert.equal(rowKeyText(row), key, reason);
    assert.equal(rowCreateRevision(row), main - 1, reason);
    assert.equal(rowModRevision(row), main, reason);
    assert.equal(rowVersion(row), version, reason);
    assert.equal(toLatin1(rowValue(row)), value, reason);
    assert.equal(rowLease(row), lease, reason);

    const short = withoutValue(row);
    assert.equal(rowValue(short).length, 0, reason);
    assert.equal(rowLease(short), lease, `${reason}: keys_only keeps the lease`);
    assert.equal(rowVersion(short), version, reason);

    assert.equal(isTombstone(stored), false, reason);
    assert.deepEqual(Buffer.from(rowOfStored(stored)), Buffer.from(row), reason);
  }
});

test("a tombstone row contains only the key and mod revision of its event", () => {
  const place = new RowWriter().tombstone(spanOf(bytes("key")), 70_000);
  assert.equal(isTombstone(storedAt(place)), true);

  const row = rowAt(place);
  const pair = decodeKeyValue(row);
  assert.ok(!(pair instanceof Malformed));
  assert.deepEqual(
    { ...pair, key: toLatin1(pair.key), value: pair.value.length },
    { key: "key", createRevision: 0, modRevision: 70_000, version: 0, value: 0, lease: 0n },
  );
});

test("writing a row never modifies earlier rows", () => {
  const writer = new RowWriter(512);
  const rows = Array.from({ length: 300 }, (_, i) => {
    const head = { created: i, main: i, version: 1 };
    return rowAt(writer.put(head, toKeyValueSpans(bytes(`k${i}`), bytes("x".repeat(i))), noLease));
  });

  rows.forEach((row, i) => {
    assert.equal(rowKeyText(row), `k${i}`);
    assert.equal(rowValue(row).length, i);
  });
});

test("a row does not retain the buffer that contained its value", () => {
  const entry = new Uint8Array(4_000_000);
  const head = { created: 2, main: 2, version: 1 };
  const row = rowAt(
    new RowWriter(1024).put(head, toKeyValueSpans(bytes("k"), entry.subarray(5, 15)), noLease),
  );

  assert.notEqual(row.buffer, entry.buffer);
  assert.ok(row.buffer.byteLength <= 1024);
});
