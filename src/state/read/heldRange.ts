// A long range within a txn that writes. Only the member that responds needs its rows. It
// reads them in steps after the txn, as they were at the range's place among the txn's changes.
import type { RangeRequest } from "../../protocol/proto/kv.ts";
import type { RangeOutcome } from "../apply/outcome.ts";
import type { HeldRows } from "../mvcc/queries/rowSource.ts";
import type { Store } from "../mvcc/store.ts";

/** Call it within the transaction, after the request's revision was checked. */
export function heldRange(
  store: Store,
  request: RangeRequest,
  work: Pick<HeldRows, "keysPerStep" | "keysToVisit">,
): RangeOutcome {
  const { read, write, revision } = store;
  const isCurrent = request.revision <= 0;
  const subEnd = isCurrent && write.changed ? write.nextSub : undefined;
  const source = read.source(request, isCurrent ? revision : request.revision, subEnd);
  const steps = source.open();

  return {
    kind: "range",
    revision,
    rows: [],
    held: { source, steps, release: source.hold(), ...work },
    get more() {
      return steps.more;
    },
    get count() {
      return steps.count;
    },
  };
}
