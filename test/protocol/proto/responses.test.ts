// The hand-written response codecs against protobufjs, and against bytes recorded from etcd 3.5.30.
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { noLease } from "../../../src/base/brand.ts";
import {
  decodeCompactionResponse,
  decodeDeleteRangeResponse,
  decodePutResponse,
  decodeRangeResponse,
  decodeTxnResponse,
} from "../../../src/protocol/proto/decodeResponses.ts";
import {
  encodeCompactionResponse,
  encodeDeleteRangeResponse,
  encodeHeaderIds,
  encodePutResponse,
  encodeRangeResponse,
  encodeTxnResponse,
} from "../../../src/protocol/proto/encodeResponses.ts";
import { decodeKeyValue } from "../../../src/protocol/proto/keyValue.ts";
import { Malformed } from "../../../src/protocol/proto/reader.ts";
import type {
  OpReply,
  ReplyHeader,
  ResponseHeader,
  ResponseOp,
  TxnReply,
} from "../../../src/protocol/proto/responses.ts";
import { Writer } from "../../../src/protocol/proto/writer.ts";
import { encodeMessage, messageType } from "../../support/messages.ts";
import { encodeKeyValue } from "../../support/rows.ts";
import {
  deleteRangeResponses,
  headerIds,
  pairFields,
  putResponses,
  rangeResponses,
  txnResponses,
} from "./arbitraries.ts";
import { comparable, withUnknownFields } from "./comparable.ts";

interface Codec<A> {
  readonly name: string;
  readonly responses: fc.Arbitrary<A>;
  readonly encode: (writer: Writer, header: ReplyHeader, response: A) => Uint8Array;
  readonly decode: (bytes: Uint8Array) => unknown;
  readonly op: (response: A) => OpReply;
}

agrees({
  name: "RangeResponse",
  responses: rangeResponses,
  encode: encodeRangeResponse,
  decode: decodeRangeResponse,
  op: (response) => response,
});
agrees({
  name: "PutResponse",
  responses: putResponses,
  encode: encodePutResponse,
  decode: decodePutResponse,
  op: (response) => response,
});
agrees({
  name: "DeleteRangeResponse",
  responses: deleteRangeResponses,
  encode: encodeDeleteRangeResponse,
  decode: decodeDeleteRangeResponse,
  op: (response) => response,
});
agrees({
  name: "TxnResponse",
  responses: txnResponses,
  encode: encodeTxnResponse,
  decode: decodeTxnResponse,
  op: (response) => response,
});

function agrees<A extends { readonly revision: number }>(codec: Codec<A>): void {
  const { name, responses, encode, decode, op } = codec;
  const writer = new Writer();

  test(`${name}: encodes to the bytes of protobufjs`, async () => {
    const property = fc.property(responses, headerIds, (response, ids) => {
      const ours = Buffer.from(encode(writer, responseHeader(ids, response.revision), response));
      const header = headerFields(ids, response.revision);
      const theirs = Buffer.from(encodeMessage(name, { header, ...bodyFields(op(response)) }));
      assert.equal(ours.toString("hex"), theirs.toString("hex"));
    });
    await fc.assert(property, { numRuns: 200 });
  });

  test(`${name}: round-trips with and without unknown fields`, async () => {
    const stream = fc.iterator(fc.nat(1000));
    const property = fc.property(responses, headerIds, stream, (response, ids, numbers) => {
      const plain = Buffer.from(encode(writer, responseHeader(ids, response.revision), response));
      const header: ResponseHeader = { ...ids, revision: response.revision };
      const wanted = comparable(decoded(op(response), header));
      const pick = (below: number): number => (numbers.next().value ?? 0) % below;

      assert.deepEqual(comparable(decode(plain)), wanted);
      assert.deepEqual(
        comparable(decode(withUnknownFields(messageType(name), plain, pick))),
        wanted,
      );
      assert.ok(decode(plain.subarray(0, -1)) instanceof Malformed, "a cut answer is malformed");
    });
    await fc.assert(property, { numRuns: 200 });
  });
}

test("a header-only response is encoded and decoded", () => {
  const header = { ids: encodeHeaderIds(2n ** 64n - 1n, 7n), revision: 5, raftTerm: 2 };
  const bytes = Buffer.from(encodeCompactionResponse(new Writer(), header));
  assert.deepEqual(decodeCompactionResponse(bytes), {
    header: { clusterId: 2n ** 64n - 1n, memberId: 7n, revision: 5, raftTerm: 2 },
  });
});

