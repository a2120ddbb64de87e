// Which calls a client keeps in order.
import assert from "node:assert/strict";
import { test } from "node:test";
import { isOrderedCall } from "../../../src/protocol/ordering/fence.ts";
import { encode, type Fields } from "../../../src/protocol/proto/message.ts";

const txnPath = "/etcdserverpb.KV/Txn";
const key = Buffer.from("key");
const read = { request_range: { key } };

const isOrdered = (request: Fields): boolean =>
  isOrderedCall(txnPath, encode("etcdserverpb.TxnRequest", request));

test("a transaction that only compares and reads is not ordered", () => {
  assert.equal(isOrdered({ compare: [{ key }], success: [read, read], failure: [read] }), false);
});

test("a transaction is ordered if either branch has anything but reads", () => {
  const writes = [{ request_put: { key } }, { request_delete_range: { key } }, { request_txn: {} }];

  for (const write of writes) {
    assert.equal(isOrdered({ success: [read, write], failure: [read] }), true);
    assert.equal(isOrdered({ success: [read], failure: [read, write] }), true);
  }
});

test("a malformed transaction is ordered", () => {
  assert.equal(isOrderedCall(txnPath, Uint8Array.of(0x12, 9)), true);
});
