// A change whose row is copied only if a sink reads it. A view of every row would keep all slabs from
// being freed as soon as the store has a single watcher.
import type { Change } from "../state.ts";
import type { RowPlace } from "./row.ts";
import type { Slab } from "./slab.ts";

export class PlacedChange implements Change {
  readonly kind: Change["kind"];
  readonly key: string;
  readonly rowBytes: number;
  readonly #slab: Slab;
  readonly #from: number;

  constructor(kind: Change["kind"], key: string, { slab, from, to }: RowPlace) {
    this.kind = kind;
    this.key = key;
    this.rowBytes = to - from;
    this.#slab = slab;
    this.#from = from;
  }

  /** @throws {AssertionFailure} if the row's slab has been freed. */
  get row(): Uint8Array {
    return this.#slab.read(this.#from, this.rowBytes);
  }
}
