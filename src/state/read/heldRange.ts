// A long range within a txn that writes. Only the member that answers needs its rows. It
// reads them in steps after the txn, as they were at the range's place among the txn's changes.
import type { Revision } from "../../base/brand.ts";
import { totalBytes } from "../../base/bytes.ts";
import { errTimeoutLeaderFail } from "../../base/errors.ts";
import type { RangeRequest } from "../../protocol/proto/kv.ts";
import type { DeferredRows, RangeOutcome } from "../apply/outcome.ts";
import type { RangeSteps } from "../mvcc/queries/rangeSteps.ts";
import type { RowSource } from "../mvcc/queries/rowSource.ts";
import type { Store } from "../mvcc/store.ts";

export class DeferredRange implements RangeOutcome, DeferredRows {
  readonly kind = "range";
  readonly revision: Revision;
  readonly rows: Uint8Array[] = [];
  readonly keysToVisit: number;
  readonly source: RowSource;
  readonly #steps: RangeSteps;
  readonly #keysPerStep: number;
  #release: (() => void) | undefined;

  /** Call it within the transaction, after the request's revision was checked. */
  constructor(store: Store, request: RangeRequest, keysPerStep: number, keysToVisit: number) {
    const { read, write } = store;
    const isOfNow = request.revision <= 0;
    this.revision = store.revision;
    this.#keysPerStep = keysPerStep;
    this.keysToVisit = keysToVisit;
    const heldRevision = isOfNow ? write.before : request.revision;
    const readRevision = isOfNow ? store.revision : request.revision;
    const subEnd = isOfNow && write.changed ? write.nextSub : undefined;
    const open = (): RangeSteps => read.steps(request, readRevision, subEnd);
    this.source = {
      isLost: () => store.isReplaced,
      hold: (response) => store.hold(heldRevision, response),
      open,
    };
    this.#release = this.source.hold();
    this.#steps = open();
  }

  get deferred(): DeferredRows {
    return this;
  }

  get isRead(): boolean {
    return this.#release === undefined;
  }

  get more(): boolean {
    return this.#steps.more;
  }

  get count(): number {
    return this.#steps.count;
  }

  get sortBytes(): number {
    return this.#steps.sortBytes;
  }

  wantRows(): boolean {
    return this.#steps.wantRows();
  }

  /** @see PreviousRows.read */
  read(rowsMax: number, bytesMax: number): number {
    if (this.source.isLost()) throw errTimeoutLeaderFail;
    const from = this.rows.length;
    const bounds = { keys: this.#keysPerStep, rows: rowsMax, bytes: bytesMax };
    if (!this.#steps.step(bounds, this.rows)) this.close();
    return totalBytes(this.rows.slice(from));
  }

  close(): void {
    this.#release?.();
    this.#release = undefined;
  }
}
