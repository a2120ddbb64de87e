// The package node-lmdb, which contains LMDB 0.9: types for the part that is used here, and the
// port over it. It is loaded with the first store, since not every system has it.

import { randomBytes } from "node:crypto";
import { unreachable } from "../../base/assert.ts";
import { attempt } from "../../base/attempt.ts";
import { asBuffer } from "../../base/bytes.ts";
import { loadPackage } from "../../base/loadPackage.ts";
import type {
  EnvOptions,
  LmdbAddon,
  LmdbCursor,
  LmdbEnv,
  LmdbReader,
  LmdbWriter,
  TableStat,
} from "./lmdbAddon.ts";

interface Dbi {
  stat(txn: Txn): DbiStat;
}

interface DbiStat {
  readonly treeBranchPageCount: number;
  readonly treeLeafPageCount: number;
  readonly overflowPages: number;
  readonly entryCount: number;
}

interface PutOptions {
  readonly keyIsBuffer: true;
  readonly append?: true;
}

interface Txn {
  /** Returns a copy of the value, or null if the row is missing. */
  getBinary(dbi: Dbi, key: Uint8Array): Buffer | null;
  putBinary(dbi: Dbi, key: Buffer, value: Buffer, options: PutOptions): void;
  commit(): void;
  abort(): void;
  reset(): void;
  renew(): void;
}

/**
 * `key` must stay unchanged until the callback; the value null deletes. The addon reads a missing
 * condition more slowly than an undefined one.
 */
type BatchOperation = [dbi: Dbi, key: Uint8Array, value: Uint8Array | null, condition: undefined];

interface Env {
  open(options: {
    path: string;
    mapSize: number;
    maxDbs: number;
    noMetaSync?: boolean;
    noSync?: boolean;
  }): void;
  openDbi(options: { name: string; create: boolean; keyIsBuffer: boolean }): Dbi;
  /** Without options, it begins a write transaction, and blocks until that is the only one. */
  beginTxn(options?: { readOnly: true }): Txn;
  /** Throws while any transaction object is alive. */
  resize(mapBytes: number): void;
  info(): { readonly lastPageNumber: number; readonly numReaders: number };
  stat(): { readonly pageSize: number };
  /** Writes one transaction on libuv's pool. Keys of invalid length are silently skipped. */
  batchWrite(
    operations: readonly BatchOperation[],
    options: PutOptions,
    callback: (error: Error | null) => void,
  ): void;
  close(): void;
}

interface Cursor {
  goToFirst(): Buffer | number | null;
  goToRange(key: Uint8Array): Buffer | number | null;
  goToNext(): Buffer | number | null;
  getCurrentBinary(): Buffer | null;
  close(): void;
}

interface NodeLmdb {
  readonly Env: new () => Env;
  /** With `keyIsUint32`, each step returns the key's first bytes as a number, which is cheap. */
  readonly Cursor: new (
    txn: Txn,
    dbi: Dbi,
    options: { keyIsBuffer: true } | { keyIsUint32: true },
  ) => Cursor;
}

/**
 * Loads the package. Its own types allow neither byte arrays as keys nor the cursors used here.
 *
 * @throws if it is missing or was built for another Node.
 */
export function loadNodeLmdb(): NodeLmdb {
  // Bun loads the addon, and exits at its first call of a function that only V8 has.
  if (process.versions.bun !== undefined) throw new Error("node-lmdb does not support Bun");
  return loadPackage("node-lmdb");
}

/** @throws as `loadNodeLmdb`. */
export function nodeLmdbAddon(): LmdbAddon {
  const lmdb = loadNodeLmdb();
  return {
    name: "node-lmdb",
    dataVersion: 1,
    growsAutomatically: false,
    appendsPerRow: false,
    open: (options) => new NodeLmdbEnv(lmdb, options),
  };
}

/**
 * The most simultaneous readers since a process last opened the file as its only user; 0 if this
 * process is the only one. This process must not have the file open.
 *
 * @throws as `loadNodeLmdb`, and LMDB's errors.
 */
export function countReaders(directory: string): number {
  // With 0, LMDB maps as much as the file needs.
  const env = new NodeLmdbEnv(loadNodeLmdb(), { directory, mapBytes: 0 });
  try {
    return env.readerCount();
  } finally {
    env.close();
  }
}

/** The limit on the tables in a file, including the owner's. */
const tablesMax = 16;
const binaryKeys = { keyIsBuffer: true } as const;
const appending = { ...binaryKeys, append: true } as const;

class NodeLmdbEnv implements LmdbEnv {
  readonly #lmdb: NodeLmdb;
  readonly #env: Env;
  readonly #tables: Dbi[] = [];

