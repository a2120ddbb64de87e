// Untyped access to messages checks the names of fields.
import assert from "node:assert/strict";
import { test } from "node:test";
import { encode, Message } from "../../../src/protocol/proto/message.ts";

test("a field that is not set has its zero value, and one that is not defined throws", () => {
  const type = "etcdserverpb.StatusResponse";
  const status = Message.decode(type, encode(type, { dbSize: 7 }));

  assert.equal(status.number("dbSize"), 7);
  assert.equal(status.number("dbSizeInUse"), 0);
  assert.throws(() => status.number("db_size"), /StatusResponse has no field db_size/);
});
