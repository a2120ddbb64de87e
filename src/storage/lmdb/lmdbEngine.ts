// Engine over LMDB, with either package (lmdbAddon.ts). Batches and their sync run on libuv's pool.
//
// One thread owns the environment, and must not end while a batch is in progress: with node-lmdb,
// Node would abort the whole process ("uv_loop_close() while having open handles"). A member thread
// therefore always closes its engine and waits for it before it ends. Code that wants to terminate
// the thread must close its gate first.

import path from "node:path";
import { AssertionFailure, assert } from "../../base/assert.ts";
import { attempt } from "../../base/attempt.ts";
import { compareBytes, precedes } from "../../base/bytes.ts";
import { ThreadGate } from "../../base/threadGate.ts";
import {
  type Engine,
  type EngineBatch,
  type EngineSize,
  type PinnedRows,
  type ScanRange,
  Table,
} from "../engine.ts";
import { checkBatch } from "../engineBatch.ts";
import { EngineFault } from "../engineFault.ts";
import type { StoreEngine } from "../engineNames.ts";
import { canWrite, measureFreeBytes } from "../fileSystemSpace.ts";
import { useNativeCrc } from "../wal/nativeCrc.ts";
import { type ColdReadsOptions, LmdbColdReads, ReadWeight } from "./coldReads.ts";
import { chooseAddon } from "./engineChoice.ts";
import type { LmdbAddon, LmdbCursor, LmdbEnv, LmdbReader } from "./lmdbAddon.ts";
import { planBatch } from "./lmdbAppend.ts";
import { storeFileIn } from "./lmdbBoot.ts";
import { prepareStoreDirectory, withSafeLockFile } from "./lmdbDirectory.ts";
import { cutShortBelowBytes, fullBelowBytes, toEngineFault } from "./lmdbFault.ts";
import { LmdbFile } from "./lmdbFile.ts";
import { LmdbLookup, longValueBytesMax } from "./lmdbLookup.ts";
import { checkOwner, type StoreOwner } from "./lmdbOwner.ts";
import { readDataVersion } from "./lmdbPages.ts";
import { LmdbPin } from "./lmdbPin.ts";
import { framedBytes, RowPacker, unframeRow, unframeValue } from "./lmdbRows.ts";
import { scanLmdbFile } from "./lmdbScan.ts";
import { openTables } from "./lmdbTables.ts";
import type { VisitRow } from "./lmdbTree.ts";

export interface LmdbOptions {
  /** The package that binds LMDB; it must be able to read an existing file. Default: `auto`. */
  readonly engine?: StoreEngine;
  readonly directory: string;
  /** Initial address space; doubled when needed. It costs neither memory nor disk space. */
  readonly mapBytes: number;
  /** See `EnvOptions`. */
  readonly noSync?: boolean;
  /** Whether another lock keeps all other processes from opening the store. */
  readonly isExclusive?: boolean | undefined;
  /** Owner of the rows: written into a new store, and checked in an existing one. */
  readonly owner?: StoreOwner;
  /** Each row of the file was just checked, so the first scan of a table skips the checksums. */
  readonly isChecked?: boolean;
  /**
   * The engine holds this gate during a batch, when the thread must not be terminated
   * (src/docs/internals/runtime.md).
   */
  readonly gate?: ThreadGate;
  readonly cold?: ColdReadsOptions;
}

export const defaultMapBytes = 1024 * 1024 * 1024;
/** Reserve for free lists and branches when a batch is compared with the map's size. */
const mapSlackBytes = 1024 * 1024;
/** Free address space for a new pin: after this much is written, the pin may be lost. */
const pinHeadroomBytes = 4 * 1024 * 1024 * 1024;

/** From this number of rows on, a whole table is read page by page from the file. */
export const pagedRowsMin = 1_000;

/** Rows that must have been deleted before `trim` remaps the file. */
export const trimmedRowsMin = 10_000;

type Done = (error: Error | undefined) => void;

export class LmdbEngine implements Engine {
  readonly cold: LmdbColdReads;
  readonly #options: LmdbOptions;
  readonly #addon: LmdbAddon;
  readonly #directory: string;
  readonly #gate: ThreadGate;

  #env: LmdbEnv;
  readonly #packer = new RowPacker();
  #reader: LmdbReader;
  #isReading = true;
  #mapBytes: number;
  /** Page size of the file, which the system that created it determined. */
  #pageBytes: number;

