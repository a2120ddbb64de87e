// Checks linearizability of the whole store with a witness: the order of the revisions. Only calls,
// returns and values decide whether that order explains every response and respects real time. A
// valid witness is a proof that needs no search; otherwise each key is searched (registers.ts).
import { describeOperation, type Operation } from "../clients/operation.ts";

/** What one operation read and wrote, across all keys. */
export interface StoreCall {
  readonly op: Operation;
  /** Position in the order. The operation that created a revision precedes those that read it. */
  readonly revision: number;
  readonly madeRevision: boolean;
  readonly found: ReadonlyMap<string, string | undefined>;
  readonly wrote: ReadonlyMap<string, string | undefined>;
}

/** @returns why the order of the revisions is not a valid witness, or undefined if it is. */
export function findOrderViolation(calls: readonly StoreCall[]): string | undefined {
  const store = new Map<string, string | undefined>();
  let callUsMax = 0;
  for (const { op, found, wrote } of [...calls].sort(compareCalls)) {
    if (op.returnUs < callUsMax) {
      return `${describeOperation(op)} ended before one placed before it`;
    }
    callUsMax = Math.max(callUsMax, op.callUs);

    for (const [key, value] of found) {
      if (store.get(key) !== value) return `${describeOperation(op)} finds another ${key}`;
    }
    for (const [key, value] of wrote) store.set(key, value);
  }
  return undefined;
}

function compareCalls(a: StoreCall, b: StoreCall): number {
  if (a.revision !== b.revision) return a.revision - b.revision;
  if (a.madeRevision !== b.madeRevision) return a.madeRevision ? -1 : 1;
  return a.op.callUs - b.op.callUs || a.op.id - b.op.id;
}
