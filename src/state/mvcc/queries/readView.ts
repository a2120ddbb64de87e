// Queries of the store. `RangeSteps` evaluates ranges, except for the two fast paths here: a single
// key, and a plain list of current keys.

import type { LeaseId, Revision } from "../../../base/brand.ts";
import { copySpan, spanOf } from "../../../base/bytes.ts";
import { errCompacted, errFutureRevision } from "../../../base/errors.ts";
import { withoutValue } from "../../../protocol/proto/row.ts";
import type { UsageRequest } from "../../../protocol/usage/report.ts";
import { latestRevision } from "../index/deadChunks.ts";
import type { KeyVersion } from "../index/keyHistory.ts";
import { noKey } from "../index/keyTable.ts";
import type { KeyBounds } from "../index/sortedKeys.ts";
import type { ShortRow } from "../rows/rows.ts";
import type { StoreState } from "../state.ts";
import { type ChangesQuery, type FoundChanges, keyChanges } from "./keyChanges.ts";
import { buildKeyRow } from "./keyRows.ts";
import { keysPutAfter } from "./putKeys.ts";
import { isByKey, keyRange, passesFilters, type RangeQuery } from "./rangeQuery.ts";
import { RangeSteps } from "./rangeSteps.ts";
import type { ResponseBytes } from "./responseBytes.ts";
import type { RowSource } from "./rowSource.ts";
import { type UsageBounds, UsageScan } from "./usageScan.ts";

export interface RangeRows {
  readonly rows: readonly Uint8Array[];
  readonly more: boolean;
  readonly count: number;
}

/** The ranges are only computed while the store is cold. */
export interface RangesToRead {
  ranges(): readonly RangeQuery[];
}

const noRows: readonly Uint8Array[] = [];
const nothing: RangeRows = { rows: noRows, more: false, count: 0 };

export class ReadView {
  readonly #state: StoreState;

  constructor(state: StoreState) {
    this.#state = state;
  }

  /**
   * @param responseBytes measures the response. Without it, there is no size limit.
   * @throws {EtcdError} for a compacted or future revision, or if the response becomes too large.
   */
  range(query: RangeQuery, responseBytes?: ResponseBytes): RangeRows {
    const current = this.#state.revision;
    const rejection = this.rejectionAt(query.revision);
    if (rejection !== undefined) throw rejection;

    this.#state.counters.ranges++;
    this.#state.rows.attempt = responseBytes;

    const revision = query.revision <= 0 ? current : query.revision;
    if (query.rangeEnd.length === 0) return this.#readSingleKey(query, revision, responseBytes);
    const isPlainList =
      revision === current && (query.countOnly || (isByKey(query) && !query.keysOnly));
    if (isPlainList) return this.#listNow(query, responseBytes);

    const steps = this.steps(query, revision);
    return { rows: steps.readAtOnce(responseBytes), more: steps.more, count: steps.count };
  }

