// Views of the applied state that reject some or all reads.

import { type EtcdError, errNoLeader } from "../../base/errors.ts";
import type { Access } from "../../state/auth/access.ts";
import type { RangeQuery } from "../../state/mvcc/queries/rangeQuery.ts";
import type { StateReader } from "../service.ts";

/**
 * Checks the caller's permissions.
 * @param currentState returns the state in use, which a snapshot replaces.
 */
export function guarded(currentState: () => StateReader, access: Access): StateReader {
  const mayRead = (range: RangeQuery): boolean => access.read(range) === undefined;

  return {
    get revision() {
      return currentState().revision;
    },
    wantRows: (read) => currentState().wantRows?.(read, mayRead) === true,
    range: (request) => {
      throwIfRejected(access.read(request));
      return currentState().range(request);
    },
    beginRange: (request, bytesMax) => {
      throwIfRejected(access.read(request));
      return currentState().beginRange(request, bytesMax);
    },
    // Check in every step, since the permission may have been revoked after the last one.
    step: (read) => {
      throwIfRejected(read.authorize?.(access));
      return currentState().step(read);
    },
    beginTxn: (request, bytesMax) => {
      throwIfRejected(access.rejection ?? access.txn(request));
      return currentState().beginTxn(request, bytesMax);
    },
    // Read nothing for a caller without permission. Its txn is rejected when it is applied.
    hasLongCompares: (request) => {
      const rejection = access.rejection ?? access.txn(request);
      return rejection === undefined && currentState().hasLongCompares(request);
    },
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

function throwIfRejected(error: EtcdError | undefined): void {
  if (error !== undefined) throw error;
}
