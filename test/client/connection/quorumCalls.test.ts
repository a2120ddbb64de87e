import assert from "node:assert/strict";
import { test } from "node:test";
import { emptyBytes, utf8Bytes } from "../../../src/base/bytes.ts";
import { needsQuorum } from "../../../src/client/connection/quorumCalls.ts";
import { encode } from "../../../src/protocol/proto/message.ts";

const linearizable = { key: utf8Bytes("key"), limit: 1 };
const serializable = { ...linearizable, serializable: true };

test("a read needs a quorum unless it is serializable", () => {
  const results = [linearizable, serializable].map((range) =>
    needsQuorum("/etcdserverpb.KV/Range", encode("etcdserverpb.RangeRequest", range)),
  );

  assert.deepEqual(results, [true, false]);
});

test("a transaction that only reads needs a quorum if one of its reads does", () => {
  const success = [{ request_range: serializable }];
  const transactions = [{}, { success }, { success, failure: [{ request_range: linearizable }] }];

  const results = transactions.map((txn) =>
    needsQuorum("/etcdserverpb.KV/Txn", encode("etcdserverpb.TxnRequest", txn)),
  );

  assert.deepEqual(results, [false, false, true]);
});

test("changes of leases and users need a quorum, but maintenance and logins prove none", () => {
  const needs = (method: string): boolean => needsQuorum(`/etcdserverpb.${method}`, emptyBytes);

  assert.ok(["Lease/LeaseGrant", "Auth/UserAdd"].every(needs));
  assert.ok(!["Maintenance/Defragment", "Auth/Authenticate", "Cluster/MemberList"].some(needs));
});
