// Views of the applied state that reject some or all reads.

import { type EtcdError, errNoLeader } from "../../base/errors.ts";
import type { Access } from "../../state/auth/access.ts";
import type { RangeQuery } from "../../state/mvcc/queries/rangeQuery.ts";
import type { StateReader } from "../service.ts";

/**
 * Checks the caller's permissions.
 * @param now returns the state in use, which a snapshot replaces.
 */
export function guarded(now: () => StateReader, access: Access): StateReader {
  const mayRead = (range: RangeQuery): boolean => access.read(range) === undefined;
  return {
    get revision() {
      return now().revision;
    },
    wantRows: (read) => now().wantRows?.(read, mayRead) === true,
    range: (request) => {
      reject(access.read(request));
      return now().range(request);
    },
    beginRange: (request, bytesMax) => {
      reject(access.read(request));
      return now().beginRange(request, bytesMax);
    },
    // Check in every step, since the permission may have been revoked after the last one.
    step: (read) => {
      reject(read.authorize?.(access));
      return now().step(read);
    },
    beginTxn: (request, bytesMax) => {
      reject(access.rejection ?? access.txn(request));
      return now().beginTxn(request, bytesMax);
    },
    // Read nothing for a caller without permission. Its txn is rejected when it is applied.
    hasLongCompares: (request) =>
      (access.rejection ?? access.txn(request)) === undefined && now().hasLongCompares(request),
  };
}

/** Rejects all reads, for a member whose state is unreliable. */
export function rejecting({ revision }: StateReader): StateReader {
  const reject = (): never => {
    throw errNoLeader;
  };
  const reads = { range: reject, beginRange: reject, beginTxn: reject, step: reject };
  return { revision, ...reads, hasLongCompares: () => false };
}

function reject(error: EtcdError | undefined): void {
  if (error !== undefined) throw error;
}
