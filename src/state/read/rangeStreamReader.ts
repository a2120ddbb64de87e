// A range that is read in parts, all of which show one revision. In the order of keys, nothing is
// held between two parts, so a slow client keeps neither memory nor history. As in etcd, a
// compaction of the revision ends the stream.
import {
  type EtcdError,
  errCompacted,
  errLeaderChanged,
  errStreamOrder,
} from "../../base/errors.ts";
import type { RangeRequest } from "../../protocol/proto/kv.ts";
import { RowEncoder } from "../../protocol/proto/rowEncoder.ts";
import type { RangePart } from "../apply/outcome.ts";
import type { Access } from "../auth/access.ts";
import { Target } from "../mvcc/queries/rangeQuery.ts";
import type { RangeSteps } from "../mvcc/queries/rangeSteps.ts";
import type { StepBounds } from "../mvcc/rows/rowCursor.ts";
import type { Store } from "../mvcc/store.ts";

/**
 * The memory that a stream may keep for sorting while it waits for its client. A larger sort is
 * rejected before its first row, with the error on which clients fall back to Range.
 */
export const streamSortBytesMax = 1 << 20;

interface StartedRange {
  readonly store: Store;
  readonly steps: RangeSteps;
  /** The revision that all parts show. */
  readonly readRevision: number;
  readonly revision: number;
}

export class RangeStreamReader {
  readonly request: RangeRequest;
  #started: StartedRange | undefined;

  constructor(request: RangeRequest) {
    this.request = request;
  }

  authorize(access: Access): EtcdError | undefined {
    return access.read(this.request);
  }

  /**
   * @param store the current store.
   * @throws {EtcdError} if the revision is compacted or in the future, or a sort is too large.
   */
  step(store: Store, bounds: StepBounds): RangePart {
    this.#started ??= this.#begin(store);
    const { steps, readRevision: at, revision, ...started } = this.#started;
    // A snapshot has replaced the store after parts of the old one were sent.
    if (store !== started.store) throw errLeaderChanged;
    if (at < store.compactedRevision) throw errCompacted;

    const encoder = new RowEncoder();
    const hasMore = steps.step(bounds, encoder);
    if (steps.sortBytes > streamSortBytesMax) throw errStreamOrder;

    const end = hasMore ? undefined : { revision, more: steps.more, count: steps.count };
    return { rows: encoder.finish(), end };
  }

  #begin(store: Store): StartedRange {
    const rejection = store.read.rejectionAt(this.request.revision);
    if (rejection !== undefined) throw rejection;

    const { revision } = store;
    const at = this.request.revision > 0 ? this.request.revision : revision;
    const steps = store.read.steps(this.request, at);
    // Kubernetes stops at the part that fills its page, and takes the revision and count from it.
    if (this.request.sortTarget === Target.key) steps.endWithRow();
    return { store, steps, readRevision: at, revision };
  }
}
