// The Engine port: ordered tables of bytes, written in atomic batches to LMDB or to memory.

/** The tables of one member. The numbers are fixed: they name databases on disk. */
export const Table = {
  /** Applied index and term, compacted revision, format, origins of batches. */
  meta: 0,
  /** History of keys: revision → row (see state/mvcc/revision.ts). */
  key: 1,
  lease: 2,
  members: 3,
  alarm: 4,
  auth: 5,
} as const;
export type Table = (typeof Table)[keyof typeof Table];
export const tableCount = 6;

/** Whether a write failed because the disk was full, and can be retried. */
export function isOutOfSpace(error: Error): boolean {
  const { failure } = error as { readonly failure?: { readonly kind?: unknown } };
  return failure?.kind === "noSpace";
}

export interface EngineRow {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

/**
 * Changes that become durable together or not at all, applied in order. Keys have 1 to 511 bytes.
 * The engine owns all bytes from `submit` until completion.
 */
export interface EngineBatch {
  /** A `PackedRow` saves a copy. */
  readonly puts: readonly TableRow[];
  readonly deletes: readonly { readonly table: Table; readonly key: Uint8Array }[];
}

export interface EngineSize {
  /** Size of the store on disk, including free pages. */
  readonly allocatedBytes: number;
  readonly inUseBytes: number;
}

export interface ScanRange {
  readonly table: Table;
  readonly from: Uint8Array;
  readonly to?: Uint8Array | undefined;
  /** A hint that hundreds of rows will be visited, so that a slower start pays off. */
  readonly isBulk?: boolean;
}

/** The maximum number of `ColdReads.fetch` calls that make progress at the same time. */
export const parallelFetchesMax = 4;
/** Size of the rows that `ColdReads.fetchRun` fetches. */
export const runBytes = 1 << 20;

/** Whether a store counts as cold: after reads have waited for the disk, always, or never. */
export const coldStoreModes = ["auto", "always", "never"] as const;
export type ColdStoreMode = (typeof coldStoreModes)[number];

/** Prefetches rows of the key table that are not in memory. No result may depend on it. */
export interface ColdReads {
  /** Whether reads have recently waited for the disk. */
  readonly isCold: boolean;
  /** The number of reads on this thread that have waited for the disk. */
  readonly waitCount: number;
  /** Bytes that were read to bring the whole store into memory. */
  readonly preloadedBytes?: number;
  /**
   * Brings rows into memory without blocking. Calls `done` in a later turn, even on failure.
   * @param keys consecutive keys of `keyBytes` each.
   */
  fetch(keys: Uint8Array, keyBytes: number, done: () => void): void;
  /**
   * Like `fetch`, but for `runBytes` of consecutive rows, starting at a key.
   * @param done receives a higher key, at which the run ends; undefined if no more can be fetched.
   */
  fetchRun(from: Uint8Array, done: (end: Uint8Array | undefined) => void): void;
}

export interface Engine {
  /** An engine whose rows are always in memory omits this. */
  readonly cold?: ColdReads | undefined;
  /** Value of `key` after the last completed batch; the bytes belong to the caller. */
  get(table: Table, key: Uint8Array): Uint8Array | undefined;
  /**
   * A faster way to an existing row of the key table, for reads of many rows.
   * @param isScattered expects no neighbouring row next, and never waits for a page fault.
   * @returns bytes that are valid until the next read or batch; undefined if `get` must be used.
   * @throws {EngineFault} as `get`.
   */
  peekKeyRow?(key: Uint8Array, isScattered?: boolean): Uint8Array | undefined;
  /** Number of rows in a table after the last completed batch. */
  rowCount(table: Table): number;
  /**
   * Visits rows with keys in [from, to) in byte order, as of the last completed batch; without
   * `to`, up to the end of the table. `visit` returns false to stop. The row's bytes are valid only
   * during `visit`, which may call nothing of the engine but `get`.
   */
  scan(range: ScanRange, visit: (key: Uint8Array, value: Uint8Array) => boolean): void;
  /**
   * Starts to write; only one batch may be in progress. `done` is called in a later turn. Without
   * an error, the batch is durable and visible to `get` and `scan`; a power cut may undo the last
   * batches, but only whole ones. After an error the member must stop, unless the disk was full:
   * then nothing was written, and the batch may be submitted again.
   * @throws {AssertionFailure} while another batch is in progress.
   */
  submit(batch: EngineBatch, done: (error: Error | undefined) => void): void;
  size(): EngineSize;
  /**
   * Keeps the present state of all tables readable while batches continue. Space freed meanwhile is
   * not reused, so close a pin soon.
   */
  pin(): PinnedRows;
  /**
   * Gives back the memory of deleted rows, if that is worth a short pause.
   * @returns whether it did.
   */
  trim?(): boolean;
  /** Waits for a batch in progress, then releases everything, pins included. */
  close(): Promise<void>;
}

export interface TableRow extends EngineRow {
  readonly table: Table;
}

/** All rows of one moment, read in portions. */
export interface PinnedRows {
  /** False after `close`, or if the engine had to drop the pin: nothing can be read then. */
  readonly isOpen: boolean;
  /** Value at that moment; the bytes belong to the caller. */
  get(table: Table, key: Uint8Array): Uint8Array | undefined;
  /**
   * Visits the next rows, by table and key, until `visit` returns false; the next call continues
   * after that row. The bytes are valid only during `visit`.
   *
   * @returns false if no row is left.
   */
  next(visit: (row: TableRow) => boolean): boolean;
  /**
   * Restarts at the first row.
   * @param options.isMeasuring only the sizes of the rows of Table.key matter until the next call,
   * so damage to their bytes need not be detected.
   */
  rewind(options?: { readonly isMeasuring: boolean }): void;
  close(): void;
}
