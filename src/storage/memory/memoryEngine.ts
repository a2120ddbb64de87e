// The Engine port in memory: rows in sorted chunks. A crash loses the batch in progress.
import { assert } from "../../base/assert.ts";
import { compareBytes, copyBytes } from "../../base/bytes.ts";
import {
  type Engine,
  type EngineBatch,
  type EngineRow,
  type EngineSize,
  type PinnedRows,
  type Table,
  tableCount,
} from "../engine.ts";
import { checkBatch } from "../engineBatch.ts";
import { MemoryPin } from "./memoryPin.ts";
import { SortedRows } from "./sortedRows.ts";

export interface MemoryEngineOptions {
  /** Runs the completion of a batch in a later turn. */
  readonly defer: (run: () => void) => void;
}

/** Memory of a row besides its bytes. */
const rowOverheadBytes = 64;

export class MemoryEngine implements Engine {
  readonly #options: MemoryEngineOptions;
  #tables: readonly SortedRows[];
  #busy = false;
  #hasCrashed = false;
  #closed = false;
  readonly #waiting: (() => void)[] = [];
  readonly #pins = new Set<MemoryPin>();
  #inUseBytes = 0;

  constructor(options: MemoryEngineOptions, tables?: readonly SortedRows[]) {
    this.#options = options;
    this.#tables = tables ?? Array.from({ length: tableCount }, () => new SortedRows());
  }

  /**
   * Returns the engine after a crash and restart, with all completed batches. This one is dead from
   * then on.
   */
  afterCrash(): MemoryEngine {
    this.#hasCrashed = true;
    const engine = new MemoryEngine(this.#options, this.#tables);
    engine.#inUseBytes = this.#inUseBytes;
    return engine;
  }

  get(table: Table, key: Uint8Array): Uint8Array | undefined {
    const value = this.#rows(table).get(key);
    return value && copyBytes(value);
  }

  rowCount(table: Table): number {
    return this.#rows(table).size;
  }

  scan(
    range: { table: Table; from: Uint8Array; to?: Uint8Array | undefined },
    visit: (key: Uint8Array, value: Uint8Array) => boolean,
  ): void {
    const { from, to } = range;
    this.#rows(range.table).visitFrom(from, (row) => {
      if (to !== undefined && compareBytes(row.key, to) >= 0) return false;
      return visit(row.key, row.value);
    });
  }

  submit(batch: EngineBatch, done: (error: Error | undefined) => void): void {
    assert(!this.#busy, "a second concurrent batch is rejected");
    assert(!this.#closed, "an open engine");
    checkBatch(batch);

    this.#busy = true;
    this.#options.defer(() => {
      if (this.#hasCrashed) return;
      this.#apply(batch);
      this.#busy = false;
      done(undefined);
      // A callback may start another batch; the remaining ones then wait for that, too.
      for (const run of this.#waiting.splice(0)) this.whenIdle(run);
    });
  }

  size(): EngineSize {
    // Clients expect a size in every status, and JSON omits a zero.
    const bytes = Math.max(1, this.#inUseBytes);
    return { allocatedBytes: bytes, inUseBytes: bytes };
  }

  pin(): PinnedRows {
    assert(!this.#closed, "an open engine");
    const pin = new MemoryPin(
      this.#tables.map((rows) => rows.snapshot()),
      (closed) => this.#pins.delete(closed),
    );
    this.#pins.add(pin);
    return pin;
  }

  /** Calls `run` as soon as no batch is in progress, at once if possible. */
  whenIdle(run: () => void): void {
    if (this.#busy) this.#waiting.push(run);
    else run();
  }

  /** @throws {AssertionFailure} while a batch is in progress. */
  closeNow(): void {
    assert(!this.#busy, "no batch is under way");
    this.#closed = true;
    for (const pin of [...this.#pins]) pin.close();
  }

  /** Takes over the rows of another engine and closes that. Pins of both are lost. */
  adopt(other: MemoryEngine): void {
    this.closeNow();
    other.closeNow();
    this.#closed = false;
    this.#tables = other.#tables;
    this.#inUseBytes = other.#inUseBytes;
  }

  close(): Promise<void> {
    return new Promise((resolve) => {
      this.whenIdle(() => {
        this.closeNow();
        resolve();
      });
    });
  }

  #rows(table: Table): SortedRows {
    assert(!this.#closed, "an open engine");
    const rows = this.#tables[table];
    assert(rows !== undefined, `table ${table}`);
    return rows;
  }

  // Copy the bytes: the engine owns them only until completion.
  #apply(batch: EngineBatch): void {
    for (const { table, key, value } of batch.puts) {
      const row = { key: pooledCopy(key), value: pooledCopy(value) };
      const replaced = this.#rows(table).put(row);
      this.#inUseBytes += estimateRowBytes(row) - estimateRowBytes(replaced);
    }

    for (const { table, key } of batch.deletes) {
      const deleted = this.#rows(table).delete(key);
      this.#inUseBytes -= estimateRowBytes(deleted);
    }
  }
}

/** Allocates from Node's pool: a separate array for each row would burden the garbage collector. */
function pooledCopy(bytes: Uint8Array): Uint8Array {
  const copy = Buffer.allocUnsafe(bytes.length);
  copy.set(bytes);
  return copy;
}

function estimateRowBytes(row: EngineRow | undefined): number {
  return row ? row.key.length + row.value.length + rowOverheadBytes : 0;
}
