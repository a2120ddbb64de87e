// Puts and deletes at one main revision, each with the next sub revision. Every change is visible
// at once, but since a store has a single thread, only the transaction itself can see an
// intermediate state.

import { assert } from "../../base/assert.ts";
import { type LeaseId, noLease, Revision } from "../../base/brand.ts";
import { type ByteSpan, spanOf } from "../../base/bytes.ts";
import { type KeyValueSpans, rowValue, toKeyValueSpans } from "../../protocol/proto/row.ts";
import type { SlotList } from "./deletedKeys.ts";
import { latestRevision } from "./index/deadChunks.ts";
import type { KeyVersion } from "./index/keyHistory.ts";
import { noKey } from "./index/keyTable.ts";
import type { KeyBounds } from "./index/sortedKeys.ts";
import type { PreviousRows } from "./queries/previousRows.ts";
import { PlacedChange } from "./rows/placedChange.ts";
import { copyOverheadBytes, RowCopy } from "./rows/rowCopy.ts";
import { TombstoneRun } from "./rows/tombstoneRun.ts";
import type { Change, LongChange, StoreState } from "./state.ts";

/** Deleting fewer keys one by one is faster than setting up a long deletion. */
const runKeysMin = 16;

/** Each store has one, which is reused for every transaction: `begin`, changes, `end`. */
export class WriteTxn {
  readonly #state: StoreState;
  #open = false;
  #revisionAtBegin = 0;
  #nextSubRevision = 0;
  #changes: Change[] | undefined = undefined;
  #unlisted: LongChange["unlisted"][number][] = [];

  constructor(state: StoreState) {
    this.#state = state;
  }

