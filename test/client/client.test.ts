// The typed client: the exact bytes of its requests, and how it decodes responses.
import assert from "node:assert/strict";
import { test } from "node:test";
import { LeaseId } from "../../src/base/brand.ts";
import { type EtcdError, StatusCode } from "../../src/base/errors.ts";
import { Client } from "../../src/client/client.ts";
import type { CallOptions, Channel, ClientStream } from "../../src/client/connection/channel.ts";
import { prefixEnd } from "../../src/client/kv/requests.ts";
import { compare, op } from "../../src/client/kv/txn.ts";
import { encodeMemberListResponse } from "../../src/protocol/proto/clusterCodec.ts";
import {
  decodeCompactionRequest,
  decodeDeleteRangeRequest,
  decodePutRequest,
  decodeRangeRequest,
  decodeTxnRequest,
} from "../../src/protocol/proto/decodeRequests.ts";
import {
  encodeCompactionResponse,
  encodeDeleteRangeResponse,
  encodeHeaderIds,
  encodePutResponse,
  encodeRangeResponse,
  encodeTxnResponse,
} from "../../src/protocol/proto/encodeResponses.ts";
import { encodeStatusResponse } from "../../src/protocol/proto/maintenanceCodec.ts";
import { Writer } from "../../src/protocol/proto/writer.ts";
import { encodeKeyValue } from "../support/rows.ts";

const writer = new Writer();
const responseHeader = {
  ids: encodeHeaderIds(0xffff_ffff_ffff_fff0n, 7n),
  revision: 5,
  raftTerm: 3,
};
const header = { clusterId: 0xffff_ffff_ffff_fff0n, memberId: 7n, revision: 5, term: 3 };

const row = encodeKeyValue({
  key: Buffer.from("k"),
  value: Buffer.from('{"a":1}'),
  createRevision: 2,
  modRevision: 4,
  version: 3,
  lease: LeaseId(-9n),
});

/** Records each request and returns `response`, within a larger array as in a batch. */
class FakeChannel implements Channel {
  path = "";
  message: Uint8Array = new Uint8Array();
  options: CallOptions = {};
  closed = false;
  readonly #response: Uint8Array;

  constructor(response: Uint8Array = new Uint8Array()) {
    this.#response = Uint8Array.from(response);
  }