  /**
   * Reads a range in steps.
   * @param revision must not be compacted or in the future; the caller holds it.
   * @param subEnd see RangeSteps.
   */
  steps(query: RangeQuery, revision: number, subEnd?: number): RangeSteps {
    return new RangeSteps(this.#state, query, revision, subEnd);
  }

  /** Like `steps`, for a range that may be read repeatedly. */
  source(query: RangeQuery, revision: number, subEnd?: number): RowSource<RangeSteps> {
    // Within a transaction, it may need rows that later changes of the same revision replace.
    const heldRevision = subEnd === undefined ? revision : revision - 1;
    return {
      isLost: () => this.#state.isReplaced,
      hold: (response) => this.#state.holds.hold(heldRevision, response),
      open: () => this.steps(query, revision, subEnd),
    };
  }

  /** See `StateReader.wantRows`. */
  wantRows(read: RangesToRead, isAllowed?: (query: RangeQuery) => boolean): boolean {
    if (!this.#state.rows.isCold) return false;

    let mustFetch = false;
    for (const query of read.ranges()) {
      if (isAllowed?.(query) === false || this.rejectionAt(query.revision) !== undefined) continue;
      const revision = query.revision > 0 ? query.revision : this.#state.revision;
      if (this.steps(query, revision).wantRows()) mustFetch = true;
    }
    return mustFetch;
  }

  /** Counts the stored bytes by prefix in steps, at the current revision. */
  usage(request: UsageRequest, bounds: UsageBounds): UsageScan {
    return new UsageScan(this.#state, request, bounds);
  }

  /** Counts a range that is only read by `steps`. */
  noteRange(): void {
    this.#state.counters.ranges++;
  }

  /** Number of deleted keys that still have history, and of all keys in a range. */
  countDead(range: KeyBounds): { readonly dead: number; readonly all: number } {
    return this.#state.index.countDead(range);
  }

  /** Like `countDead`, for the keys that a read at a revision visits. Default: the current one. */
  countVisited(
    range: KeyBounds,
    revision = latestRevision,
  ): { readonly dead: number; readonly all: number } {
    return this.#state.index.countDead(range, revision);
  }

  /** Returns the error for a read at `revision`, if any. 0 or less means the current revision. */
  rejectionAt(revision: number): typeof errCompacted | undefined {
    if (revision > this.#state.revision) return errFutureRevision;
    if (revision > 0 && revision < this.#state.compacted) return errCompacted;
    return undefined;
  }

  /** Returns the row of a key (latin1) at an uncompacted revision, if the key existed then. */
  rowAt(key: string, revision: Revision): Uint8Array | undefined {
    const version = this.versionAt(key, revision);
    if (version === undefined) return undefined;

    this.#state.countWork();
    return this.#state.rows.readPrevious(version.modified, version.sub);
  }

  /** The version whose row `rowAt` returns. */
  versionAt(key: string, revision: number): KeyVersion | undefined {
    const { index } = this.#state;
    const slot = index.findText(key);
    return slot === noKey ? undefined : index.at(slot, revision);
  }

  /** Whether `rowAt` may wait for the disk. */
  mayWaitAt(key: string, revision: number): boolean {
    return this.#state.rows.isCold && this.#mayWaitFor(this.versionAt(key, revision));
  }

  /** Whether reading a key or range at once may wait for the disk. */
  mayWait({ key, rangeEnd, revision = 0 }: Pick<RangeQuery, "key"> & Partial<RangeQuery>): boolean {
    if (!this.#state.rows.isCold) return false;
    return (rangeEnd?.length ?? 0) > 0 || revision > 0 || this.#mayWaitFor(this.version(key));
  }

  /** Whether all living keys in a range pass a test; undefined if there is none. */
  every(range: KeyBounds, test: (version: KeyVersion) => boolean): boolean | undefined {
    const { index } = this.#state;
    let passed: boolean | undefined;
    index.visitSince(range, latestRevision, (slot) => {
      this.#state.countWork();
      const version = index.current(slot);
      if (version !== undefined) passed = test(version);
      return passed !== false;
    });
    return passed;
  }

  /**
   * Versions of up to `keysMax` keys at a revision, in ascending order.
   * @returns them, and the key at which to continue; undefined at the end.
   */
  someVersions(
    range: KeyBounds,
    { revision, keysMax }: { readonly revision: number; readonly keysMax: number },
  ): { readonly versions: readonly KeyVersion[]; readonly next: Uint8Array | undefined } {
    const { index } = this.#state;
    const versions: KeyVersion[] = [];
    let next: Uint8Array | undefined;
    let seen = 0;
    index.visitSince(range, revision, (slot) => {
      if (seen === keysMax) {
        next = copySpan(index.key(slot));
        return false;
      }

      seen++;
      const version = index.at(slot, revision);
      if (version !== undefined) versions.push(version);
      return true;
    });
    return { versions, next };
  }

  /** Visits keys (latin1) in order until `visit` returns false. A deleted key has no version. */
  visitKeys(
    range: KeyBounds,
    visit: (key: string, version: KeyVersion | undefined) => boolean,
  ): void {
    const { index } = this.#state;
    index.visit(range, (slot) => visit(index.text(slot), index.current(slot)));
  }

  /** Like `visitKeys`, but may omit deleted keys, and creates the text of a key only on request. */
  visitVersions(
    range: KeyBounds,
    visit: (key: () => string, version: KeyVersion | undefined) => boolean,
  ): void {
    const { index } = this.#state;
    index.visitSince(range, latestRevision, (slot) =>
      visit(() => index.text(slot), index.current(slot)),
    );
  }

  keyChanges(query: ChangesQuery): FoundChanges {
    return keyChanges(this.#state, query);
  }

  /** See putKeys.ts. */
  keysPutAfter(since: Parameters<typeof keysPutAfter>[1]): ReadonlySet<string> | undefined {
    return keysPutAfter(this.#state, since);
  }

  /** The last change of a key (latin1) up to a revision; `version` is 0 for a deletion. */
  lastChange(key: string, upTo: number): { revision: number; version: number } | undefined {
    const { index } = this.#state;
    const slot = index.findText(key);
    if (slot === noKey) return undefined;

    const put = index.at(slot, upTo);
    if (put !== undefined) return { revision: put.modified, version: put.version };
    const revision = index.lastDeletion(slot, upTo);
    return revision === undefined ? undefined : { revision, version: 0 };
  }

  /** Current version of a key; undefined if it does not exist. */
  version(key: Uint8Array): KeyVersion | undefined {
    const { index } = this.#state;
    const slot = index.find(spanOf(key));
    return slot === noKey ? undefined : index.current(slot);
  }

  rowOf(version: KeyVersion): Uint8Array {
    this.#state.countWork();
    return this.#state.rows.read(version.modified, version.sub);
  }

  /** The length of a key's present value; 0 if the key does not exist. */
  valueBytes(key: Uint8Array): number {
    const version = this.version(key);
    return version === undefined ? 0 : this.#state.rows.valueBytes(version.modified, version.sub);
  }

  /** See `Rows.peekShort`. */
  peekShort({ modified, sub }: KeyVersion, valueBytesMax: number): ShortRow | undefined {
    return this.#state.rows.peekShort(modified, sub, valueBytesMax);
  }

  readLease({ modified, sub }: KeyVersion): LeaseId {
    return this.#state.rows.lease(modified, sub);
  }

  #mayWaitFor(version: KeyVersion | undefined): boolean {
    return version !== undefined && this.#state.rows.mayWait(version.modified, version.sub);
  }

  #readSingleKey(query: RangeQuery, revision: number, responseBytes?: ResponseBytes): RangeRows {
    const { index, rows } = this.#state;
    const slot = index.find(spanOf(query.key));
    if (slot === noKey) return nothing;
    const version = index.at(slot, revision);
    if (version === undefined) return nothing;
    if (query.countOnly || !passesFilters(query, version)) {
      return { rows: noRows, more: false, count: 1 };
    }

    const read =
      buildKeyRow(this.#state, query, slot, version) ?? rows.read(version.modified, version.sub);
    const row = query.keysOnly ? withoutValue(read) : read;
    responseBytes?.add(row, read);
    return { rows: [row], more: false, count: 1 };
  }

  /** Counts or lists the current keys, without creating a version object for each. */
  #listNow(query: RangeQuery, responseBytes?: ResponseBytes): RangeRows {
    const { index, rows: source } = this.#state;
    const range = keyRange(query.key, query.rangeEnd);
    if (query.countOnly) return { ...nothing, count: index.countAlive(range) };

    const rowsMax = query.limit > 0 ? query.limit : Number.MAX_SAFE_INTEGER;
    const rows: Uint8Array[] = [];
    let more = false;
    index.visitSince(range, latestRevision, (slot) => {
      if (!index.isAlive(slot)) return true;
      more = rows.length === rowsMax;
      if (more) return false;

      this.#state.countWork();
      const row = source.read(index.main(slot), index.sub(slot));
      responseBytes?.add(row);
      rows.push(row);
      return true;
    });
    return { rows, more, count: more ? index.countAlive(range) : rows.length };
  }
}
