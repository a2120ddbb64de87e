// A response whose large rows are shared, not copied.
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  encodeHeaderIds,
  encodeRangeResponse,
} from "../../../src/protocol/proto/encodeResponses.ts";
import { encodeRangeParts, shareRows } from "../../../src/protocol/proto/rangeParts.ts";
import { Writer } from "../../../src/protocol/proto/writer.ts";

test("a response with shared rows has the same bytes as one with copied rows", () => {
  const writer = new Writer();
  const header = { ids: encodeHeaderIds(1n, 2n), revision: 7, raftTerm: 3 };
  const rows = [1, 128, 16_384, 1 << 21].map((length, i) => Buffer.alloc(length, i + 1));
  const response = { kind: "range", revision: 7, rows, more: true, count: 9 } as const;

  const parts = encodeRangeParts(writer, header, { ...response, parts: shareRows(writer, rows) });

  assert.ok(rows.every((row) => parts.includes(row)));
  assert.ok(Buffer.concat(parts).equals(encodeRangeResponse(writer, header, response)));
});
