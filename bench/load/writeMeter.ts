// Charges each request to the allowance of an existing cluster before it is sent.
import { type Allowance, record, spend } from "../../src/admin/check/allowance.ts";
import {
  deletionFootprint,
  type Footprint,
  leaseFootprint,
  plus,
  putFootprint,
} from "../../src/admin/check/footprint.ts";
import { int64TextLengthMax } from "../../src/base/text/int64Text.ts";
import { decodeIncrementRequest } from "../../src/protocol/proto/counterCodec.ts";
import {
  decodeDeleteRangeRequest,
  decodePutRequest,
  decodeTxnRequest,
} from "../../src/protocol/proto/decodeRequests.ts";
import type { PutRequest, RequestOp, TxnRequest } from "../../src/protocol/proto/kv.ts";
import { Message } from "../../src/protocol/proto/message.ts";
import { paths, wellFormed } from "./requests.ts";

/** Plain data that all threads share. */
export interface WriteMeter {
  readonly allowance: Allowance;
  /** One bit for the hash of each existing key. The members' figures correct rare collisions. */
  readonly knownKeys: Int32Array;
}

const hashBits = 26;

export const newWriteMeter = (allowance: Allowance): WriteMeter => ({
  allowance,
  knownKeys: new Int32Array(new SharedArrayBuffer(2 ** hashBits / 8)),
});

/** @returns the reason if the request must not be sent. A deletion is always sent. */
export function chargeRequest(
  meter: WriteMeter,
  path: string,
  message: Uint8Array,
): string | undefined {
  switch (path) {
    case paths.put:
      return chargePuts(meter, [wellFormed(decodePutRequest(message))]);
    case paths.txn:
      return chargeTxn(meter, wellFormed(decodeTxnRequest(message)));
    case paths.increment: {
      const { key } = wellFormed(decodeIncrementRequest(message));
      return chargePuts(meter, [{ key, value: new Uint8Array(int64TextLengthMax) }]);
    }
    case paths.lock: {
      const request = Message.decode("v3lockpb.LockRequest", message);
      const key = Buffer.concat([
        request.bytes("name"),
        Buffer.from(`/${request.id("lease").toString(16)}`),
      ]);
      return chargePuts(meter, [{ key, value: new Uint8Array() }]);
    }
    case paths.grant:
      return spend(meter.allowance, leaseFootprint);
    case paths.delete:
      return chargeDeletion(meter, wellFormed(decodeDeleteRangeRequest(message)).key);
    case paths.unlock:
      return chargeDeletion(meter, Message.decode("v3lockpb.UnlockRequest", message).bytes("key"));
    default:
      return undefined;
  }
}

/** Assumes that all conditions hold. */
function chargeTxn(meter: WriteMeter, txn: TxnRequest): string | undefined {
  const operations = listSuccessOperations(txn);
  const puts = operations.filter((op) => op.kind === "put").map((op) => op.request);
  const rejection = chargePuts(meter, puts);
  if (rejection !== undefined) return rejection;

  // All writes share one revision.
  let revisions = puts.length > 0 ? 0 : 1;
  for (const op of operations) {
    if (op.kind !== "deleteRange") continue;
    chargeDeletion(meter, op.request.key, revisions);
    revisions = 0;
  }
  return undefined;
}

const listSuccessOperations = ({ success }: TxnRequest): readonly RequestOp[] =>
  success.flatMap((op) => (op.kind === "txn" ? listSuccessOperations(op.request) : op));

function chargePuts(
  { allowance, knownKeys }: WriteMeter,
  puts: readonly Pick<PutRequest, "key" | "value">[],
): string | undefined {
  const newHashes: number[] = [];
  let sum: Footprint | undefined;
  for (const { key, value } of puts) {
    const hash = hashKey(key);
    const isNew = (Atomics.load(knownKeys, hash >>> 5) & bitOf(hash)) === 0;
    if (isNew) newHashes.push(hash);
    const put = putFootprint(key.length, value.length, isNew);
    sum = sum ? { ...plus(sum, put), revisions: 1 } : put;
  }

  const rejection = sum && spend(allowance, sum);
  if (rejection === undefined) {
    for (const hash of newHashes) Atomics.or(knownKeys, hash >>> 5, bitOf(hash));
  }
  return rejection;
}

/** For a range, the caller must report each key. */
export function chargeDeletion(
  { allowance, knownKeys }: WriteMeter,
  key: Uint8Array,
  revisions = 1,
): undefined {
  const hash = hashKey(key);
  const existed = (Atomics.and(knownKeys, hash >>> 5, ~bitOf(hash)) & bitOf(hash)) !== 0;
  if (existed) record(allowance, { ...deletionFootprint(key.length), revisions });
}

const bitOf = (hash: number): number => 1 << (hash & 31);

/** Returns the top bits of the key's FNV-1a hash. */
function hashKey(key: Uint8Array): number {
  let hash = 0x811c9dc5;
  for (const byte of key) hash = Math.imul(hash ^ byte, 0x01000193);
  return hash >>> (32 - hashBits);
}