  constructor(lmdb: NodeLmdb, options: EnvOptions) {
    this.#lmdb = lmdb;
    this.#env = new lmdb.Env();
    try {
      this.#env.open({
        path: uniquePathAlias(options.directory),
        mapSize: options.mapBytes,
        maxDbs: tablesMax,
        noMetaSync: true,
        noSync: options.noSync === true,
      });
    } catch (error) {
      // The failure to open it is the one to report.
      attempt(() => this.#env.close());
      throw error;
    }
  }

  openTable(name: string): number {
    this.#tables.push(this.#env.openDbi({ name, create: true, keyIsBuffer: true }));
    return this.#tables.length - 1;
  }

  read(): LmdbReader {
    return new NodeLmdbReader(this.#lmdb, this.#env.beginTxn({ readOnly: true }), this.#tables);
  }

  write(fill: (rows: LmdbWriter) => void, done: (error: Error | null) => void): void {
    const operations: BatchOperation[] = [];
    let appendsAll = true;
    fill({
      put: (table, key, value, appends = false) => {
        appendsAll &&= appends;
        operations.push([this.#table(table), key, value, undefined]);
      },
      delete: (table, key) => operations.push([this.#table(table), key, null, undefined]),
    });

    this.#env.batchWrite(operations, appendsAll ? appending : binaryKeys, done);
  }

  writeNow(fill: (put: LmdbWriter["put"]) => void): void {
    const txn = this.#env.beginTxn();
    try {
      fill((table, key, value, appends) => {
        const options = appends ? appending : binaryKeys;
        txn.putBinary(this.#table(table), asBuffer(key), asBuffer(value), options);
      });
    } catch (error) {
      txn.abort();
      throw error;
    }
    txn.commit();
  }

  resize(mapBytes: number): void {
    this.#env.resize(mapBytes);
  }

  pageCount(): number {
    return this.#env.info().lastPageNumber + 1;
  }

  pageBytes(): number {
    return this.#env.stat().pageSize;
  }

  readerCount(): number {
    return this.#env.info().numReaders;
  }

  close(): void {
    this.#env.close();
  }

  #table(table: number): Dbi {
    return this.#tables[table] ?? unreachable(`table ${table}`);
  }
}

class NodeLmdbReader implements LmdbReader {
  readonly #lmdb: NodeLmdb;
  readonly #txn: Txn;
  readonly #tables: readonly Dbi[];

  constructor(lmdb: NodeLmdb, txn: Txn, tables: readonly Dbi[]) {
    this.#lmdb = lmdb;
    this.#txn = txn;
    this.#tables = tables;
  }

  get(table: number, key: Uint8Array): Buffer | undefined {
    return this.#txn.getBinary(this.#table(table), key) ?? undefined;
  }

  stat(table: number): TableStat {
    const stat = this.#table(table).stat(this.#txn);
    const pages = stat.treeBranchPageCount + stat.treeLeafPageCount + stat.overflowPages;
    return { pages, rows: stat.entryCount };
  }

  cursor(table: number, from?: Uint8Array): LmdbCursor {
    // A cursor with numeric keys costs a fraction per step, but can only start at the first row.
    const keys = from === undefined ? ({ keyIsUint32: true } as const) : binaryKeys;
    return new NodeLmdbCursor(new this.#lmdb.Cursor(this.#txn, this.#table(table), keys), from);
  }

  renew(): void {
    this.#txn.reset();
    this.#txn.renew();
  }

  close(): void {
    this.#txn.abort();
  }

  #table(table: number): Dbi {
    return this.#tables[table] ?? unreachable(`table ${table}`);
  }
}

class NodeLmdbCursor implements LmdbCursor {
  readonly #cursor: Cursor;
  readonly #from: Uint8Array | undefined;
  #isPlaced = false;

  constructor(cursor: Cursor, from: Uint8Array | undefined) {
    this.#cursor = cursor;
    this.#from = from;
  }

  next(): Buffer | undefined {
    const found = this.#isPlaced ? this.#cursor.goToNext() : this.#place();
    return found === null ? undefined : (this.#cursor.getCurrentBinary() ?? undefined);
  }

  close(): void {
    this.#cursor.close();
  }

  #place(): Buffer | number | null {
    this.#isPlaced = true;
    return this.#from === undefined ? this.#cursor.goToFirst() : this.#cursor.goToRange(this.#from);
  }
}

// The addon caches open environments by path for the whole process, and returns one even if its
// thread has ended without closing it. A new spelling of the same path avoids the cache.
function uniquePathAlias(directory: string): string {
  const bits = randomBytes(4).readUInt32BE(0).toString(2);
  return directory + bits.replaceAll("0", "/").replaceAll("1", "/.");
}
