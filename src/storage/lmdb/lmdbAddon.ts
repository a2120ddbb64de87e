// What LmdbEngine needs from a package that binds LMDB: node-lmdb (nodeLmdb.ts) or lmdb
// (lmdbJs.ts). Tables have numbers, in the order in which they were opened.
import type { EngineName } from "../engineNames.ts";

/** The file format: 1 for LMDB 0.9, and 2 for the future 1.0. Neither reads the other's files. */
export type DataVersion = 1 | 2;

export interface LmdbAddon {
  readonly name: EngineName;
  /** Data version that it writes; it can read no other. */
  readonly dataVersion: DataVersion;
  /** Whether the map grows automatically, also during a batch, without ending readers. */
  readonly growsAutomatically: boolean;
  /** Whether `write` can append some rows of a transaction. Otherwise it appends all or none. */
  readonly appendsPerRow: boolean;
  /** @throws LMDB's error. */
  open(options: EnvOptions): LmdbEnv;
}

export interface EnvOptions {
  readonly directory: string;
  readonly mapBytes: number;
  /** Skips all syncs. A power failure can damage the file until the caller has synced it. */
  readonly noSync?: boolean;
}

/** An open file. Its methods throw LMDB's errors. */
export interface LmdbEnv {
  /**
   * Creates the table if it is missing, durably.
   * @returns its number.
   */
  openTable(name: string): number;
  /** A reader of the newest state. */
  read(): LmdbReader;
  /**
   * Writes everything that `fill` puts in one transaction, on libuv's pool. `fill` runs at once;
   * its bytes must stay unchanged until `done`, which comes in a later turn. The rows are then
   * durable, except for the meta page that leads to them: the next transaction syncs it.
   */
  write(fill: (rows: LmdbWriter) => void, done: (error: Error | null) => void): void;
  /** Writes at once, on this thread; nothing is written if `fill` throws. */
  writeNow(fill: (put: LmdbWriter["put"]) => void): void;
  /** Call it only without readers and transactions, and only if `growsAutomatically` is false. */
  resize(mapBytes: number): void;
  /** The number of pages in the file, including free ones. */
  pageCount(): number;
  /** Size of a page; a file keeps the page size of the system that created it. */
  pageBytes(): number;
  /** Ends all readers. No transaction may be in progress. */
  close(): void;
}

export interface LmdbWriter {
  /** @param appends uses MDB_APPEND. The key must follow all others of its table. */
  put(table: number, key: Uint8Array, value: Uint8Array, appends?: boolean): void;
  /** The row may be missing. */
  delete(table: number, key: Uint8Array): void;
}

/** One state of the file, kept until the reader is closed or renewed. */
export interface LmdbReader {
  /** Returns a copy of the value. */
  get(table: number, key: Uint8Array): Buffer | undefined;
  /** Like `get`, but allocates nothing, so the value is valid only until the next read. */
  peek?(table: number, key: Uint8Array): Buffer | undefined;
  stat(table: number): TableStat;
  /** Starts at the first row at or above `from`, or at the first row of the table. */
  cursor(table: number, from?: Uint8Array): LmdbCursor;
  /** Moves to the newest state. No cursor may be open. */
  renew(): void;
  close(): void;
}

export interface LmdbCursor {
  /** The next value, as a copy; undefined after the last. */
  next(): Buffer | undefined;
  close(): void;
}

export interface TableStat {
  /** The number of branches, leaves and overflow pages. */
  readonly pages: number;
  readonly rows: number;
}
