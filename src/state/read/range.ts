// Executes a range: the store's response together with the revision for its header.

import type { RangeRequest } from "../../protocol/proto/kv.ts";
import type { RangeOutcome } from "../apply/outcome.ts";
import type { ResponseBytes } from "../mvcc/queries/responseBytes.ts";
import type { Store } from "../mvcc/store.ts";

/**
 * Also works within a transaction, whose writes it sees.
 * @param responseBytes measures the response. Without it, there is no size limit.
 * @throws {EtcdError} for a compacted or future revision, or if the response becomes too large.
 */
export function range(
  store: Store,
  request: RangeRequest,
  responseBytes?: ResponseBytes,
): RangeOutcome {
  const { rows, more, count } = store.read.range(request, responseBytes);
  return { kind: "range", revision: store.revision, rows, more, count };
}

/** A request for the keys of the range, without any option. */
export const requestFor = ({
  key,
  rangeEnd,
}: Pick<RangeRequest, "key" | "rangeEnd">): RangeRequest => ({
  key,
  rangeEnd,
  limit: 0,
  revision: 0,
  sortOrder: 0,
  sortTarget: 0,
  serializable: false,
  keysOnly: false,
  countOnly: false,
  minModRevision: 0,
  maxModRevision: 0,
  minCreateRevision: 0,
  maxCreateRevision: 0,
});
