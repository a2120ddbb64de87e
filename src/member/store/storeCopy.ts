// Builds a new store from the rows of the one in use, which continues to serve.
//
// The rows are read as they are at the time of reading: a pinned state would make the old file
// grow. When a batch changes a key that was already read, the key is recorded and looked up again.
// A key that is not read yet will be read with its new value.
//
// Store writes pause for the final pass, which begins when one batch remains, after
// `catchUpStepsMax` passes, or at `changedKeysMax` keys.
//
// LMDB's `env.copy` is not used: it keeps half-empty pages, ignores row checksums, cannot be
// cancelled, and crashes the process if its thread dies.
import { compareBytes, copyBytes } from "../../base/bytes.ts";
import type { Clock } from "../../base/ports.ts";
import { started, type Task } from "../../base/task.ts";
import { sizeText } from "../../base/text/sizeText.ts";
import type { ReadAhead } from "../../state/mvcc/rows/readAhead.ts";
import { decodeSavedState, freshState, savedStateKey } from "../../state/mvcc/savedState.ts";
import { type Engine, type EngineBatch, Table, type TableRow } from "../../storage/engine.ts";
import type { IncomingStore } from "../../storage/storeBackend.ts";
import type { Scheduler } from "../scheduler.ts";
import { countEngineRows, type Operation } from "./operations.ts";
import type { StoreLocks } from "./storeLocks.ts";

/** Limits of one batch for the new store, and thus of the rows read per turn. */
export const copyRowsMax = 1_024;
const copyBytesMax = 1 << 20;
/** Each commit is costly, so short steps collect the limits above divided by this for a batch. */
const shortBatchDivisor = 2;
/**
 * The limit on changed keys that await a second look-up. At it, the copy restarts or writes pause.
 */
const changedKeysMax = 200_000;
/** Longest total wait for readers of the store in use. After that, their reads are ended. */
export const heldMsMax = 600_000;
/** Steps of catching up after which writes pause, however many changes each step finds. */
const catchUpStepsMax = 64;

export interface StoreCopyParts {
  readonly engine: Engine;
  /** It may be omitted if the engine's rows are always in memory. */
  readonly readAhead?: () => ReadAhead | undefined;
  readonly incoming: IncomingStore;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly locks: StoreLocks;
  /** The disk space that the copy may still take. Default: no limit. */
  readonly usableBytes?: () => number;
  /** Whether readers may be interrupted after `heldMsMax`. If not, the copy fails. Default: true. */
  readonly mayInterrupt?: () => boolean;
  /** Overrides the constant of the same name. */
  readonly changedKeysMax?: number | undefined;
  /** Called when a failed replacement has left the member without a store. */
  readonly fail: (error: Error) => void;
}

/** Ends with the error of the new store, if there is one. */
type CopyTask = Task<Error | undefined>;

const tables = Object.values(Table);
const lowestKey = Uint8Array.of(0);

const sumPutBytes = ({ puts }: EngineBatch): number =>
  puts.reduce((sum, { key, value }) => sum + key.length + value.length, 0);

export class StoreCopy {
  readonly #parts: StoreCopyParts;
  readonly #startMs: number;
  #rowsAtStart: number;
  #readAhead: ReadAhead | undefined;
  #isMeasuring = false;
  #isReplacing = false;

  /** Position in `tables`, and the last key read from that table. */
  #tableIndex = 0;
  #lastKey: Uint8Array | undefined;
  /** The rows at the start, minus those read. Rows added since may make it negative. */
  #rowsLeft: number;
  /** Start of the wait for readers. */
  #waitingForReadersSinceMs: number | undefined;
  /** The changed keys, as `encodeRowName` formats them. */
  readonly #changed = new Set<string>();

  constructor(parts: StoreCopyParts) {
    this.#parts = parts;
    this.#readAhead = parts.readAhead?.();
    this.#startMs = parts.clock.nowMs();
    this.#rowsLeft = countEngineRows(parts.engine);
    this.#rowsAtStart = this.#rowsLeft;
  }

  get operation(): Operation {
    const total = this.#rowsAtStart;
    return {
      kind: "defragment",
      done: this.#isMeasuring ? 0 : total - this.#rowsLeft,
      total,
      startMs: this.#startMs,
    };
  }

  /** Whether the new store is replacing the old one, which cannot be undone. */
  get isReplacing(): boolean {
    return this.#isReplacing;
  }

  /**
   * Whether there are too many changed keys while most rows are not copied. Then the copy must
   * restart, or writes must pause.
   */
  get hasTooManyChanges(): boolean {
    return this.#tableIndex < tables.length && this.#isFull;
  }

