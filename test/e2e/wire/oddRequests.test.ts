// Requests at the edge of the format, each with the status that a real etcd gives it.
import assert from "node:assert/strict";
import { test } from "node:test";
import { WireClient } from "../../support/clients/wireClient.ts";
import { encodeMessage } from "../../support/messages.ts";
import { Etcd, findEtcdRelease } from "../../support/servers/etcd.ts";
import { type RunningCluster, Server } from "../../support/servers/server.ts";

interface Row {
  readonly reason: string;
  readonly method: string;
  readonly bytes: Uint8Array;
  /** 0: the call succeeds. */
  readonly code: number;
  /** Undefined: the wording of the decoder is its own affair. */
  readonly text?: string;
  /** Quorlet keeps the response of etcd 3.5, for this reason. Other rows are those of 3.7. */
  readonly keptBecause?: string;
}

const key = Buffer.from("k");
const everything = { key, range_end: Buffer.from([0]) };
const range = "/etcdserverpb.KV/Range";
const put = "/etcdserverpb.KV/Put";
const txn = "/etcdserverpb.KV/Txn";
const invalidSort = { code: 3, text: "etcdserver: invalid sort option" };
const ignoredSortOrder = { code: 0, keptBecause: "3.7 rejects a request that 3.5 serves" };

const rows: readonly Row[] = [
  {
    reason: "an empty message",
    method: put,
    bytes: hex(""),
    code: 3,
    text: "etcdserver: key is not provided",
  },
  { reason: "bytes cut short", method: put, bytes: hex("0a05"), code: 13 },
  { reason: "a tag alone", method: put, bytes: hex("0a"), code: 13 },
  {
    reason: "wrong wire type",
    method: put,
    bytes: hex("0801"),
    code: 13,
    keptBecause: "3.7 ignores such a field, and may thus misread the request",
  },
  {
    reason: "varint of 11 bytes",
    method: range,
    bytes: hex("0a016b18ffffffffffffffffffff01"),
    code: 13,
  },
  { reason: "field number 0", method: range, bytes: hex("0a016b0001"), code: 13 },
  { reason: "wire type 7", method: range, bytes: hex("0a016b0f"), code: 13 },
  { reason: "a group that does not end", method: range, bytes: hex("0a016b8b01"), code: 13 },
  { reason: "the end of no group", method: range, bytes: hex("0a016b8c01"), code: 13 },
  { reason: "an unknown group is skipped", method: range, bytes: hex("0a016b8b018c01"), code: 0 },
  { reason: "a bool of 2 is true", method: range, bytes: hex("0a016b4802"), code: 0 },
  {
    reason: "unknown method",
    method: "/etcdserverpb.KV/Nope",
    bytes: hex(""),
    code: 12,
    text: "unknown method Nope for service etcdserverpb.KV",
  },
  {
    reason: "unknown service",
    method: "/no.Such/Nope",
    bytes: hex(""),
    code: 12,
    text: "unknown service no.Such",
  },
  {
    reason: "a value above max-request-bytes",
    method: put,
    bytes: putOf(1_600_000),
    code: 3,
    text: "etcdserver: request is too large",
  },
  { reason: "a value just below it", method: put, bytes: putOf(1_572_864 - 100), code: 0 },
  {
    reason: "a message above the transport's limit",
    method: put,
    bytes: putOf(2_200_000),
    code: 8,
    text: "grpc: received message larger than max (2200008 vs. 2097152)",
  },
  { reason: "txns nested 100 deep", method: txn, bytes: nestedTxn(100), code: 0 },
  {
    reason: "txns nested 10,000 deep",
    method: txn,
    bytes: nestedTxn(10_000),
    code: 3,
    text: "etcdserver: too many operations in txn request",
    keptBecause: "3.7 also rejects it, but as an internal error of its decoder",
  },
  {
    reason: "unknown sort order is none",
    method: range,
    bytes: encodeMessage("RangeRequest", { ...everything, sort_order: 3 }),
    ...ignoredSortOrder,
  },
  {
    reason: "negative sort order is none",
    method: range,
    bytes: encodeMessage("RangeRequest", { ...everything, sort_order: -1 }),
    ...ignoredSortOrder,
  },
  {
    reason: "unknown sort target",
    method: range,
    bytes: encodeMessage("RangeRequest", { ...everything, sort_target: 9 }),
    ...invalidSort,
  },
];

test("unusual requests get the listed responses from every member", async () => {
  await using server = await Server.start({ members: 3 });
  for (const endpoint of server.endpoints) await sendAll(server, endpoint, rows);
});

for (const { name, binary, skip } of [findEtcdRelease("3.7"), findEtcdRelease("3.5")]) {
  test(`etcd ${name} returns the responses that the table expects of it`, { skip }, async () => {
    assert.ok(binary);
    await using etcd = await Etcd.start({ binary, flags: ["--unsafe-no-fsync"] });
    const own = rows.filter(({ keptBecause }) => name === (keptBecause ? "3.5" : "3.7"));

    await sendAll(etcd, etcd.endpoints[0] ?? "", own);
  });
}

async function sendAll(cluster: RunningCluster, endpoint: string, list: readonly Row[]) {
  const client = new WireClient(endpoint);
  try {
    for (const { reason, method, bytes, code, text } of list) {
      const response = await client.call(method, bytes);
      const got = response.kind === "ok" ? { code: 0, text: "" } : response;
      assert.equal(got.code, code, `${cluster.name}, ${reason}: ${got.text}`);
      if (text !== undefined) assert.equal(got.text, text, `${cluster.name}, ${reason}`);
    }
  } finally {
    client.close();
  }
}

function hex(text: string): Uint8Array {
  return Buffer.from(text, "hex");
}

function putOf(valueBytes: number): Uint8Array {
  return encodeMessage("PutRequest", { key, value: Buffer.alloc(valueBytes) });
}

/** Written by hand: builders of messages reject such depths themselves. */
function nestedTxn(depth: number): Uint8Array {
  let message: Uint8Array = new Uint8Array(0);
  for (let level = 0; level < depth; level++) message = field(2, field(4, message));
  return message;
}

function field(number: number, body: Uint8Array): Uint8Array {
  const size: number[] = [];
  let rest = body.length;
  for (; rest > 0x7f; rest >>>= 7) size.push((rest & 0x7f) | 0x80);
  return Buffer.concat([Buffer.from([number * 8 + 2, ...size, rest]), body]);
}
