// Finds a row by its revision: in the recent rows, in a small cache, or in the engine.
import { unreachable } from "../../base/assert.ts";
import { rowValue } from "../../protocol/proto/row.ts";
import { type Engine, Table } from "../../storage/engine.ts";
import { LargeRows } from "./largeRows.ts";
import type { RecentRows } from "./recentRows.ts";
import { revisionKeyBytes, writeKeyOf } from "./revision.ts";
import { rowOfStored } from "./row.ts";

/** One slot per hash of a revision: at most cachedRows × cachedRowBytesMax bytes, 16 MiB. */
const cachedRows = 4096;
const cachedRowBytesMax = 4096;
const largeRowBytesMin = 65_536;

const slabBytes = 65_536;

interface RowCache {
  readonly rows: (Uint8Array | undefined)[];
  readonly mainRevisions: Float64Array;
  readonly subRevisions: Float64Array;
}

const newCache = (): RowCache => ({
  rows: new Array<Uint8Array | undefined>(cachedRows).fill(undefined),
  mainRevisions: new Float64Array(cachedRows),
  subRevisions: new Float64Array(cachedRows),
});

export class Rows {
  readonly recent: RecentRows;
  readonly #engine: Engine;
  readonly #key = Buffer.alloc(revisionKeyBytes);
  readonly #largeRows = new LargeRows();
  /** Created by the first read of an older row, since many stores have none. */
  #cache: RowCache | undefined;
  /** Memory for the rows of `readInBulk`, used up to `#slabEnd`. */
  #slab = new Uint8Array(0);
  #slabMemory = this.#slab.buffer;
  #slabEnd = 0;

  constructor(engine: Engine, recent: RecentRows) {
    this.#engine = engine;
    this.recent = recent;
  }

  /** The row of a revision in the index. The bytes may be shared and must not be changed. */
  read(main: number, sub: number): Uint8Array {
    return this.recent.get(main, sub) ?? this.#readWritten(main, sub);
  }

  /** The same for a read of very many rows, which would only flush the cache. */
  readInBulk(main: number, sub: number): Uint8Array {
    const recent = this.recent.get(main, sub);
    if (recent !== undefined) return recent;
    writeKeyOf(this.#key, 0, main, sub);
    const stored = this.#engine.peekKeyRow?.(this.#key);
    if (stored === undefined) return this.#readWritten(main, sub);
    if (this.#slabEnd + stored.length > this.#slab.length) {
      this.#slab = new Uint8Array(Math.max(slabBytes, stored.length));
      this.#slabMemory = this.#slab.buffer;
      this.#slabEnd = 0;
    }
    const from = this.#slabEnd;
    this.#slab.set(stored, from);
    this.#slabEnd += stored.length;
    // Without the flag, as `rowOfStored`.
    return new Uint8Array(this.#slabMemory, from + 1, stored.length - 1);
  }

  /** The length of a row's value. The row is neither copied nor cached, if that can be avoided. */
  valueBytes(main: number, sub: number): number {
    const recent = this.recent.get(main, sub);
    if (recent !== undefined) return rowValue(recent).length;
    writeKeyOf(this.#key, 0, main, sub);
    const stored = this.#engine.peekKeyRow?.(this.#key, true) ?? this.#get(main, sub);
    return rowValue(rowOfStored(stored)).length;
  }

  #get(main: number, sub: number): Uint8Array {
    writeKeyOf(this.#key, 0, main, sub);
    return (
      this.#engine.get(Table.key, this.#key) ??
      unreachable(`the store lacks revision ${main}.${sub} that the index knows`)
    );
  }

  #readWritten(main: number, sub: number): Uint8Array {
    this.#cache ??= newCache();
    const { rows, mainRevisions: mains, subRevisions: subs } = this.#cache;
    const slot = (main + 31 * sub) & (cachedRows - 1);
    const cached = rows[slot];
    if (cached !== undefined && mains[slot] === main && subs[slot] === sub) return cached;
    const large = this.#largeRows.get(main, sub);
    if (large !== undefined) return large;
    const row = rowOfStored(this.#get(main, sub));
    if (row.length <= cachedRowBytesMax) {
      rows[slot] = row;
      mains[slot] = main;
      subs[slot] = sub;
    } else if (row.length >= largeRowBytesMin) this.#largeRows.add(main, sub, row);
    return row;
  }
}
