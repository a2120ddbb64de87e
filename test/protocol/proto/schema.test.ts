// The descriptor-driven codec writes the stored formats and decodes as release 0.2.0 does.
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  decodeGrantRequest,
  decodeRole,
  decodeUser,
  encodeRole,
  encodeUser,
} from "../../../src/protocol/proto/authCodec.ts";
import { Malformed } from "../../../src/protocol/proto/reader.ts";
import { Writer } from "../../../src/protocol/proto/writer.ts";

const hex = (text: string): Buffer => Buffer.from(text.replaceAll(" ", ""), "hex");

test("the encoding of stored users and roles is unchanged", () => {
  for (const [bytes, user] of [
    [
      "0a0161 120168 1a0172 1a00",
      { name: "a", passwordHash: "h", roles: ["r", ""], hasNoPassword: false },
    ],
    ["0a0161 22020801", { name: "a", passwordHash: "", roles: [], hasNoPassword: true }],
  ] as const) {
    assert.deepEqual(Buffer.from(encodeUser(new Writer(), user)), hex(bytes));
    assert.deepEqual(decodeUser(hex(bytes)), user);
  }

  const permissions = [{ kind: 2, key: hex("61"), rangeEnd: hex("62") }];
  assert.deepEqual(
    Buffer.from(encodeRole(new Writer(), { name: "r", permissions })),
    hex("0a0172 1208 0802 120161 1a0162"),
  );
});

test("unknown fields are skipped, and known fields must have their wire type", () => {
  assert.deepEqual(decodeRole(hex("1801 0a0172")), { name: "r", permissions: [] });
  assert.ok(decodeRole(hex("0801")) instanceof Malformed);
});

test("a second permission in a logged request replaces the first on every release", () => {
  const request = decodeGrantRequest(hex("12020802 1203120161"));
  assert.ok(!(request instanceof Malformed));
  assert.equal(request.permission?.kind, 0);
});
