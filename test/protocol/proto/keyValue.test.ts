// Rows: their bytes, and their fields read in place.
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { LeaseId, noLease } from "../../../src/base/brand.ts";
import { decodeKeyValue } from "../../../src/protocol/proto/keyValue.ts";
import {
  rowCreateRevision,
  rowKey,
  rowLease,
  rowModRevision,
  rowValue,
  rowVersion,
  withoutValue,
} from "../../../src/protocol/proto/row.ts";
import { encodeMessage } from "../../support/messages.ts";
import { encodeKeyValue } from "../../support/rows.ts";
import { pairFields, pairs } from "./arbitraries.ts";
import { comparable } from "./comparable.ts";

test("a row encodes to the same bytes as protobufjs, and decodes to its key-value", async () => {
  const property = fc.property(pairs, (pair) => {
    const row = encodeKeyValue(pair);
    const theirs = Buffer.from(encodeMessage("mvccpb.KeyValue", pairFields(pair)));
    assert.equal(row.toString("hex"), theirs.toString("hex"));
    assert.deepEqual(comparable(decodeKeyValue(row)), comparable(pair));
  });
  await fc.assert(property, { numRuns: 500 });
});

test("fields read in place equal the decoded ones", async () => {
  const property = fc.property(pairs, (pair) => {
    // In the middle of other bytes, which must not be read.
    const alone = encodeKeyValue(pair);
    const space = Buffer.alloc(alone.length + 20, 0xff);
    space.set(alone, 10);
    const row = space.subarray(10, 10 + alone.length);

    const fields = {
      key: rowKey(row),
      createRevision: rowCreateRevision(row),
      modRevision: rowModRevision(row),
      version: rowVersion(row),
      value: rowValue(row),
      lease: rowLease(row),
    };
    assert.deepEqual(comparable(fields), comparable(pair));
  });
  await fc.assert(property, { numRuns: 500 });
});

test("withoutValue keeps every field except the value", async () => {
  const property = fc.property(pairs, (pair) => {
    const row = encodeKeyValue(pair);
    const before = row.toString("hex");
    const wanted = encodeKeyValue({ ...pair, value: new Uint8Array(0) });
    assert.equal(Buffer.from(withoutValue(row)).toString("hex"), wanted.toString("hex"));
    assert.equal(row.toString("hex"), before, "the row itself stays as it was");
  });
  await fc.assert(property, { numRuns: 500 });
});

test("lease ids keep all of their 64 bits", () => {
  const none = { key: Buffer.from("k"), createRevision: 2, modRevision: 2, version: 1 };
  const value = Buffer.from("v");
  for (const id of [1n, 127n, 128n, 2n ** 53n - 1n, 2n ** 53n, 2n ** 63n - 1n, -1n, -(2n ** 63n)]) {
    assert.equal(rowLease(encodeKeyValue({ ...none, value, lease: LeaseId(id) })), id);
  }
  assert.equal(rowLease(encodeKeyValue({ ...none, value, lease: noLease })), 0n);
});

test("views of a row share its memory", () => {
  const row = encodeKeyValue({
    key: Buffer.from("key"),
    createRevision: 2,
    modRevision: 300,
    version: 1,
    value: Buffer.from("value"),
    lease: noLease,
  });

  assert.equal(rowValue(row).buffer, row.buffer);
  assert.equal(rowKey(row).buffer, row.buffer);
});

test("a row truncated inside a value throws instead of returning a wrong result", () => {
  const row = encodeKeyValue({
    key: Buffer.from("key"),
    createRevision: 2,
    modRevision: 3,
    version: 1,
    value: Buffer.from("a longer value"),
    lease: LeaseId(5n),
  });

  assert.throws(() => rowLease(row.subarray(0, -6)), /ends within its row/);
});
