// Two responses to one KV request, compared field by field; only what etcd leaves open may differ.
import { createHash } from "node:crypto";
import type { WireResponse } from "../clients/wireClient.ts";
import { decodeMessage, messageType } from "../messages.ts";
import { type KvMethod, type KvRequest, requestTypeOf } from "./kvGenerator.ts";

type Fields = Record<string, unknown>;

/** Changes the decoded response to a range request, which may be part of a transaction. */
type RangeEdit = (request: Fields, response: Fields) => void;

export const responseTypeOf: Readonly<Record<KvMethod, string>> = {
  Range: "RangeResponse",
  Put: "PutResponse",
  DeleteRange: "DeleteRangeResponse",
  Txn: "TxnResponse",
  Compact: "CompactionResponse",
};

/** Longer requests are found again by their seed. */
const hexShownMax = 400;

/** Attribute that a sort target looks at; keys never tie. */
const sortAttribute: Readonly<Record<number, string>> = {
  1: "version",
  2: "create_revision",
  3: "mod_revision",
  4: "value",
};

/**
 * A response as canonical text. It ignores the member ID, the term and the order of sort ties (with
 * a limit, also which of the last ties were omitted).
 */
export function canonicalResponse(
  request: KvRequest,
  reply: WireResponse,
  editRange?: RangeEdit,
): string {
  if (reply.kind === "error") return `error ${reply.code} ${reply.text}`;
  const response = decodeMessage(responseTypeOf[request.method], reply.message);
  hideIdentity(response);

  const settleRange: RangeEdit = (rangeRequest, rangeResponse) => {
    editRange?.(rangeRequest, rangeResponse);
    settleTies(rangeRequest, rangeResponse);
  };
  if (request.method === "Range") settleRange(request.message, response);
  if (request.method === "Txn") settleTxn(request.message, response, settleRange);
  return JSON.stringify(response, showBytes, 1);
}

/** Removes the leases that etcd 3.7 omits, because it reads only its index. */
export function omitLeasesOfKeysOnly(request: Fields, response: Fields): void {
  if (request.keys_only !== true || sortAttribute[Number(request.sort_target)] === "value") return;
  response.kvs &&= asList(response.kvs).map(({ lease, ...rest }) => rest);
}

/** Fast path for most responses: equivalent headers followed by identical bytes. */
export function isPlainlySame(request: KvRequest, one: WireResponse, other: WireResponse): boolean {
  if (one.kind === "error" || other.kind === "error") return false;
  const a = headerEnd(one.message);
  const b = headerEnd(other.message);
  if (!one.message.subarray(a).equals(other.message.subarray(b))) return false;
  const head = (message: Buffer, end: number): string =>
    canonicalResponse(request, { kind: "ok", message: message.subarray(0, end) });
  return head(one.message, a) === head(other.message, b);
}

/**
 * Headers are field 1 of every response, and shorter than 128 bytes; 0 when none stands in front.
 */
function headerEnd(message: Buffer): number {
  const length = message[0] === 0x0a ? (message[1] ?? 128) : 128;
  return length < 128 && length + 2 <= message.length ? length + 2 : 0;
}

/** The header revision, or undefined for an error. */
export function revisionIn(request: KvRequest, reply: WireResponse): number | undefined {
  if (reply.kind === "error") return undefined;
  const { header } = decodeMessage(responseTypeOf[request.method], reply.message);
  return Number(asFields(header).revision ?? 0);
}

/**
 * @returns what is wrong with the bytes of a response: unknown fields, zeros that were written out.
 */
export function encodingFault(method: KvMethod, reply: WireResponse): string | undefined {
  if (reply.kind === "error") return undefined;
  const type = messageType(responseTypeOf[method]);
  const again = type.encode(type.decode(reply.message)).finish();
  if (reply.message.equals(again)) return undefined;
  return `${method} answered ${reply.message.toString("hex")}, canonical is ${Buffer.from(again).toString("hex")}`;
}

/** The request for a failure message: readable, and exact enough to send again. */
export function dump(request: KvRequest): string {
  const message = decodeMessage(requestTypeOf[request.method], request.bytes);
  const hex = Buffer.from(request.bytes).toString("hex");
  const text = `${request.method} ${JSON.stringify(message, showBytes)}`;
  return hex.length > hexShownMax ? text : `${text}\nbytes ${hex}`;
}

function hideIdentity(response: Fields): void {
  const header = asFields(response.header);
  for (const field of ["cluster_id", "member_id", "raft_term"]) {
    if (header[field] !== undefined) header[field] = "set";
  }
}

function settleTxn(request: Fields, response: Fields, settleRange: RangeEdit): void {
  const ops = asList(response.succeeded ? request.success : request.failure);
  for (const [i, reply] of asList(response.responses).entries()) {
    const op = ops[i] ?? {};
    if (reply.response_range) {
      settleRange(asFields(op.request_range), asFields(reply.response_range));
    }
    if (reply.response_txn) {
      settleTxn(asFields(op.request_txn), asFields(reply.response_txn), settleRange);
    }
  }
}

/** Orders each run of ties by key; the run that a limit may have cut keeps only its length. */
function settleTies(request: Fields, response: Fields): void {
  const attribute = sortAttribute[Number(request.sort_target ?? 0)];
  if (attribute === undefined || !Array.isArray(response.kvs)) return;
  // Ties cannot be identified in a response without values.
  const hidden = attribute === "value" && request.keys_only === true;
  const runs = runsOf(asList(response.kvs), (kv) => (hidden ? "" : showValue(kv[attribute])));
  response.kvs = runs.map((run, i) => {
    const cut = response.more === true && i === runs.length - 1;
    return cut ? `${run.length} of the ties` : run.sort(byKey);
  });
}

function runsOf(kvs: readonly Fields[], attribute: (kv: Fields) => string): Fields[][] {
  const runs: Fields[][] = [];
  let last: string | undefined;
  for (const kv of kvs) {
    const now = attribute(kv);
    if (now === last) runs.at(-1)?.push(kv);
    else runs.push([kv]);
    last = now;
  }
  return runs;
}

function byKey(a: Fields, b: Fields): number {
  const keyA = showValue(a.key);
  const keyB = showValue(b.key);
  return keyA < keyB ? -1 : keyA > keyB ? 1 : 0;
}

function showValue(value: unknown): string {
  return Buffer.isBuffer(value) ? value.toString("latin1") : `${value}`;
}

function showBytes(_name: string, value: unknown): unknown {
  // A Buffer has already become { type, data } when JSON asks.
  const { type, data } = asFields(value);
  if (type !== "Buffer" || !Array.isArray(data)) return value;
  const bytes = Buffer.from(data);
  if (bytes.length <= 80) return bytes.toString("latin1");
  const hash = createHash("sha256").update(bytes).digest("hex");
  return `${bytes.toString("latin1", 0, 40)}… (${bytes.length} bytes, sha256 ${hash})`;
}

function asFields(value: unknown): Fields {
  return typeof value === "object" && value !== null ? (value as Fields) : {};
}

function asList(value: unknown): readonly Fields[] {
  return Array.isArray(value) ? value.map(asFields) : [];
}