test("a txn response encodes to the same bytes as in etcd 3.5.30", () => {
  // Recorded: txn { range a, put b, range b, delete nope, txn { put c, range c, txn {} }, txn {} }.
  const recorded =
    "0a1908e0e7cef4aa9baea8dc0110c8a5a0dcd782a0bc661804200210011a160a140a021803120c0a016110021803" +
    "20022a013220011a0612040a0218041a160a140a021804120c0a01621004180420012a017620011a061a040a0218" +
    "041a2e222c0a0010011a0612040a0218041a160a140a021804120c0a01631004180420012a017620011a0622040a" +
    "0010011a0622040a001001";
  const header = {
    ids: encodeHeaderIds(15875391935852295136n, 7383792418829112008n),
    revision: 4,
    raftTerm: 2,
  };
  const emptyTxn: TxnReply = { kind: "txn", revision: 4, succeeded: true, results: [] };
  const response: TxnReply = {
    kind: "txn",
    revision: 4,
    succeeded: true,
    results: [
      rangeOf(3, row({ key: "a", created: 2, modified: 3, version: 2, value: "2" })),
      { kind: "put", revision: 4, prevRow: undefined },
      rangeOf(4, row({ key: "b", created: 4, modified: 4, version: 1, value: "v" })),
      { kind: "deleteRange", revision: 4, deleted: 0, prevRows: [] },
      {
        kind: "txn",
        revision: 4,
        succeeded: true,
        results: [
          { kind: "put", revision: 4, prevRow: undefined },
          rangeOf(4, row({ key: "c", created: 4, modified: 4, version: 1, value: "v" })),
          emptyTxn,
        ],
      },
      emptyTxn,
    ],
  };

  const bytes = Buffer.from(encodeTxnResponse(new Writer(), header, response));
  assert.equal(bytes.toString("hex"), recorded);
});

interface RowText {
  readonly key: string;
  readonly created: number;
  readonly modified: number;
  readonly version: number;
  readonly value: string;
}

function row({ key, created, modified, version, value }: RowText): Uint8Array {
  return encodeKeyValue({
    key: Buffer.from(key),
    createRevision: created,
    modRevision: modified,
    version,
    value: Buffer.from(value),
    lease: noLease,
  });
}

const rangeOf = (revision: number, only: Uint8Array): OpReply => ({
  kind: "range",
  revision,
  rows: [only],
  more: false,
  count: 1,
});

interface HeaderIds {
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly raftTerm: number;
}

const responseHeader = (ids: HeaderIds, revision: number): ReplyHeader => ({
  ids: encodeHeaderIds(ids.clusterId, ids.memberId),
  revision,
  raftTerm: ids.raftTerm,
});

function headerFields(ids: HeaderIds, revision: number): object {
  return {
    ...(ids.clusterId === 0n ? {} : { cluster_id: ids.clusterId.toString() }),
    ...(ids.memberId === 0n ? {} : { member_id: ids.memberId.toString() }),
    ...(revision === 0 ? {} : { revision }),
    ...(ids.raftTerm === 0 ? {} : { raft_term: ids.raftTerm }),
  };
}

function pairOf(bytes: Uint8Array) {
  const pair = decodeKeyValue(bytes);
  assert.ok(!(pair instanceof Malformed));
  return pair;
}

const rowFields = (bytes: Uint8Array): object => pairFields(pairOf(bytes));

/** Fields of the message beside its header. */
function bodyFields(response: OpReply): object {
  switch (response.kind) {
    case "range": {
      const { rows, more, count } = response;
      return { kvs: rows.map(rowFields), ...(more && { more }), ...(count > 0 && { count }) };
    }
    case "put":
      return response.prevRow === undefined ? {} : { prev_kv: rowFields(response.prevRow) };
    case "deleteRange": {
      const { deleted, prevRows } = response;
      return { ...(deleted > 0 && { deleted }), prev_kvs: prevRows.map(rowFields) };
    }
    case "txn": {
      const { succeeded, results } = response;
      return { ...(succeeded && { succeeded }), responses: results.map(opFields) };
    }
  }
}

const opNames = {
  range: "response_range",
  put: "response_put",
  deleteRange: "response_delete_range",
  txn: "response_txn",
} as const;

/** Responses within a txn have a header with the revision alone, a nested txn an empty one. */
function opFields(response: OpReply): object {
  const revision = response.kind === "txn" ? 0 : response.revision;
  const header = revision === 0 ? {} : { revision };
  return { [opNames[response.kind]]: { header, ...bodyFields(response) } };
}

/** What a client should see of a response. */
function decoded(response: OpReply, header: ResponseHeader): object {
  switch (response.kind) {
    case "range":
      return { header, kvs: response.rows.map(pairOf), more: response.more, count: response.count };
    case "put":
      return {
        header,
        prevKv: response.prevRow === undefined ? undefined : pairOf(response.prevRow),
      };
    case "deleteRange":
      return { header, deleted: response.deleted, prevKvs: response.prevRows.map(pairOf) };
    case "txn":
      return { header, succeeded: response.succeeded, responses: response.results.map(decodedOp) };
  }
}

function decodedOp(response: OpReply): { kind: ResponseOp["kind"]; response: object } {
  const revision = response.kind === "txn" ? 0 : response.revision;
  const header = { clusterId: 0n, memberId: 0n, revision, raftTerm: 0 };
  return { kind: response.kind, response: decoded(response, header) };
}
