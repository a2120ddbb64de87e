// Recognizes the KV requests with which clients release a lock or resign from an election without
// the Lock and Election services. The Go client deletes its key, and resigns with a txn that
// compares the key first.
import { LeaseId, noLease } from "../../base/brand.ts";
import { sliceToLatin1 } from "../../base/bytes.ts";
import { EtcdError } from "../../base/errors.ts";
import type { MemberService } from "../../member/service.ts";
import { decodeDeleteRangeRequest, decodeTxnRequest } from "../../protocol/proto/decodeRequests.ts";
import type { DeleteRangeRequest } from "../../protocol/proto/kv.ts";
import { Malformed } from "../../protocol/proto/reader.ts";
import { rowLease } from "../../protocol/proto/row.ts";
import { plainRange } from "./queueCommands.ts";

/** A longer request is not decoded. */
const releaseBytesMax = 4_096;

/** Whether the request does nothing but delete one key that has a lease. */
export function isLockRelease(member: MemberService, path: string, message: Uint8Array): boolean {
  const request = message.length > releaseBytesMax ? undefined : decodeSoleDeletion(path, message);
  if (request === undefined || request.rangeEnd.length > 0 || request.prevKv) return false;
  return isNamedAfterLease(member, request.key) || hasLease(member, request.key);
}

function decodeSoleDeletion(path: string, message: Uint8Array): DeleteRangeRequest | undefined {
  if (path === "/etcdserverpb.KV/DeleteRange") {
    const request = decodeDeleteRangeRequest(message);
    return request instanceof Malformed ? undefined : request;
  }

  const txn = path === "/etcdserverpb.KV/Txn" ? decodeTxnRequest(message) : undefined;
  if (txn === undefined || txn instanceof Malformed) return undefined;

  const [op, ...others] = [...txn.success, ...txn.failure];
  const comparesRange = txn.compare.some(({ rangeEnd }) => rangeEnd.length > 0);
  if (op?.kind !== "deleteRange" || others.length > 0 || comparesRange) return undefined;
  return op.request;
}

/**
 * The Go client's keys end with their lease. This member may not have applied their creation yet.
 */
function isNamedAfterLease({ leases }: MemberService, key: Uint8Array): boolean {
  const [, hex] = /\/([0-9a-f]{1,16})$/.exec(sliceToLatin1(key, 0, key.length)) ?? [];
  return hex !== undefined && leases.exists(LeaseId(BigInt.asIntN(64, BigInt(`0x${hex}`))));
}

function hasLease(member: MemberService, key: Uint8Array): boolean {
  try {
    const [row] = member.state.range({ ...plainRange, key, keysOnly: true }).rows;
    return row !== undefined && rowLease(row) !== noLease;
  } catch (error) {
    // The user may not read the key, or the member cannot serve reads.
    if (error instanceof EtcdError) return false;
    throw error;
  }
}