  begin(): void {
    assert(!this.#open, "one transaction at a time");
    this.#open = true;
    this.#revisionAtBegin = this.#state.revision;
    this.#nextSubRevision = 0;
    this.#changes = this.#state.sinks.length === 0 ? undefined : [];
  }

  /** The revision of the transaction's changes, or the previous revision if it has none. */
  get revision(): Revision {
    return Revision(this.#state.revision);
  }

  get nextSub(): number {
    return this.#nextSubRevision;
  }

  get changed(): boolean {
    return this.#nextSubRevision > 0;
  }

  /**
   * @param pair is copied. Its key must not be empty.
   * @param lease must exist, or be `noLease`.
   */
  put(pair: KeyValueSpans, lease: LeaseId): void {
    const state = this.#state;
    const { index } = state;
    const sub = this.#nextSubRevision;
    const slot = this.#recordPut(pair.key, pair.value.to - pair.value.from, lease);

    const place = state.writer.put(index.lastPut, pair, lease);
    state.rows.recent.append(state.revision, sub, place);
    if (state.hasDigest) state.digestRow(place);
    this.#changes?.push(new PlacedChange("put", index.text(slot), place));
  }

  /**
   * Puts a key again with its present value. While much waits for the engine, the value is not
   * copied before its row is written.
   */
  copy(key: Uint8Array, { modified, sub: fromSub }: KeyVersion, lease: LeaseId): void {
    const state = this.#state;
    const { index, rows } = state;
    const isBehind = rows.recent.pendingBytes > state.copyBytesMax();
    const source = isBehind ? rows.findValueSource(modified, fromSub) : undefined;
    if (source === undefined || source.valueBytes <= copyOverheadBytes) {
      this.put(toKeyValueSpans(key, rowValue(rows.read(modified, fromSub))), lease);
      return;
    }

    const sub = this.#nextSubRevision;
    const slot = this.#recordPut(spanOf(key), source.valueBytes, lease);
    const text = index.text(slot);
    const copy = new RowCopy({ head: index.lastPut, sub, key: text, lease, source });
    rows.recent.appendCopy(state.revision, sub, copy);
    if (state.hasDigest) state.digestRow(copy.build());
    this.#unlisted.push({ first: text, last: text });
  }

  /** Records a put everywhere except in the rows, and returns the slot of its key. */
  #recordPut(key: ByteSpan, valueBytes: number, lease: LeaseId): number {
    const state = this.#state;
    const { index, leases, quotas } = state;
    const main = this.#revisionAtBegin + 1;
    state.countWork();
    state.counters.puts++;
    state.counters.putBytes += key.to - key.from + valueBytes;

    const slot = index.put(key, main, this.#nextSubRevision);
    this.#nextSubRevision++;
    if (!quotas.isEmpty) quotas.onPut(key, valueBytes, index.lastPut.version === 1);
    state.revision = main;
    if (lease !== noLease) leases.attach(lease, slot);
    else if (leases.attachedCount > 0) leases.detach(slot);
    return slot;
  }

  /** Call it directly before a put whose caller wants the previous row. */
  notePrevious(key: Uint8Array, previous: PreviousRows): void {
    const { index } = this.#state;
    const slot = index.find(spanOf(key));
    if (slot === noKey || !index.isAlive(slot)) return;
    previous.add(this.#state, slot, {
      main: this.#revisionAtBegin + 1,
      sub: this.#nextSubRevision,
    });
  }

  /**
   * Deletes the existing keys of a range, in their order.
   *
   * @param deleted if set, receives the previous rows.
   * @returns the number of deleted keys.
   */
  deleteRange(range: KeyBounds, deleted?: PreviousRows): number {
    const { counters, index, longDeletes } = this.#state;
    counters.deletes++;
    const count = index.countAlive(range);
    if (count === 0) return 0;

    // Many short deletions in one transaction add up to a long one.
    const { keysMin } = longDeletes;
    const isLongTxn = this.#nextSubRevision + count >= keysMin;
    if (isLongTxn && count >= Math.min(keysMin, runKeysMin)) {
      const first = { main: this.#revisionAtBegin + 1, sub: this.#nextSubRevision };
      return this.#deleteLong(index.endAll(range, first, count), deleted);
    }

    const liveSlots: number[] = [];
    index.visitSince(range, latestRevision, (slot) => {
      if (index.isAlive(slot)) liveSlots.push(slot);
      return liveSlots.length < count;
    });
    for (const slot of liveSlots) this.#delete(slot, deleted);
    return liveSlots.length;
  }

  /**
   * Deletes existing keys by their slots, in the order of keys.
   * @param slots in any order; the call sorts them.
   */
  deleteSlots(slots: Uint32Array): void {
    const { counters, index, longDeletes } = this.#state;
    counters.deletes += slots.length;
    if (slots.length >= longDeletes.keysMin) {
      const first = { main: this.#revisionAtBegin + 1, sub: this.#nextSubRevision };
      this.#deleteLong(index.deleteMany(slots, first), undefined);
      return;
    }

    index.sort(slots);
    for (const slot of slots) this.#delete(slot, undefined);
  }

  /**
   * Deletes one key.
   * @returns the number of deleted keys, 0 or 1.
   */
  deleteKey(key: Uint8Array, deleted?: PreviousRows): number {
    const { counters, index } = this.#state;
    counters.deletes++;
    const slot = index.find(spanOf(key));
    if (slot === noKey || !index.isAlive(slot)) return 0;
    this.#delete(slot, deleted);
    return 1;
  }

  /**
   * Completes the transaction and reports its changes.
   * @returns the store's revision.
   */
  end(): Revision {
    assert(this.#open, "a transaction ends once");
    this.#open = false;
    const changes = this.#changes;
    this.#changes = undefined;
    if (this.#nextSubRevision > 1) this.#state.counters.txns++;

    if (this.#nextSubRevision > 0 && changes !== undefined) {
      const revision = Revision(this.#state.revision);
      const unlisted = this.#unlisted;
      for (const sink of this.#state.sinks) {
        if (unlisted.length > 0) sink.onLongChange(revision, { changes, unlisted });
        else sink.onChanges(revision, changes);
      }
    }

    if (this.#unlisted.length > 0) this.#unlisted = [];
    return Revision(this.#state.revision);
  }

  /**
   * @param slots slots that the index has marked as deleted.
   * @returns their number.
   */
  #deleteLong(slots: SlotList, deleted: PreviousRows | undefined): number {
    const state = this.#state;
    const { index } = state;
    const main = this.#revisionAtBegin + 1;
    const sub = this.#nextSubRevision;
    const count = slots.length;

    deleted?.addLong(state, slots, { main, sub });
    this.#nextSubRevision += count;
    const first = slots.at(0);
    const last = slots.at(count - 1);
    if (!state.quotas.isEmpty) state.quotas.onLongDelete(slots);
    this.#unlisted.push({ first: index.text(first), last: index.text(last) });

    state.revision = main;
    const run = new TombstoneRun(slots, main, (slot) => index.key(slot));
    state.rows.recent.appendRun(main, sub, run);
    if (state.hasDigest) state.digestRun({ main, sub, count });
    return count;
  }

  #delete(slot: number, deleted: PreviousRows | undefined): void {
    const state = this.#state;
    const { index, leases } = state;
    const main = this.#revisionAtBegin + 1;
    const sub = this.#nextSubRevision;
    this.#nextSubRevision++;

    deleted?.add(state, slot, { main, sub });
    state.countWork();
    index.tombstone(slot, main, sub);
    if (!state.quotas.isEmpty) state.quotas.onDelete(index.key(slot));

    const place = state.writer.tombstone(index.key(slot), main);
    state.revision = main;
    state.rows.recent.append(main, sub, place);
    if (state.hasDigest) state.digestRow(place);
    if (leases.attachedCount > 0) leases.detach(slot);
    this.#changes?.push(new PlacedChange("delete", index.text(slot), place));
  }
}