  async unary(path: string, message: Uint8Array, options: CallOptions = {}): Promise<Uint8Array> {
    this.path = path;
    this.message = Uint8Array.from(message);
    this.options = options;
    const batch = new Uint8Array(10_000);
    batch.set(this.#response, 100);
    return batch.subarray(100, 100 + this.#response.length);
  }

  stream(): ClientStream {
    throw new Error("no stream was expected");
  }

  close(): void {
    this.closed = true;
  }
}

const utf8 = (value: unknown): unknown =>
  value instanceof Uint8Array ? Buffer.from(value).toString("latin1") : value;

/** The fields that are not zero, bytes as text. */
const fieldsOf = (request: object): Record<string, unknown> =>
  Object.fromEntries(
    Object.entries(request)
      .map(([name, value]) => [name, utf8(value)])
      .filter(([, value]) => value !== "" && value !== 0 && value !== 0n && value !== false),
  );

test("range options are encoded as the correct key and range end", async () => {
  const rows = [
    { range: "a", want: { key: "a" } },
    { range: Uint8Array.of(0x61), want: { key: "a" } },
    { range: { prefix: "a/" }, want: { key: "a/", rangeEnd: "a0" } },
    { range: { prefix: Uint8Array.of(1, 255) }, want: { key: "\x01\xff", rangeEnd: "\x02" } },
    { range: { prefix: "" }, want: { key: "\0", rangeEnd: "\0" }, isOnlyRead: true },
    { range: { from: "a", to: "c" }, want: { key: "a", rangeEnd: "c" } },
    { range: { from: "a" }, want: { key: "a", rangeEnd: "\0" } },
    { range: { from: "" }, want: { key: "\0", rangeEnd: "\0" }, isOnlyRead: true },
    { range: { all: true }, want: { key: "\0", rangeEnd: "\0" } },
  ] as const;

  for (const row of rows) {
    const { range, want } = row;
    const channel = new FakeChannel();
    const client = new Client(channel);

    await client.getAll(range);
    assert.equal(channel.path, "/etcdserverpb.KV/Range");
    assert.deepEqual(fieldsOf(decodeRangeRequest(channel.message)), want);
    if ("isOnlyRead" in row) continue;

    await client.delete(range);
    assert.equal(channel.path, "/etcdserverpb.KV/DeleteRange");
    assert.deepEqual(fieldsOf(decodeDeleteRangeRequest(channel.message)), want);
  }

  assert.deepEqual([...prefixEnd(Uint8Array.of(255, 255))], [0], "no key comes after all of 0xff");
});

test("every option is encoded in its request field", async () => {
  const channel = new FakeChannel();
  const client = new Client(channel);

  await client.getAll("k", {
    limit: 1,
    revision: 2,
    sortBy: "mod",
    order: "descend",
    serializable: true,
    keysOnly: true,
    countOnly: true,
    minModRevision: 3,
    maxModRevision: 4,
    minCreateRevision: 5,
    maxCreateRevision: 6,
    timeoutMs: 77,
  });
  assert.deepEqual(fieldsOf(decodeRangeRequest(channel.message)), {
    key: "k",
    limit: 1,
    revision: 2,
    sortOrder: 2,
    sortTarget: 3,
    serializable: true,
    keysOnly: true,
    countOnly: true,
    minModRevision: 3,
    maxModRevision: 4,
    minCreateRevision: 5,
    maxCreateRevision: 6,
  });
  assert.equal(channel.options.timeoutMs, 77);

  await client.put("k", "ü", {
    lease: -1n,
    previous: true,
    ignoreValue: true,
    ignoreLease: true,
  });
  assert.equal(channel.path, "/etcdserverpb.KV/Put");
  assert.deepEqual(fieldsOf(decodePutRequest(channel.message)), {
    key: "k",
    value: "\xc3\xbc",
    lease: -1n,
    prevKv: true,
    ignoreValue: true,
    ignoreLease: true,
  });

  await client.delete("k", { previous: true });
  assert.deepEqual(fieldsOf(decodeDeleteRangeRequest(channel.message)), { key: "k", prevKv: true });

  await client.compact(9, { physical: true });
  assert.deepEqual(fieldsOf(decodeCompactionRequest(channel.message)), {
    revision: 9,
    physical: true,
  });
});

test("a key-value has text accessors and does not retain its batch buffer", async () => {
  const response = { kind: "range", revision: 5, rows: [row], more: true, count: 9 } as const;
  const client = new Client(new FakeChannel(encodeRangeResponse(writer, responseHeader, response)));

  const pair = await client.get("k");
  assert.ok(pair);
  assert.equal(pair.keyText(), "k");
  assert.equal(pair.text(), '{"a":1}');
  assert.deepEqual(pair.json(), { a: 1 });
  assert.equal(pair.createRevision, 2);
  assert.equal(pair.modRevision, 4);
  assert.equal(pair.version, 3);
  assert.equal(pair.lease, -9n);
  assert.ok(pair.value.buffer.byteLength < 200);

  const all = await client.getAll("k");
  assert.deepEqual(all.header, header);
  assert.equal(all.more, true);
  assert.equal(all.count, 9);
  assert.equal(all.pairs.length, 1);
});

test("get returns undefined for a missing key", async () => {
  const response = { kind: "range", revision: 5, rows: [], more: false, count: 0 } as const;
  const client = new Client(new FakeChannel(encodeRangeResponse(writer, responseHeader, response)));
  assert.equal(await client.get("k"), undefined);
});

test("put, delete and compact return the header and any previous key-values", async () => {
  const putResponse = { kind: "put", revision: 5, prevRow: row } as const;
  const put = new Client(new FakeChannel(encodePutResponse(writer, responseHeader, putResponse)));
  const putResult = await put.put("k", "v", { previous: true });
  assert.deepEqual(putResult.header, header);
  assert.equal(putResult.previous?.keyText(), "k");

  const deletion = { kind: "deleteRange", revision: 5, deleted: 1, prevRows: [row] } as const;
  const deleting = new FakeChannel(encodeDeleteRangeResponse(writer, responseHeader, deletion));
  const deleted = await new Client(deleting).delete("k");
  assert.equal(deleted.deleted, 1);
  assert.equal(deleted.previous[0]?.keyText(), "k");

  const compacting = new FakeChannel(encodeCompactionResponse(writer, responseHeader));
  assert.deepEqual(await new Client(compacting).compact(3), header);
});

test("a transaction is encoded, sent once and returns its results", async () => {
  const results = [
    { kind: "put", revision: 5, prevRow: undefined },
    { kind: "range", revision: 5, rows: [row], more: false, count: 1 },
  ] as const;
  const response = { kind: "txn", revision: 5, succeeded: true, results } as const;
  const channel = new FakeChannel(encodeTxnResponse(writer, responseHeader, response));
  const client = new Client(channel);

  const result = await client
    .txn()
    .if(compare("a").version("=", 0), compare("b").value("!=", "x"), compare("c").lease(">", 4n))
    .if(compare("d").modRevision("<", 9), compare("e").createRevision("=", 0))
    .then(op.put("k", "v"), op.get({ prefix: "p" }))
    .else(op.delete("k"), op.txn(client.txn().then(op.put("in", "ner"))))
    .commit();

  const request = decodeTxnRequest(channel.message);
  assert.ok("compare" in request);
  assert.deepEqual(
    request.compare.map((row) => ({
      key: utf8(row.key),
      target: row.target,
      result: row.result,
      operand: row.operand?.kind,
    })),
    [
      { key: "a", target: 0, result: 0, operand: "version" },
      { key: "b", target: 3, result: 3, operand: "value" },
      { key: "c", target: 4, result: 1, operand: "lease" },
      { key: "d", target: 2, result: 2, operand: "mod" },
      { key: "e", target: 1, result: 0, operand: "create" },
    ],
  );
  assert.deepEqual(
    request.success.map(({ kind }) => kind),
    ["put", "range"],
  );
  assert.deepEqual(
    request.failure.map(({ kind }) => kind),
    ["deleteRange", "txn"],
  );

  assert.equal(result.succeeded, true);
  const [first, second] = result.results;
  assert.equal(first?.kind, "put");
  assert.equal(second?.kind === "range" && second.pairs[0]?.text(), '{"a":1}');
});

test("awaiting an uncommitted transaction throws instead of hanging", async () => {
  // Typed as unknown, since the compiler would reject these values.
  const txn: unknown = new Client(new FakeChannel()).txn();
  await assert.rejects(async () => txn, /call commit/);
});

test("member list and status responses are decoded", async () => {
  const members = [
    {
      id: 2n ** 63n,
      name: "one",
      peerUrls: ["http://p"],
      clientUrls: ["http://c"],
      isLearner: true,
    },
  ];
  const list = new FakeChannel(encodeMemberListResponse(writer, responseHeader, { members }));
  assert.deepEqual(await new Client(list).memberList(), { header, members });
  assert.deepEqual([...list.message], [8, 1], "linearizable");

  const response = {
    version: "3.5.0",
    leader: 2n ** 63n,
    raftIndex: 11,
    raftTerm: 3,
    raftAppliedIndex: 10,
    dbSizeBytes: 100,
    dbSizeInUseBytes: 50,
    dbQuotaBytes: 200,
    storageVersion: "3.6.0",
    errors: ["bad"],
    historyId: "00c0ffee00c0ffee",
    isLearner: false,
  };
  const status = new FakeChannel(
    encodeStatusResponse(writer, responseHeader, { ...response, downgradeTarget: "3.5.0" }),
  );
  assert.deepEqual(await new Client(status).status(), { header, ...response });
});

test("a malformed response fails the call, and close() closes the channel", async () => {
  const channel = new FakeChannel(Uint8Array.of(0x0a, 0xff));
  const client = new Client(channel);

  await assert.rejects(client.get("k"), (error: EtcdError) => error.code === StatusCode.internal);

  client.close();
  assert.ok(channel.closed);
});
