// Frames about leases: what was encoded is decoded, and nothing else.
import assert from "node:assert/strict";
import { test } from "node:test";
import { LeaseId } from "../../../src/base/brand.ts";
import { Prng } from "../../../src/base/prng.ts";
import {
  decodeLeaseFrame,
  encodeLeaseQueries,
  encodeLeaseReplies,
  LeaseRequestType,
  leaseRecordsMax,
} from "../../../src/member/leases/leaseFrames.ts";
import { FrameKind, frameKind } from "../../../src/member/peer/frame.ts";

const queries = [
  { request: 0, requestType: LeaseRequestType.renew, id: LeaseId(-(2n ** 63n)) },
  { request: 2 ** 48 - 1, requestType: LeaseRequestType.timeToLive, id: LeaseId(2n ** 63n - 1n) },
];
const replies = [
  { request: 7, isLeader: true, ttlSec: 9e9, grantedTtlSec: 9e9 },
  { request: 8, isLeader: false, ttlSec: 0, grantedTtlSec: 0 },
  { request: 9, isLeader: true, ttlSec: -1, grantedTtlSec: 0 },
];

test("lease requests and replies round-trip through their frames", () => {
  assert.deepEqual(decodeLeaseFrame(encodeLeaseQueries(queries)), { kind: "request", queries });
  assert.deepEqual(decodeLeaseFrame(encodeLeaseReplies(replies)), { kind: "response", replies });
  assert.equal(frameKind(encodeLeaseQueries(queries)), FrameKind.lease);
});

test("malformed lease frames are rejected", () => {
  const good = encodeLeaseQueries(queries);
  const changed = (at: number, byte: number): Uint8Array => {
    const bytes = Buffer.from(good);
    bytes[at] = byte;
    return bytes;
  };
  for (let length = 0; length < good.length; length++) {
    assert.equal(decodeLeaseFrame(good.subarray(0, length)), undefined, `cut at ${length}`);
  }
  assert.equal(decodeLeaseFrame(Buffer.concat([good, Buffer.alloc(1)])), undefined);
  assert.equal(decodeLeaseFrame(changed(0, 9)), undefined, "another version");
  assert.equal(decodeLeaseFrame(changed(2, 9)), undefined, "another lane");
  assert.equal(decodeLeaseFrame(changed(4, 3)), undefined, "another count");
  assert.equal(decodeLeaseFrame(changed(14, 9)), undefined, "another question");
  const [first] = queries;
  assert.ok(first);
  const many = Array.from({ length: leaseRecordsMax + 1 }, () => first);
  assert.equal(decodeLeaseFrame(encodeLeaseQueries(many)), undefined, "too many");
  const random = new Prng(1);
  for (let i = 0; i < 5_000; i++) {
    const bytes = Buffer.from(good);
    bytes[random.integer(bytes.length)] = random.integer(256);
    decodeLeaseFrame(bytes);
  }
});
