// Finds a row by its revision: in the recent rows, in a small cache, or in the engine.
import { unreachable } from "../../../base/assert.ts";
import type { LeaseId } from "../../../base/brand.ts";
import { copyBytes } from "../../../base/bytes.ts";
import { rowLease, rowValue } from "../../../protocol/proto/row.ts";
import { type ColdReads, type Engine, Table } from "../../../storage/engine.ts";
import type { ResponseBytes } from "../queries/responseBytes.ts";
import { revisionKeyBytes, writeRevisionKey } from "../revision.ts";
import { LargeRows } from "./largeRows.ts";
import { ReadAhead } from "./readAhead.ts";
import type { RecentRows } from "./recentRows.ts";
import { rowOfStored } from "./row.ts";
import type { ValueSource } from "./rowCopy.ts";
import { type ListRow, RowCursor } from "./rowCursor.ts";

/** The number of slots in the cache. The hash of a revision selects one. */
const cachedRows = 4096;
const cachedRowBytesMax = 4096;
/** In a list, a longer row would take more memory in the cache than its lookup is worth. */
const listedRowBytesMax = 2_048;
const largeRowBytesMin = 65_536;

const slabBytes = 65_536;
/** A longer row could leave much of a slab unused. */
const slabRowBytesMax = slabBytes / 4;

/** What a step has asked for. */
export interface Wanted {
  /** Keys of single rows, one after the other. */
  readonly keys: Uint8Array;
  /** Sequential readers that wait for their next run. */
  readonly runs: readonly ReadAhead[];
}

interface RowCache {
  readonly rows: (Uint8Array | undefined)[];
  readonly mainRevisions: Float64Array;
  readonly subRevisions: Float64Array;
  /** For each slot, a hash of the last row that a long read did not find there. */
  readonly missed: Int32Array;
  bytes: number;
}

const newCache = (): RowCache => ({
  rows: new Array<Uint8Array | undefined>(cachedRows).fill(undefined),
  mainRevisions: new Float64Array(cachedRows),
  subRevisions: new Float64Array(cachedRows),
  missed: new Int32Array(cachedRows),
  bytes: 0,
});

export interface ShortRow {
  readonly value: Uint8Array;
  readonly lease: LeaseId;
}

export class Rows {
  readonly recent: RecentRows;
  readonly largeRows: LargeRows;
  /** The read that runs in one step. It is told when it waits for the disk. */
  attempt: ResponseBytes | undefined;

  readonly #engine: Engine;
  readonly #cold: ColdReads | undefined;
  /** Main and sub revisions of the rows that the current read has asked for. */
  #wanted: number[] = [];
  #wantedRuns: ReadAhead[] = [];
  readonly #key = Buffer.alloc(revisionKeyBytes);

  #cacheBytesMax: number;
  /** The first read of an older row creates the cache, since many stores have no such rows. */
  #cache: RowCache | undefined;
  /** Memory for the rows of `readInBulk`, used up to `#slabEnd`. */
  #slab = new Uint8Array(0);
  #slabMemory = this.#slab.buffer;
  #slabEnd = 0;

  /** @param cacheBytesMax limits the cache of small rows and, separately, that of large rows. */
  constructor(engine: Engine, recent: RecentRows, cacheBytesMax: number) {
    this.#cacheBytesMax = cacheBytesMax;
    this.largeRows = new LargeRows(cacheBytesMax);
    this.#engine = engine;
    this.#cold = engine.cold;
    this.recent = recent;
  }

  /** Follows the memory budget. The caches shrink as their rows are replaced. */
  resize(recentBytesMax: number, cacheBytesMax: number): void {
    this.recent.budgetBytes = recentBytesMax;
    this.#cacheBytesMax = cacheBytesMax;
    this.largeRows.ownBytes = cacheBytesMax;
  }

  /** Number of rows in the engine. */
  get storedCount(): number {
    return this.#engine.rowCount(Table.key);
  }

  /** Whether reads have recently waited for the disk. Readers leave this to a `RowCursor`. */
  get isCold(): boolean {
    return this.#cold?.isCold === true;
  }

  /** See `ColdReads.waitCount`. A step ends when it changes. */
  get waitCount(): number {
    return this.#cold?.waitCount ?? 0;
  }

  /** The values for the metrics of cold reads. */
  get coldNumbers(): Readonly<Record<"cold" | "waits" | "preloadedBytes", number>> {
    const preloadedBytes = this.#cold?.preloadedBytes ?? 0;
    return { cold: this.isCold ? 1 : 0, waits: this.waitCount, preloadedBytes };
  }

