// Builds a new store from the rows of the one in use, which continues to serve.
//
//   copying ── all tables ──► catching up ── nothing is left ──► finishing ──► replacing
//                                └─ little is left: the store rests until the end ─┘
//
// The rows are read as they are at the time of reading: a pinned state would make the old file
// grow. When a batch changes a key that was already read, the key is recorded and looked up again.
// A key that is not read yet will be read with its new value.
import { compareBytes, copyBytes } from "../../base/bytes.ts";
import type { Clock } from "../../base/ports.ts";
import { decodeSavedState, freshState, savedStateKey } from "../../state/mvcc/savedState.ts";
import { type Engine, type EngineBatch, Table, type TableRow } from "../../storage/engine.ts";
import type { IncomingStore } from "../../storage/storeBackend.ts";

/**
 * Limits of one batch for the new store, and thus of the rows read per turn. The first limit
 * reached applies.
 */
export const copyRowsMax = 1_024;
export const copyBytesMax = 1 << 20;
export const copyBudgetMs = 5;
/**
 * Most changed keys that are recorded for a second look-up. Above this, the copy restarts or writes
 * pause.
 */
export const changedKeysMax = 200_000;
/** Longest total wait for readers of the store in use. After that, their reads are ended. */
export const heldMsMax = 600_000;
/** Steps of catching up after which writes pause, however many changes each step finds. */
export const catchUpStepsMax = 64;

export interface StoreCopyParts {
  readonly engine: Engine;
  readonly incoming: IncomingStore;
  readonly clock: Clock;
  /** Default: the constant above. */
  readonly changedKeysMax?: number;
  /** Whether a pinned state of the store in use is being read, which a replacement would end. */
  readonly isHeld: () => boolean;
  /** Requests a turn. */
  readonly wake: () => void;
  /**
   * Called when the new store could not be built and was removed. The store in use is unchanged.
   */
  readonly onFailed: (error: Error) => void;
  /** Called when the new store is in use. After an error, the member must stop. */
  readonly onReplaced: (error: Error | undefined) => void;
}

type Step = "copying" | "catchingUp" | "finishing" | "finished" | "replacing" | "over";

const tables = Object.values(Table);

export class StoreCopy {
  readonly #parts: StoreCopyParts;
  #step: Step = "copying";
  #isBusy = false;
  #isResting = false;
  /** Position in `tables`, and the last key read from that table. */
  #at = 0;
  #lastKey: Uint8Array | undefined;
  /**
   * Rows that were in the store at the start and are not read yet. Rows added since may make it
   * negative.
   */
  #rowsLeft: number;
  #catchUpSteps = 0;
  /** Start of the wait for readers. */
  #heldSinceMs: number | undefined;
  /** Changed keys in the format of `nameOf`. */
  readonly #changed = new Set<string>();

  constructor(parts: StoreCopyParts) {
    this.#parts = parts;
    this.#rowsLeft = tables.reduce<number>((sum, table) => sum + parts.engine.rowCount(table), 0);
  }

  /** Whether an idle store must stay idle, since the last rows are being copied. */
  get holdsStore(): boolean {
    return this.#isResting;
  }

  /** Whether the new store is replacing the old one, which cannot be undone. */
  get isReplacing(): boolean {
    return this.#step === "replacing";
  }

  /**
   * Whether there are too many changed keys while most rows are not copied. Then the copy must
   * restart, or writes must pause.
   */
  get isFlooded(): boolean {
    return this.#step === "copying" && !this.#isResting && this.#isFull;
  }

  /** Pauses writes: no batch may start until the copy is complete. */
  rest(): void {
    this.#isResting = true;
  }

