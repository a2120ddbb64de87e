// The ways in which a client can read the same keys: by Range, Txn or RangeStream, in any order.
import { fromLatin1, joinBytes, toLatin1 } from "../../base/bytes.ts";
import { decodeRangeResponse, decodeTxnResponse } from "../../protocol/proto/decodeResponses.ts";
import { encodeRangeRequest, encodeTxnRequest } from "../../protocol/proto/encodeRequests.ts";
import {
  type KeyValue,
  type RangeRequest,
  SortOrder,
  SortTarget,
} from "../../protocol/proto/kv.ts";
import { Malformed, Reader } from "../../protocol/proto/reader.ts";
import type { RangeResponse } from "../../protocol/proto/responses.ts";
import type { Writer } from "../../protocol/proto/writer.ts";
import type { History } from "../checkers/history.ts";
import { check, Violation } from "../checkers/violation.ts";
import { anyOf, type World } from "../world.ts";
import { describeOperation, type Operation } from "./operation.ts";
import { checkCompare, guardedRead } from "./rangeGuard.ts";
import { buildReadRequest } from "./requests.ts";

const name = "responses";

export interface ReadForm {
  readonly method: "range" | "txn" | "rangeStream";
  readonly request: RangeRequest;
}

export function drawReadForm(world: World, { action }: Operation): ReadForm {
  const request = buildReadRequest(action);
  if (world.config.features.readForms === 0) return { method: "range", request };

  const method = anyOf(world, ["range", "txn", "rangeStream"] as const);
  // The compare of a transaction is checked against the values of its range.
  const keysOnly = method !== "txn" && world.random.oneIn(4);
  if (method === "rangeStream" || !world.random.oneIn(3)) {
    return { method, request: { ...request, keysOnly } };
  }

  const sortOrder = anyOf(world, [SortOrder.ascend, SortOrder.descend]);
  const sortTarget = anyOf(world, Object.values(SortTarget));
  return { method, request: { ...request, keysOnly, sortOrder, sortTarget } };
}

export const encodeRead = (writer: Writer, op: Operation, form: ReadForm): Uint8Array =>
  form.method === "txn"
    ? encodeTxnRequest(writer, guardedRead(op, form.request))
    : encodeRangeRequest(writer, form.request);

/** Checks what is particular to the form. @returns the response that a plain Range would have. */
export function decodeRead(
  op: Operation,
  form: ReadForm,
  bytes: Uint8Array,
  history: History,
): RangeResponse {
  const received = extractRangeResponse(op, form, bytes);
  const response = form.request.keysOnly ? withValues(op, received, history) : received;
  const { sortOrder, sortTarget } = form.request;
  if (sortOrder === SortOrder.none) return response;

  const ascending = sortOrder === SortOrder.ascend ? response.kvs : response.kvs.toReversed();
  check(
    ascending.every((kv, i) => compareBy(sortTarget, ascending[i - 1] ?? kv, kv) <= 0),
    name,
    () => `${describeOperation(op)} is not in order ${sortOrder} of target ${sortTarget}`,
  );
  return { ...response, kvs: ascending.toSorted((a, b) => compareBy(SortTarget.key, a, b)) };
}

function withValues(op: Operation, response: RangeResponse, history: History): RangeResponse {
  const kvs = response.kvs.map((kv) => {
    check(kv.value.length === 0, name, () => `${describeOperation(op)} returns a value`);
    const state = history.at(toLatin1(kv.key), kv.modRevision);
    return { ...kv, value: fromLatin1(state?.value ?? "") };
  });
  return { ...response, kvs };
}

export function wellFormed<T>(response: T | Malformed): T {
  if (response instanceof Malformed) {
    throw new Violation(name, `a response is malformed: ${response.reason}`);
  }
  return response;
}

function extractRangeResponse(op: Operation, form: ReadForm, bytes: Uint8Array): RangeResponse {
  if (form.method === "range") return wellFormed(decodeRangeResponse(bytes));

  if (form.method === "rangeStream") {
    const reader = new Reader(bytes);
    const parts = [] as Uint8Array[];
    while (reader.tag() !== 0) parts.push(reader.bytes());
    return wellFormed(reader.fault ?? decodeRangeResponse(joinBytes(parts)));
  }

  const { header, succeeded, responses } = wellFormed(decodeTxnResponse(bytes));
  const [first] = responses;
  check(first?.kind === "range", name, () => `${describeOperation(op)} reads nothing`);
  if (form.request.revision === 0) checkCompare(op, first.response.kvs, succeeded);
  return { ...first.response, header };
}

function compareBy(target: number, a: KeyValue, b: KeyValue): number {
  switch (target) {
    case SortTarget.version:
      return a.version - b.version;
    case SortTarget.create:
      return a.createRevision - b.createRevision;
    case SortTarget.mod:
      return a.modRevision - b.modRevision;
    case SortTarget.value:
      return Buffer.compare(Buffer.from(a.value), Buffer.from(b.value));
    default:
      return Buffer.compare(Buffer.from(a.key), Buffer.from(b.key));
  }
}
