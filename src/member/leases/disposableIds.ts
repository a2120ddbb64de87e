// A lease is disposable if a client has granted it only for one write with a TTL. Its ID says so,
// because every release preserves IDs, also in snapshots and backups:
//
//   | 0 | 1 | 38 random bits | 24 bits of a hash of the preceding ones |
//
// The ID of an ordinary lease never has this form, unless a client, etcd or a release before 0.18.0
// has chosen it. One in 33 million of their random IDs does.
import { LeaseId } from "../../base/brand.ts";
import { finalizeDigest, mixInteger } from "../../state/mvcc/checksums/digest.ts";

const hashBits = 24n;
const disposableIdMin = 1n << 62n;

/** Derives the ID of a disposable lease from any positive ID. */
export function toDisposableId(id: bigint): LeaseId {
  const head = (id | disposableIdMin) >> hashBits;
  const hash = finalizeDigest(mixInteger(0, Number(head)));
  return LeaseId((head << hashBits) | BigInt.asUintN(Number(hashBits), BigInt(hash)));
}

export const isDisposableId = (id: LeaseId): boolean =>
  id >= disposableIdMin && id === toDisposableId(id);
