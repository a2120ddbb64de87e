// Checks the compares of a txn in steps before it is proposed
// (src/docs/internals/background-work.md). Each step reads the present state and first checks the
// keys that were put since the last one, so it holds no revision.

import { fromLatin1 } from "../../base/bytes.ts";
import { contains } from "../../base/collections/intervals.ts";
import type { Interval } from "../../base/collections/rangeTree.ts";
import type { CompareResult, CompareResults } from "../../protocol/proto/compareResults.ts";
import type { Compare, RequestOp, TxnRequest } from "../../protocol/proto/kv.ts";
import { collectCompares, holdsFor, holdsForRow, readsRows } from "../apply/compare.ts";
import { spanToInterval } from "../auth/keySet.ts";
import type { KeyVersion } from "../mvcc/index/keyHistory.ts";
import { keyRange } from "../mvcc/queries/rangeQuery.ts";
import type { ListRow, RowCursor, StepBounds } from "../mvcc/rows/rowCursor.ts";
import type { Store } from "../mvcc/store.ts";
import type { ReadBounds } from "./readBounds.ts";

/** This many rows are compared at once, whatever their size. */
const rowsPerStep = 8;

/**
 * A compare result lists at most this many failed keys. One is enough, unless it changes before the
 * txn is applied.
 */
const failedKeysMax = 8;

/** False for the usual txn, which compares single keys. Needs no state and allocates nothing. */
export const mayHaveLongCompares = (request: TxnRequest): boolean =>
  rowCountMax(request) > rowsPerStep;

function rowCountMax({ compare, success, failure }: TxnRequest): number {
  let rows = success.reduce(addNestedRows, 0) + failure.reduce(addNestedRows, 0);
  for (const guard of compare) {
    if (guard.rangeEnd.length > 0) return Number.POSITIVE_INFINITY;
    if (readsRows(guard)) rows++;
  }
  return rows;
}

const addNestedRows = (rows: number, op: RequestOp): number =>
  op.kind === "txn" ? rows + rowCountMax(op.request) : rows;

/** Whether the compares of all branches need too many keys, bytes or disk reads for one turn. */
export function hasLongCompares(store: Store, request: TxnRequest, bounds: ReadBounds): boolean {
  const guards = collectCompares(request);
  let keys = 0;
  let rows = 0;
  for (const guard of guards) {
    const { all, dead } = store.read.countVisited(keyRange(guard.key, guard.rangeEnd));
    keys += all;
    if (keys >= bounds.singleStepKeysMax) return true;
    if (readsRows(guard)) rows += all - dead;
  }
  if (rows <= rowsPerStep) return false;

  // The index does not know the size of a row.
  let bytes = 0;
  const fits = (version: KeyVersion): boolean => {
    if (store.rows.mayWait(version.modified, version.sub)) return false;
    bytes += store.read.rowOf(version).length;
    return bytes <= bounds.singleStepBytesMax;
  };
  return guards
    .filter(readsRows)
    .some(({ key, rangeEnd }) => store.read.every(keyRange(key, rangeEnd), fits) === false);
}

export class LongCompares {
  readonly #guards: readonly Compare[];
  #store: Store | undefined;
  /** The scans of the compares begun so far. Only the last one may have keys left. */
  #scans: Scan[] = [];
  #revision = 0;
  /** The cursor's positions are the keys of all compares. */
  #cursor: RowCursor | undefined;
  readonly #hasWantedRows: boolean;

  /** @param hasWantedRows the compares are short, and their rows were asked for. */
  constructor(request: TxnRequest, hasWantedRows = false) {
    this.#hasWantedRows = hasWantedRows;
    this.#guards = collectCompares(request);
  }