  /** Called when the engine has completed a batch. */
  onBatch({ puts, deletes }: EngineBatch): void {
    if (this.#isMeasuring) return;
    for (const { table, key } of puts) this.#recordChange(table, key);
    for (const { table, key } of deletes) this.#recordChange(table, key);
  }

  /** Copies and replaces the store. If it fails or is cancelled before that, nothing changes. */
  *run(): CopyTask {
    try {
      return (
        (yield* this.#checkSpace()) ??
        (yield* this.#copy()) ??
        (yield* this.#catchUp()) ??
        (yield* this.#replace())
      );
    } finally {
      this.#parts.locks.exclude();
      if (!this.#isReplacing) this.#parts.incoming.abandon();
    }
  }

  /** Pages may be mostly empty, so the rows are measured if there is no space for as many pages. */
  *#checkSpace(): CopyTask {
    if (this.#findSpaceError(this.#parts.engine.size().inUseBytes) === undefined) return undefined;

    const buffer = new RowBuffer();
    let bytes = 0;
    this.#isMeasuring = true;
    while (this.#tableIndex < tables.length && this.#rowsLeft >= 0) {
      bytes += sumPutBytes(yield* this.#readBatch(buffer));
      yield;
    }

    this.#isMeasuring = false;
    this.#tableIndex = 0;
    this.#lastKey = undefined;
    this.#rowsLeft = countEngineRows(this.#parts.engine);
    this.#rowsAtStart = this.#rowsLeft;
    this.#readAhead = this.#parts.readAhead?.();
    return this.#findSpaceError(bytes);
  }

  #findSpaceError(bytes: number): Error | undefined {
    const missingBytes = bytes - (this.#parts.usableBytes?.() ?? Number.POSITIVE_INFINITY);
    if (missingBytes <= 0) return undefined;
    return new Error(
      `a copy of the store needs at least ${sizeText(Math.ceil(missingBytes))} more disk space`,
    );
  }

  /** Compacted rows stay meanwhile, since each deleted one would have to be looked up again. */
  *#copy(): CopyTask {
    const { locks } = this.#parts;
    locks.exclude("sweep");

    // One batch is read while the one before it is written.
    let reading = new RowBuffer();
    let writing = new RowBuffer();
    let written: CopyTask | undefined;
    while (this.#tableIndex < tables.length) {
      // After the rows that existed at the start, new ones may be written as fast as they are read.
      if (this.#rowsLeft < 0 || this.#isFull) locks.exclude("sweep", "write");

      const batch = yield* this.#readBatch(reading);
      const error = written && (yield* written);
      if (error !== undefined) return error;

      written = this.#write(batch);
      [reading, writing] = [writing, reading];
      // Starting a write takes as long as reading its rows.
      yield;
    }
    return written && (yield* written);
  }

  /** Keeps the copy current until few changes are left and no reader has the store pinned. */
  *#catchUp(): CopyTask {
    const { locks } = this.#parts;
    let steps = 0;
    for (;;) {
      if (this.#canFinish) {
        if (locks.isPinned() && this.#parts.mayInterrupt?.() === false) {
          return new Error("a snapshot of the store is still being read");
        }
        steps++;
        const isLast = this.#changed.size <= copyRowsMax || steps > catchUpStepsMax;
        if (isLast || this.#isFull) return undefined;
        locks.exclude("sweep");
      } else if (this.#isFull) {
        locks.exclude("write");
      } else {
        // A reader may take minutes, and only a sweep can end a NOSPACE alarm.
        locks.exclude();
      }

      if (this.#changed.size === 0) {
        yield () => this.#changed.size > 0 || this.#canFinish;
      } else {
        const error = yield* this.#write(this.#takeChanged());
        if (error !== undefined) return error;
      }
    }
  }

  *#replace(): CopyTask {
    const { engine, incoming, locks, scheduler, fail } = this.#parts;
    locks.exclude("sweep", "write", "pin");
    yield locks.isWriterIdle;
    while (this.#changed.size > 0) {
      const error = yield* this.#write(this.#takeChanged());
      if (error !== undefined) return error;
    }

    const saved = engine.get(Table.meta, savedStateKey);
    const { applied } = saved ? decodeSavedState(saved) : freshState;
    const error = yield* scheduler.callback<Error | undefined>((done) =>
      incoming.finish(applied, done),
    );
    if (error !== undefined) return error;

    this.#isReplacing = true;
    return yield* scheduler.callback<Error | undefined>((done) =>
      incoming.replace((failure, isOldStoreInUse) => {
        if (failure === undefined || isOldStoreInUse) done(failure);
        else fail(failure);
      }),
    );
  }

  /** Starts to write at once. @returns a task that waits for the result. */
  #write(batch: EngineBatch): CopyTask {
    return started(this.#writeIfSpace(batch));
  }

  /** Other writers use the disk too, and pages can take twice the size of their rows. */
  *#writeIfSpace(batch: EngineBatch): CopyTask {
    const { scheduler, incoming } = this.#parts;
    return (
      this.#findSpaceError(2 * sumPutBytes(batch)) ??
      (yield* scheduler.callback<Error | undefined>((done) => incoming.change(batch, done)))
    );
  }

  get #isFull(): boolean {
    return this.#changed.size >= (this.#parts.changedKeysMax ?? changedKeysMax);
  }

  /** Whether no reader would be cut off, or the wait for readers was long enough. */
  get #canFinish(): boolean {
    const { clock, locks } = this.#parts;
    if (!locks.isPinned()) return true;
    this.#waitingForReadersSinceMs ??= clock.nowMs();
    return clock.nowMs() - this.#waitingForReadersSinceMs >= heldMsMax;
  }

  #recordChange(table: Table, key: Uint8Array): void {
    const at = tables[this.#tableIndex];
    if (at !== undefined) {
      const isAhead = table === at ? !this.#hasRead(key) : table > at;
      if (isAhead) return;
    }
    this.#changed.add(encodeRowName(table, key));
  }

  #hasRead(key: Uint8Array): boolean {
    return this.#lastKey !== undefined && compareBytes(key, this.#lastKey) <= 0;
  }

  /** @returns whether the rows of the next batch must be fetched first. */
  #wantsRows(): boolean {
    const table = tables[this.#tableIndex];
    if (table === undefined || table > Table.key) return false;
    const key = table === Table.key ? this.#lastKey : undefined;
    return this.#readAhead?.want(key ?? lowestKey) === true;
  }

  *#readBatch(buffer: RowBuffer): Task<EngineBatch> {
    const { locks, scheduler } = this.#parts;
    const rows: TableRow[] = [];
    let bytes = 0;
    buffer.clear();

    for (;;) {
      while (this.#wantsRows()) yield;
      bytes = this.#readRows(buffer, rows, bytes);

      const filled = Math.max(rows.length / copyRowsMax, bytes / copyBytesMax);
      // While writes wait for the copy, it needs as few commits as possible.
      const filledMin = locks.canWrite() ? 1 / shortBatchDivisor : 1;
      const isEnough = !scheduler.isShort || filled >= filledMin;
      if (isEnough || this.#tableIndex >= tables.length) return { puts: rows, deletes: [] };
      yield;
    }
  }

  /** Adds the rows of one step to `rows`. @returns their total size. */
  #readRows(buffer: RowBuffer, rows: TableRow[], bytesBefore: number): number {
    const { scheduler, engine } = this.#parts;
    const countBefore = rows.length;
    let bytes = bytesBefore;
    const isFull = (): boolean =>
      rows.length >= copyRowsMax || bytes >= copyBytesMax || !scheduler.hasTime();

    for (; ; this.#tableIndex++) {
      const table = tables[this.#tableIndex];
      if (table === undefined) break;

      const last = this.#lastKey;
      const from = last ?? lowestKey;
      let isBatchFull = false;
      engine.scan({ table, from, isBulk: true }, (key, value) => {
        const isFirst = rows.length === countBefore;
        if (isFirst && last !== undefined && compareBytes(key, last) === 0) return true;

        rows.push({ table, key: buffer.copy(key), value: buffer.copy(value) });
        bytes += key.length + value.length;
        isBatchFull = isFull();
        return !isBatchFull;
      });

      const lastRead = isBatchFull ? rows.at(-1)?.key : undefined;
      this.#lastKey = lastRead && copyBytes(lastRead);
      if (isBatchFull) break;
    }

    this.#rowsLeft -= rows.length - countBefore;
    return bytes;
  }

  /** It ignores the step's time, since more commits would lengthen the pause of writes. */
  #takeChanged(): EngineBatch {
    const puts: TableRow[] = [];
    const deletes: { table: Table; key: Uint8Array }[] = [];
    let bytes = 0;
    for (const name of this.#changed) {
      this.#changed.delete(name);
      const { table, key } = decodeRowName(name);
      const value = this.#parts.engine.get(table, key);
      if (value === undefined) deletes.push({ table, key });
      else puts.push({ table, key, value });

      bytes += key.length + (value?.length ?? 0);
      if (puts.length + deletes.length >= copyRowsMax || bytes >= copyBytesMax) break;
    }
    return { puts, deletes };
  }
}

/** Reused memory for the rows of a batch, since allocating a row costs more than copying it. */
class RowBuffer {
  #memory = new ArrayBuffer(0);
  #length = 0;

  /** Invalidates all copies. */
  clear(): void {
    this.#length = 0;
  }

  copy(bytes: Uint8Array): Uint8Array {
    const end = this.#length + bytes.length;
    if (end > copyBytesMax) return copyBytes(bytes);

    // Earlier copies keep the previous memory.
    if (end > this.#memory.byteLength) {
      this.#memory = new ArrayBuffer(Math.min(8 * end, copyBytesMax));
    }

    const copy = new Uint8Array(this.#memory, this.#length, bytes.length);
    copy.set(bytes);
    this.#length = end;
    return copy;
  }
}

/**
 * Converts a key to a string, since a Set compares arrays by identity: first the table, then one
 * character per byte.
 */
function encodeRowName(table: Table, key: Uint8Array): string {
  const bytes = Buffer.from(key.buffer, key.byteOffset, key.length);
  return String.fromCharCode(table) + bytes.toString("latin1");
}

function decodeRowName(name: string): { readonly table: Table; readonly key: Uint8Array } {
  const table = tables.find((each) => each === name.charCodeAt(0)) ?? Table.meta;
  return { table, key: Buffer.from(name.slice(1), "latin1") };
}