  /** Called when the engine has completed a batch. */
  onBatch({ puts, deletes }: EngineBatch): void {
    for (const { table, key } of puts) this.#note(table, key);
    for (const { table, key } of deletes) this.#note(table, key);
    if (this.#step !== "copying" && this.#isFull) this.#isResting = true;
  }

  /** @param isStoreIdle whether the store has finished all batches. */
  turn(isStoreIdle: boolean): void {
    if (this.#isBusy) return;
    if (this.#step === "copying") this.#copy();
    else if (this.#step === "catchingUp") this.#catchUp(isStoreIdle);
    else if (this.#step === "finished") this.#replace();
  }

  /** Removes the new store. Possible until it replaces the old one. */
  abandon(): void {
    if (this.#step === "over") return;
    this.#step = "over";
    this.#parts.incoming.abandon();
  }

  get #isFull(): boolean {
    return this.#changed.size >= (this.#parts.changedKeysMax ?? changedKeysMax);
  }

  /** Whether no reader would be cut off, or the wait for readers was long enough. */
  get #mayEnd(): boolean {
    const { clock, isHeld } = this.#parts;
    if (!isHeld()) return true;
    this.#heldSinceMs ??= clock.nowMs();
    return clock.nowMs() - this.#heldSinceMs >= heldMsMax;
  }

  #note(table: Table, key: Uint8Array): void {
    const at = tables[this.#at];
    if (at !== undefined) {
      const isAhead = table === at ? !this.#hasRead(key) : table > at;
      if (isAhead) return;
    }
    this.#changed.add(nameOf(table, key));
  }

  #hasRead(key: Uint8Array): boolean {
    return this.#lastKey !== undefined && compareBytes(key, this.#lastKey) <= 0;
  }

  #copy(): void {
    const { clock, engine } = this.#parts;
    const untilMs = clock.nowMs() + copyBudgetMs;
    const rows: TableRow[] = [];
    let bytes = 0;
    const isFull = (): boolean =>
      rows.length >= copyRowsMax || bytes >= copyBytesMax || clock.nowMs() >= untilMs;
    for (let table = tables[this.#at]; table !== undefined; table = tables[++this.#at]) {
      const last = this.#lastKey;
      const from = last ?? Buffer.of(0);
      let isCut = false;
      engine.scan({ table, from }, (key, value) => {
        if (last !== undefined && compareBytes(key, last) === 0) return true;
        rows.push({ table, key: copyBytes(key), value: copyBytes(value) });
        bytes += key.length + value.length;
        isCut = isFull();
        return !isCut;
      });
      this.#lastKey = isCut ? rows.at(-1)?.key : undefined;
      if (isCut) break;
    }
    // All rows that existed at the start are read. The rest are new revisions, which may be written
    // as fast as they are read.
    this.#rowsLeft -= rows.length;
    if (this.#rowsLeft < 0 && this.#mayEnd) this.#isResting = true;
    if (this.#at === tables.length) this.#step = "catchingUp";
    this.#bring({ puts: rows, deletes: [] });
  }

  #catchUp(isStoreIdle: boolean): void {
    if (this.#mayEnd) {
      this.#catchUpSteps++;
      const isLast = this.#changed.size <= copyRowsMax || this.#catchUpSteps > catchUpStepsMax;
      if (isLast) this.#isResting = true;
    }
    if (this.#changed.size > 0) this.#bring(this.#takeChanged());
    else if (this.#isResting && isStoreIdle) this.#finish();
  }

  #takeChanged(): EngineBatch {
    const puts: TableRow[] = [];
    const deletes: { table: Table; key: Uint8Array }[] = [];
    let bytes = 0;
    for (const name of this.#changed) {
      this.#changed.delete(name);
      const { table, key } = keyOf(name);
      const value = this.#parts.engine.get(table, key);
      if (value === undefined) deletes.push({ table, key });
      else puts.push({ table, key, value });
      bytes += key.length + (value?.length ?? 0);
      if (puts.length + deletes.length >= copyRowsMax || bytes >= copyBytesMax) break;
    }
    return { puts, deletes };
  }

  #bring(batch: EngineBatch): void {
    this.#isBusy = true;
    this.#parts.incoming.change(batch, (error) => this.#onDone(error));
  }

  #finish(): void {
    const { engine, incoming } = this.#parts;
    const saved = engine.get(Table.meta, savedStateKey);
    const { index, term } = saved ? decodeSavedState(saved).applied : freshState.applied;
    this.#step = "finishing";
    this.#isBusy = true;
    incoming.finish({ index, term }, (error) => {
      if (this.#step === "finishing") this.#step = "finished";
      this.#onDone(error);
    });
  }

  #onDone(error: Error | undefined): void {
    if (this.#step === "over") return;
    this.#isBusy = false;
    if (error !== undefined) {
      this.abandon();
      this.#parts.onFailed(error);
    }
    this.#parts.wake();
  }

  #replace(): void {
    this.#step = "replacing";
    this.#isBusy = true;
    this.#parts.incoming.replace((error) => {
      this.#step = "over";
      this.#parts.onReplaced(error);
      this.#parts.wake();
    });
  }
}

/**
 * Converts a key to a string, since a Set compares arrays by identity: first the table, then one
 * character per byte.
 */
function nameOf(table: Table, key: Uint8Array): string {
  const bytes = Buffer.from(key.buffer, key.byteOffset, key.length);
  return String.fromCharCode(table) + bytes.toString("latin1");
}

function keyOf(name: string): { readonly table: Table; readonly key: Uint8Array } {
  const table = tables.find((each) => each === name.charCodeAt(0)) ?? Table.meta;
  return { table, key: Buffer.from(name.slice(1), "latin1") };
}