  #busy = false;
  /** The last batch failed because the disk was full. */
  #wasFull = false;
  /** The batch in progress repeats such a batch, and began with ample space. */
  #hadSpace = false;
  #closed = false;
  /** The number of rows deleted since the last `trim`. */
  #deletedRows = 0;
  readonly #waiting: (() => void)[] = [];

  /** A large read opens the lookup, and the next batch closes it. */
  #lookup: LmdbLookup | undefined;
  readonly #pages: LmdbFile;
  readonly #pins = new Set<LmdbPin>();
  /** Tables whose rows are unchanged since they were checked. */
  readonly #checked: Set<Table>;

  /** @throws {EngineFault} if the store cannot be opened. */
  constructor(options: LmdbOptions) {
    useNativeCrc();
    this.#options = options;
    this.#directory = options.directory;
    this.cold = new LmdbColdReads(this.#file, options.cold);
    this.#pages = new LmdbFile(this.#file);
    this.#gate = options.gate ?? new ThreadGate();
    this.#checked = new Set(options.isChecked === true ? Object.values(Table) : []);

    prepareStoreDirectory(options.directory);
    this.#addon = chooseAddon(options.engine ?? "auto", readDataVersion(this.#file));
    const { env, reader, mapBytes, pageBytes } = openStore(this.#addon, options);
    this.#env = env;
    this.#reader = reader;
    this.#mapBytes = mapBytes;
    this.#pageBytes = pageBytes;
  }

  get(table: Table, key: Uint8Array): Uint8Array | undefined {
    const framed = this.cold.skipsTiming(ReadWeight.get)
      ? this.#reader.get(table, key)
      : this.#timedGet(table, key);
    return framed && unframeValue(table, key, framed);
  }

  peekKeyRow(key: Uint8Array, isScattered = false): Uint8Array | undefined {
    if (this.#closed) return undefined;
    this.#lookup ??= LmdbLookup.open(this.#file, Table.key);

    // For a scattered row, LMDB's map is faster than reading a page, unless the addon allocates.
    const usesMap = !isScattered && !this.cold.isCold && this.#reader.peek !== undefined;
    const row = this.cold.skipsTiming(ReadWeight.peek)
      ? this.#lookup?.find(key, !usesMap)
      : this.#timedFind(key, !usesMap);
    if (row !== undefined || !usesMap) return row;

    const framed = this.cold.skipsTiming(ReadWeight.get)
      ? this.#reader.peek?.(Table.key, key)
      : this.#timedPeek(key);
    const isShort = framed !== undefined && framed.length <= longValueBytesMax;
    return isShort ? unframeValue(Table.key, key, framed) : undefined;
  }

  rowCount(table: Table): number {
    return this.#reader.stat(table).rows;
  }

  scan(range: ScanRange, visit: VisitRow): void {
    if (range.table !== Table.key) {
      this.#scan(range, visit);
    } else {
      this.cold.timedScan((onRow) =>
        this.#scan(range, (key, value) => {
          onRow(value);
          return visit(key, value);
        }),
      );
    }
  }

  #scan(range: ScanRange, visit: VisitRow): void {
    const { table, from, to } = range;
    const isChecked = this.#checked.delete(table);

    if (to === undefined && this.#shouldScanPages(table) && this.#coversTable(table, from)) {
      scanLmdbFile(this.#file, { table, isChecked }, visit);
      return;
    }

    const trees = range.isBulk && this.#shouldScanPages(table) ? this.#pages.trees() : undefined;
    if (trees !== undefined) {
      const rows = trees.rowsFrom(table, from);
      rows.next((key, value) => (to === undefined || precedes(key, to)) && visit(key, value));
      return;
    }

    const cursor = this.#cursorAt(table, from);
    try {
      for (let row = cursor.next(); row !== undefined; row = cursor.next()) {
        const { key, value } = unframeRow(range.table, row);
        if (range.to !== undefined && compareBytes(key, range.to) >= 0) return;
        if (!visit(key, value)) return;
      }
    } finally {
      cursor.close();
    }
  }

  submit(batch: EngineBatch, done: Done): void {
    assert(!this.#busy, "a second concurrent batch is rejected");
    this.#checked.clear();
    checkBatch(batch);
    this.#deletedRows += batch.deletes.length;

    const rows = batch.puts.length + batch.deletes.length;
    this.#attempt(done, () => {
      if (this.#wasFull) this.#recover(framedBytes(batch));
      this.#busy = true;
      // Each row may rewrite its page more than once, and the branches above it.
      this.#growFor(2 * framedBytes(batch) + 2 * rows * this.#pageBytes + mapSlackBytes);
      this.#write(batch, done);
    });
  }

  size(): EngineSize {
    const allocatedBytes = this.#allocatedBytes();
    // The two meta pages and the page with the tables' records belong to no table.
    let pages = 2 + 1;
    for (const table of Object.values(Table)) pages += this.#reader.stat(table).pages;
    return { allocatedBytes, inUseBytes: Math.min(allocatedBytes, pages * this.#pageBytes) };
  }

  pin(): PinnedRows {
    // Growing the map ends all pins, so make space first.
    if (!this.#busy) this.#growFor(pinHeadroomBytes);

    const pin = new LmdbPin({
      reader: this.#env.read(),
      cold: this.cold,
      file: this.#busy ? undefined : this.#file,
      onClose: (closed) => this.#pins.delete(closed),
    });
    this.#pins.add(pin);
    return pin;
  }

  /** Free pages stay resident as long as the map that touched them. @throws as `reopen`. */
  trim(): boolean {
    if (!this.#busy) this.#packer.trim();

    const isInUse = this.#busy || this.#pins.size > 0;
    if (isInUse || this.#closed || this.#wasFull || this.#deletedRows < trimmedRowsMin) {
      return false;
    }

    const { allocatedBytes, inUseBytes } = this.size();
    if (2 * inUseBytes > allocatedBytes || measureFreeBytes(this.#directory) < fullBelowBytes) {
      return false;
    }

    this.#deletedRows = 0;
    this.reopen(() => {});
    return true;
  }

  /** Calls `run` as soon as no batch is in progress, at once if possible. */
  whenIdle(run: () => void): void {
    if (this.#busy) this.#waiting.push(run);
    else run();
  }

  /** @throws {AssertionFailure} while a batch is in progress. */
  closeNow(): void {
    assert(!this.#busy, "no batch is under way");
    if (this.#closed) return;
    this.#closed = true;

    this.#closeLookup();
    this.cold.close();
    this.#pages.close();
    this.#closePins();
    this.#endReader();
    this.#env.close();
  }

  /**
   * Closes the file, lets `between` replace it by another one with the same rows, and opens that.
   *
   * @throws {AssertionFailure} while a batch is in progress.
   * @throws {EngineFault} or the error of `between`; the engine is closed then.
   */
  reopen(between: () => void): void {
    this.closeNow();
    between();

    const { env, reader, mapBytes, pageBytes } = openStore(this.#addon, this.#options);
    this.#env = env;
    this.#reader = reader;
    this.#isReading = true;
    this.#mapBytes = mapBytes;
    this.#pageBytes = pageBytes;
    this.#closed = false;
  }

  close(): Promise<void> {
    return new Promise((resolve) => {
      this.whenIdle(() => {
        this.closeNow();
        resolve();
      });
    });
  }

  #timedGet(table: Table, key: Uint8Array): Buffer | undefined {
    return this.cold.timed(() => this.#reader.get(table, key));
  }

  #timedPeek(key: Uint8Array): Buffer | undefined {
    return this.cold.timed(() => this.#reader.peek?.(Table.key, key));
  }

  #timedFind(key: Uint8Array, isScattered: boolean): Uint8Array | undefined {
    const row = this.cold.timed(() => this.#lookup?.find(key, isScattered));
    // The read that follows takes this sample's place.
    if (row === undefined) this.cold.timeNextRead();
    return row;
  }

  /** Calls `begin`, which starts a batch. An error is reported like that of a failed batch. */
  #attempt(done: Done, begin: () => void): void {
    try {
      begin();
    } catch (error) {
      setImmediate(() => this.#end(error, done));
    }
  }

  #write(batch: EngineBatch, done: Done): void {
    const fill = planBatch(batch, {
      reader: this.#reader,
      appendsPerRow: this.#addon.appendsPerRow,
      // A damaged page is left for LMDB and the checksums to report.
      lastLeaf: () => attempt(() => this.#pages.lastLeaf(Table.key)),
      packer: this.#packer,
    });

    this.#gate.enter();
    try {
      const onWritten = (error: Error | null): void => {
        this.#gate.leave();
        this.#onWritten(error, batch, done);
      };
      this.#env.write(fill, onWritten);
    } catch (error) {
      this.#gate.leave();
      throw error;
    }
  }

  #onWritten(error: Error | null, batch: EngineBatch, done: Done): void {
    if (error?.message.startsWith("MDB_MAP_FULL")) {
      // Nothing was written. The estimate was too low: free pages may be pinned or scattered.
      this.#attempt(done, () => {
        this.#resize(this.#mapBytes * 2);
        this.#write(batch, done);
      });
      return;
    }

    // Renewing the reader lets LMDB reuse the pages of the old state.
    if (error === null) this.#reader.renew();
    this.#end(error, done);
  }

  /** @throws {AssertionFailure} if `error` is one. */
  #end(error: unknown, done: Done): void {
    this.#closeLookup();
    this.#pages.invalidate();
    this.cold.onCommit();
    this.#busy = false;

    try {
      if (error instanceof AssertionFailure) throw error;
      const fault =
        error === null ? undefined : toEngineFault(error, this.#directory, this.#hadSpace);
      this.#hadSpace = false;
      this.#wasFull = fault?.failure.kind === "noSpace";
      done(fault);
    } finally {
      // A callback may start another batch; the remaining ones then wait for that, too.
      for (const run of this.#waiting.splice(0)) this.whenIdle(run);
    }
  }

  /** LMDB may reject all writes after ENOSPC. @throws {EngineFault} while the disk is full. */
  #recover(bytes: number): void {
    if (!canWrite(this.#directory, bytes + fullBelowBytes, this.#file)) {
      throw new EngineFault({ kind: "noSpace" });
    }

    // The pages of a batch may be half empty.
    this.#hadSpace = canWrite(this.#directory, 2 * (bytes + cutShortBelowBytes), this.#file);
    this.reopen(() => {});
    this.#wasFull = false;
  }

  #allocatedBytes(): number {
    return this.#env.pageCount() * this.#pageBytes;
  }

  #growFor(moreBytes: number): void {
    if (this.#addon.growsAutomatically) return;
    const usedBytes = this.#allocatedBytes();
    let mapBytes = this.#mapBytes;
    while (usedBytes + moreBytes > mapBytes) mapBytes *= 2;
    if (mapBytes > this.#mapBytes) this.#resize(mapBytes);
  }

  #endReader(): void {
    if (this.#isReading) this.#reader.close();
    this.#isReading = false;
  }

  #closeLookup(): void {
    this.#lookup?.close();
    this.#lookup = undefined;
  }

  #closePins(): void {
    for (const pin of [...this.#pins]) pin.close();
  }

  // Call it only without a batch in progress. The map moves, so all readers must be closed first.
  #resize(mapBytes: number): void {
    this.#closePins();
    this.#endReader();
    // If this fails there is no map, and no reader may be opened.
    this.#env.resize(mapBytes);
    this.#mapBytes = mapBytes;
    this.#reader = this.#env.read();
    this.#isReading = true;
  }

  #cursorAt(table: Table, from: Uint8Array): LmdbCursor {
    return this.#reader.cursor(table, this.#coversTable(table, from) ? undefined : from);
  }

  /** Whether `from` is at or below the table's first row. */
  #coversTable(table: Table, from: Uint8Array): boolean {
    const cursor = this.#reader.cursor(table);
    const first = cursor.next();
    cursor.close();
    return first === undefined || compareBytes(unframeRow(table, first).key, from) >= 0;
  }

  /** Pages are not scanned during a batch, which may overwrite some that the newest state uses. */
  #shouldScanPages(table: Table): boolean {
    return !this.#busy && this.rowCount(table) >= pagedRowsMin;
  }

  get #file(): string {
    return path.join(this.#directory, "data.mdb");
  }
}

interface OpenStore {
  readonly env: LmdbEnv;
  readonly reader: LmdbReader;
  readonly mapBytes: number;
  readonly pageBytes: number;
}

/** @throws {EngineFault} */
function openStore(addon: LmdbAddon, { directory, owner, ...options }: LmdbOptions): OpenStore {
  const used = storeFileIn(directory).bytes;
  const mapBytes = Math.max(options.mapBytes, 2 ** Math.ceil(Math.log2(2 * used + 1)));

  let env: LmdbEnv | undefined;
  try {
    const open = (at: string): LmdbEnv =>
      addon.open({ directory: at, mapBytes, noSync: options.noSync === true });
    env = options.isExclusive === true ? withSafeLockFile(directory, open) : open(directory);
    openTables(env);
    if (owner !== undefined) checkOwner(env, owner);
    return { env, reader: env.read(), mapBytes, pageBytes: env.pageBytes() };
  } catch (error) {
    // The failure to open it is the one to report.
    attempt(() => env?.close());
    // Opening writes a few pages at most, and its error is classified at once.
    throw toEngineFault(error, directory, true);
  }
}