  /** Whether reading the row now may wait for the disk. */
  mayWait(main: number, sub: number): boolean {
    return this.isCold && main < this.recent.first && this.#cached(main, sub) === undefined;
  }

  /**
   * Asks the member to fetch a row before the read's next step.
   * @returns false if that is not needed.
   */
  want(main: number, sub: number): boolean {
    if (!this.mayWait(main, sub)) return false;
    this.#wanted.push(main, sub);
    return true;
  }

  /** Creates a cursor for one reader that takes several steps. */
  cursor(listNext?: (list: ListRow) => void): RowCursor {
    return new RowCursor(this, listNext);
  }

  /** Creates the read-ahead for one reader of consecutive rows. */
  readAhead(): ReadAhead {
    return new ReadAhead(this.#cold, (ahead) => this.#wantedRuns.push(ahead));
  }

  /** `ReadAhead.want` for a position in the history. */
  wantFrom(ahead: ReadAhead, main: number, sub: number): boolean {
    if (main >= this.recent.first) return false;
    writeRevisionKey(this.#key, 0, main, sub);
    return ahead.want(this.#key);
  }

  /** Whether `takeWanted` would return something. */
  get hasWanted(): boolean {
    return this.#wanted.length > 0 || this.#wantedRuns.length > 0;
  }

  /** @returns what was asked for since the last call, if anything. */
  takeWanted(): Wanted | undefined {
    const wanted = this.#wanted;
    const runs = this.#wantedRuns;
    if (!this.hasWanted) return undefined;
    this.#wanted = [];
    this.#wantedRuns = [];

    const keys = Buffer.alloc((wanted.length / 2) * revisionKeyBytes);
    for (let i = 0; i < wanted.length; i += 2) {
      writeRevisionKey(keys, (i / 2) * revisionKeyBytes, wanted[i] ?? 0, wanted[i + 1] ?? 0);
    }
    return { keys: new Uint8Array(keys.buffer, keys.byteOffset, keys.length), runs };
  }

  /** @param keys parts of results of `takeWanted`. */
  fetch(keys: Uint8Array, done: () => void): void {
    const cold = this.#cold ?? unreachable("only a cold store asks for rows");
    cold.fetch(keys, revisionKeyBytes, done);
  }

  /** The row of a revision in the index. The bytes may be shared and must not be changed. */
  read(main: number, sub: number): Uint8Array {
    return this.recent.get(main, sub) ?? this.#readWritten(main, sub);
  }

  /** Like `read`, for a row that a later one has replaced. A small one does not enter the cache. */
  readPrevious(main: number, sub: number): Uint8Array {
    return this.recent.get(main, sub) ?? this.#readWritten(main, sub, false);
  }

  /** Like `read`, but bypasses the cache of small rows, which a long read would only flush. */
  readInBulk(main: number, sub: number): Uint8Array {
    const known = this.recent.get(main, sub) ?? this.largeRows.get(main, sub);
    if (known !== undefined) return known;

    writeRevisionKey(this.#key, 0, main, sub);
    const stored = this.#engine.peekKeyRow?.(this.#key);
    if (stored === undefined) return this.#readWritten(main, sub);
    if (stored.length > slabRowBytesMax) return copyBytes(rowOfStored(stored));

    if (this.#slabEnd + stored.length > this.#slab.length) {
      this.#slab = new Uint8Array(slabBytes);
      this.#slabMemory = this.#slab.buffer;
      this.#slabEnd = 0;
    }

    const from = this.#slabEnd;
    this.#slab.set(stored, from);
    this.#slabEnd += stored.length;
    // The row starts after the flag, as in `rowOfStored`.
    return new Uint8Array(this.#slabMemory, from + 1, stored.length - 1);
  }

  /**
   * Like `read`, but the row is valid only until the next read or write of the store. It enters the
   * cache when it is missed twice in a row, so a list that is polled is cached only if it fits.
   */
  peekInBulk(main: number, sub: number): Uint8Array {
    const known = this.recent.peek(main, sub) ?? this.#cached(main, sub);
    if (known !== undefined) return known;

    writeRevisionKey(this.#key, 0, main, sub);
    const stored = this.#engine.peekKeyRow?.(this.#key);
    if (stored === undefined) return this.#readWritten(main, sub);

    const row = rowOfStored(stored);
    if (row.length <= listedRowBytesMax && this.#isMissedAgain(main, sub)) {
      this.#addToCache(main, sub, copyBytes(row));
    }
    return row;
  }

  /** The length of a row's value. The row is neither copied nor cached, if that can be avoided. */
  valueBytes(main: number, sub: number): number {
    const copy = this.recent.copyAt(main, sub);
    return copy?.source.valueBytes ?? rowValue(this.#peek(main, sub)).length;
  }

  /** The lease of a row, which is read as cheaply as in `valueBytes`. */
  lease(main: number, sub: number): LeaseId {
    return this.recent.copyAt(main, sub)?.lease ?? rowLease(this.#peek(main, sub));
  }

  /**
   * Reads a row as cheaply as `valueBytes`. The result is valid until the next read or write.
   * @returns undefined if its value is longer than `valueBytesMax`.
   */
  peekShort(main: number, sub: number, valueBytesMax: number): ShortRow | undefined {
    const copy = this.recent.copyAt(main, sub);
    if (copy !== undefined && copy.source.valueBytes > valueBytesMax) return undefined;

    const row = this.#peek(main, sub);
    const value = rowValue(row);
    return value.length > valueBytesMax ? undefined : { value, lease: rowLease(row) };
  }

  /** Where a copy of the row can read its value later. */
  findValueSource(main: number, sub: number): ValueSource {
    const copy = this.recent.copyAt(main, sub);
    if (copy !== undefined) return copy.source;
    const valueBytes = this.valueBytes(main, sub);
    return { main, sub, isCopy: false, valueBytes, readValue: this.#readValue };
  }

  readonly #readValue = ({ main, sub, isCopy }: ValueSource): Uint8Array =>
    rowValue(isCopy ? this.#readWritten(main, sub) : this.read(main, sub));

  /** The result is valid until the next read. */
  #peek(main: number, sub: number): Uint8Array {
    const recent = this.recent.peek(main, sub);
    if (recent !== undefined) return recent;
    writeRevisionKey(this.#key, 0, main, sub);
    return rowOfStored(this.#engine.peekKeyRow?.(this.#key, true) ?? this.#get(main, sub));
  }

  #get(main: number, sub: number): Uint8Array {
    writeRevisionKey(this.#key, 0, main, sub);
    const waitCount = this.#cold?.waitCount;
    // After a page fault in `get`, the kernel would read hundreds of kilobytes around the row.
    const peeked = this.isCold ? this.#engine.peekKeyRow?.(this.#key, true) : undefined;
    const stored = peeked ? copyBytes(peeked) : this.#engine.get(Table.key, this.#key);
    if (this.#cold?.waitCount !== waitCount) this.attempt?.onWait();
    return stored ?? unreachable(`the store lacks revision ${main}.${sub} that the index knows`);
  }

  #cached(main: number, sub: number): Uint8Array | undefined {
    this.#cache ??= newCache();
    const { rows, mainRevisions: mains, subRevisions: subs } = this.#cache;
    const slot = hashToSlot(main, sub);
    const isHit = mains[slot] === main && subs[slot] === sub;
    return (isHit ? rows[slot] : undefined) ?? this.largeRows.get(main, sub);
  }

  #readWritten(main: number, sub: number, cachesSmall = true): Uint8Array {
    const cached = this.#cached(main, sub);
    if (cached !== undefined) return cached;

    const row = rowOfStored(this.#get(main, sub));
    if (cachesSmall && row.length <= cachedRowBytesMax) this.#addToCache(main, sub, row);
    else if (row.length >= largeRowBytesMin) this.largeRows.add(main, sub, row);
    return row;
  }

  #addToCache(main: number, sub: number, row: Uint8Array): void {
    const cache = this.#cache ?? unreachable("a row is looked up before it is cached");
    const slot = hashToSlot(main, sub);

    // A full cache empties the slot, which makes space for later rows.
    cache.bytes -= cache.rows[slot]?.length ?? 0;
    const fits = cache.bytes + row.length <= this.#cacheBytesMax;
    if (fits) cache.bytes += row.length;
    cache.rows[slot] = fits ? row : undefined;
    cache.mainRevisions[slot] = main;
    cache.subRevisions[slot] = sub;
  }

  #isMissedAgain(main: number, sub: number): boolean {
    const { missed } = this.#cache ?? unreachable("a row is looked up before it is missed");
    const slot = hashToSlot(main, sub);
    const hash = main ^ (sub << 20);
    const wasMissed = missed[slot] === hash;
    missed[slot] = hash;
    return wasMissed;
  }
}

const hashToSlot = (main: number, sub: number): number => (main + 31 * sub) & (cachedRows - 1);
