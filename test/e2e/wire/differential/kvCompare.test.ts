// The differential test's comparison covers every field and tolerates only sort ties.
import assert from "node:assert/strict";
import { test } from "node:test";
import type { WireResponse } from "../../../support/clients/wireClient.ts";
import {
  canonicalResponse,
  encodingFault,
  isPlainlySame,
  responseTypeOf,
} from "../../../support/differential/kvCompare.ts";
import {
  KvGenerator,
  type KvMethod,
  type KvRequest,
} from "../../../support/differential/kvGenerator.ts";
import { encodeMessage } from "../../../support/messages.ts";

const header = { cluster_id: "1", member_id: "2", revision: 9, raft_term: "3" };
const [a, b, c] = ["a", "b", "c"].map((key) => ({
  key: Buffer.from(key),
  create_revision: 2,
  mod_revision: 3,
  version: 2,
  value: Buffer.from("v"),
  lease: 7,
}));

test("the comparison detects responses that differ in one field", () => {
  const rows: readonly { method: KvMethod; one: object; two: object; reason: string }[] = [
    {
      method: "Put",
      one: { header },
      two: { header: { ...header, revision: 8 } },
      reason: "revision",
    },
    { method: "Put", one: { header }, two: { header: { revision: 9 } }, reason: "ids left out" },
    {
      method: "Put",
      one: { header },
      two: { header, prev_kv: {} },
      reason: "empty and absent pair",
    },
    { method: "Put", one: { prev_kv: a }, two: { prev_kv: { ...a, lease: 8 } }, reason: "lease" },
    { method: "Range", one: { kvs: [a, b] }, two: { kvs: [b, a] }, reason: "order of keys" },
    { method: "Range", one: { kvs: [a] }, two: { kvs: [a], more: true }, reason: "more" },
    { method: "Range", one: { count: 1 }, two: { count: 2 }, reason: "count" },
    { method: "DeleteRange", one: { deleted: 1 }, two: { deleted: 2 }, reason: "deleted" },
    { method: "DeleteRange", one: { prev_kvs: [a] }, two: { prev_kvs: [] }, reason: "prev_kvs" },
    { method: "Txn", one: { succeeded: true }, two: {}, reason: "succeeded" },
    { method: "Txn", one: put({ header }), two: put({}), reason: "ids in a nested header" },
  ];

  for (const { method, one, two, reason } of rows) {
    const request = requestOf(method, {});
    const texts = [one, two].map((fields) =>
      canonicalResponse(request, responseOf(method, fields)),
    );
    assert.notEqual(texts[0], texts[1], reason);
    assert.ok(!isPlainlySame(request, responseOf(method, one), responseOf(method, two)), reason);
  }

  const other = { ...header, member_id: "200000", raft_term: "4" };
  const same = [header, other].map((head) => responseOf("Put", { header: head, prev_kv: a }));
  const [one, two] = same;
  assert.ok(
    one && two && isPlainlySame(requestOf("Put", {}), one, two),
    "who answered is left open",
  );
});

test("the comparison detects errors that differ in code or message", () => {
  const request = requestOf("Put", {});
  const error = { kind: "error", code: 3, text: "etcdserver: key is not provided" } as const;
  const others: readonly WireResponse[] = [
    { ...error, code: 5 },
    { ...error, text: "key is not provided" },
    responseOf("Put", {}),
  ];

  for (const other of others) {
    assert.notEqual(canonicalResponse(request, error), canonicalResponse(request, other));
  }
});

test("the comparison ignores the order of sort ties, but not of other keys", () => {
  const late = { ...c, mod_revision: 8 };
  const byMod = requestOf("Range", { sort_target: 3 });
  const same = (one: object, two: object) =>
    canonicalResponse(byMod, responseOf("Range", one)) ===
    canonicalResponse(byMod, responseOf("Range", two));

  assert.ok(same({ kvs: [a, b, late] }, { kvs: [b, a, late] }), "a and b tie");
  assert.ok(!same({ kvs: [a, b, late] }, { kvs: [a, late, b] }), "the late one is last");
  assert.ok(!same({ kvs: [a, b] }, { kvs: [a, c] }), "a run of ties holds the same pairs");
  assert.ok(same({ kvs: [a], more: true }, { kvs: [b], more: true }), "the limit cut the ties");
  assert.ok(
    !same({ kvs: [a, late], more: true }, { kvs: [b, late], more: true }),
    "a run before it",
  );
});

test("explicitly encoded zero values are reported as an encoding error", () => {
  const message = Buffer.concat([
    encodeMessage("DeleteRangeResponse", { header }),
    Buffer.from([16, 0]),
  ]);

  assert.match(encodingFault("DeleteRange", { kind: "ok", message }) ?? "", /canonical/);
  assert.equal(
    encodingFault("DeleteRange", responseOf("DeleteRange", { header, deleted: 2 })),
    undefined,
  );
});

test("the same seed generates the same requests, and another seed different ones", () => {
  const requests = (seed: number) => {
    const generator = new KvGenerator(seed, ["7"]);
    return Array.from({ length: 200 }, () => generator.next({ revision: 50, compacted: 9 }).bytes);
  };
  assert.deepEqual(requests(1), requests(1));
  assert.notDeepEqual(requests(1), requests(2));
});

function put(response: object): object {
  return { responses: [{ response_put: response }] };
}

function requestOf(method: KvMethod, message: Record<string, unknown>): KvRequest {
  return { method, bytes: new Uint8Array(0), message };
}

function responseOf(method: KvMethod, fields: object): WireResponse {
  return { kind: "ok", message: Buffer.from(encodeMessage(responseTypeOf[method], fields)) };
}
