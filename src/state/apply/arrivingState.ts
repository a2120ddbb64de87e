// The large parts of a state, its index of keys and its leases, built while the rows of a snapshot
// arrive. Nobody reads them before `Applier.open` takes them.
import { equalBytes } from "../../base/bytes.ts";
import { Table, type TableRow } from "../../storage/engine.ts";
import { Lessor } from "../lease/lessor.ts";
import { groupRows, IndexBuilder } from "../mvcc/index/indexBuilder.ts";
import type { HashSeed } from "../mvcc/index/keyHash.ts";
import { RowHeadsWriter } from "../mvcc/index/rowHeads.ts";
import { decodeSavedState, freshState, savedStateKey } from "../mvcc/savedState.ts";

/**
 * Keys that are collected before they are sorted. The sender waits during the sort, and gives up
 * after a minute without progress.
 */
const unsortedKeysDefault = 4_000_000;

export class ArrivingState {
  readonly #hashSeed: HashSeed | undefined;
  readonly #unsortedKeysMax: number;
  readonly #lessor = new Lessor();
  readonly #heads = new RowHeadsWriter(groupRows, (heads) => this.#builder.add(heads));
  #builder: IndexBuilder;

  constructor(hashSeed?: HashSeed, unsortedKeysMax = unsortedKeysDefault) {
    this.#unsortedKeysMax = unsortedKeysMax;
    this.#hashSeed = hashSeed;
    this.#builder = new IndexBuilder({ revision: freshState.revision, hashSeed });
  }

  /** Options for `Applier.open` on the engine that has the same rows. */
  get parts(): { readonly builder: IndexBuilder; readonly lessor: Lessor } {
    return { builder: this.#builder, lessor: this.#lessor };
  }

  /**
   * Does one short step of sorting if enough keys have arrived. Call it before each `add`.
   * @returns whether it did one, so that `add` must wait.
   */
  sortIfDue(): boolean {
    if (this.#builder.unsortedKeys < this.#unsortedKeysMax) return false;
    this.#builder.sortNext();
    return true;
  }

  /** Rows come in the order of tables and keys, so the saved state precedes the keys. */
  add(rows: readonly TableRow[]): void {
    for (const { table, key, value } of rows) {
      if (table === Table.key) {
        this.#heads.add(key, value);
      } else if (table === Table.lease) {
        this.#lessor.loadRow(key, value);
      } else if (table === Table.meta && equalBytes(key, savedStateKey)) {
        const { revision } = decodeSavedState(value);
        this.#builder = new IndexBuilder({ revision, hashSeed: this.#hashSeed });
      }
    }
    this.#heads.flush();
  }

  /**
   * Does one short step of the work that follows the last row.
   * @returns whether there is more.
   */
  step(): boolean {
    return this.#builder.sortNext() || this.#builder.attachNext(this.#lessor);
  }
}