  /**
   * Call it in every turn, or as soon as its rows are fetched: it also reads all changes since the
   * last call.
   * @param store the present store. After a snapshot it is another one, and checking starts again.
   * @returns the compare results for the present revision, after the last step.
   */
  step(store: Store, bounds: StepBounds): CompareResults | undefined {
    if (store === this.#store && this.#cursor !== undefined) {
      this.#catchUp(store);
    } else {
      this.#scans = [];
      this.#cursor = store.rows.cursor((list) => this.#listKeys(store, list));
    }
    this.#store = store;
    this.#revision = store.revision;

    const cursor = this.#cursor;
    cursor.beginStep(bounds);
    while (!cursor.isStepOver) {
      const scan = this.#openScan(store, cursor);
      if (scan === undefined) {
        return {
          revision: store.revision,
          compares: this.#scans.map(({ compareResult }) => compareResult),
        };
      }
      scan.advance();
      // A compare counts as a row, even if it has no key.
      cursor.count(0);
    }
    return undefined;
  }

  #listKeys(store: Store, list: ListRow): void {
    const nextKey = this.#scans.at(-1)?.nextKey;
    const finishedCount = nextKey === undefined ? this.#scans.length : this.#scans.length - 1;
    const guards = this.#guards.slice(finishedCount);
    let hasSpace = !this.#hasWantedRows && guards.some(readsRows);

    for (const [at, guard] of guards.entries()) {
      if (!hasSpace) return;
      const { from, to } = keyRange(guard.key, guard.rangeEnd);
      const range = { from: at === 0 && nextKey !== undefined ? fromLatin1(nextKey) : from, to };
      store.read.visitVersions(range, (_, version) => {
        hasSpace = list(readsRows(guard) ? version : undefined);
        return hasSpace;
      });
    }
  }

  #catchUp(store: Store): void {
    const since = { revision: this.#revision, rowsMax: Number.POSITIVE_INFINITY };
    for (const key of store.read.keysPutAfter(since) ?? []) {
      for (const scan of this.#scans) scan.onPut(key);
    }
  }

  #openScan(store: Store, cursor: RowCursor): Scan | undefined {
    const last = this.#scans.at(-1);
    if (last?.nextKey !== undefined) return last;

    const guard = this.#guards[this.#scans.length];
    if (guard === undefined) return undefined;
    const scan = new Scan(store, guard, cursor);
    this.#scans.push(scan);
    return scan;
  }
}

/** The check of one compare. Keys are in latin1. */
class Scan {
  readonly #store: Store;
  readonly #guard: Compare;
  readonly #cursor: RowCursor;
  readonly #interval: Interval;
  readonly #failedKeys = new Set<string>();
  #hasMoreFailedKeys = false;
  /** The key at which the check continues, or undefined when it is done. */
  nextKey: string | undefined;

  constructor(store: Store, guard: Compare, cursor: RowCursor) {
    this.#cursor = cursor;
    this.#store = store;
    this.#guard = guard;
    this.#interval = spanToInterval(guard);
    this.nextKey = this.#interval.from;
  }

  get compareResult(): CompareResult {
    return { failed: [...this.#failedKeys].map(fromLatin1), isComplete: !this.#hasMoreFailedKeys };
  }

  advance(): void {
    const cursor = this.#cursor;
    if (this.nextKey === undefined) return;

    const from = fromLatin1(this.nextKey);
    const { to } = keyRange(this.#guard.key, this.#guard.rangeEnd);
    this.nextKey = undefined;
    this.#store.read.visitVersions({ from, to }, (key, version) => {
      if (cursor.isStepOver) {
        this.nextKey = key();
        return false;
      }
      cursor.advance();
      if (version !== undefined && !this.#passes(version)) this.#fail(key());
      return !this.#hasMoreFailedKeys;
    });
  }

  onPut(key: string): void {
    if (!contains(this.#interval, key)) return;
    const version = this.#store.read.version(fromLatin1(key));
    if (version === undefined || holdsFor(this.#store, this.#guard, version)) {
      this.#failedKeys.delete(key);
    } else {
      this.#fail(key);
    }
  }

  #passes(version: KeyVersion): boolean {
    if (!readsRows(this.#guard)) return holdsFor(this.#store, this.#guard, version);
    return holdsForRow(this.#guard, this.#cursor.read(version.modified, version.sub));
  }

  #fail(key: string): void {
    if (this.#failedKeys.size < failedKeysMax) {
      this.#failedKeys.add(key);
    } else if (!this.#failedKeys.has(key)) {
      this.#hasMoreFailedKeys = true;
      this.nextKey = undefined;
      this.#cursor.skipListed();
    }
  }
}
