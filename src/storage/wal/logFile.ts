// Writes a log: one active segment, one write per batch, one sync for many batches.

import { unreachable } from "../../base/assert.ts";
import { errorCode, errorMessage } from "../../base/builtins.ts";
import type { Histogram } from "../../base/collections/histogram.ts";
import { isDiskFullError } from "../../base/fileError.ts";
import type { Clock, Log } from "../../base/ports.ts";
import { FillPolicy } from "./fillPolicy.ts";
import { LogFault } from "./log.ts";
import type { LogDisk, SegmentFile } from "./logDisk.ts";
import { type LogSummary, padToSector, type RecordBuilder } from "./record.ts";
import type { OpenSegment } from "./replay.ts";
import {
  encodeSegmentHead,
  type LogOwner,
  segmentHeadBytes,
  segmentName,
  segmentSeed,
} from "./segment.ts";
import { type SyncChoice, SyncMode } from "./syncMode.ts";

/** Each further segment is twice as long as the one before, up to the configured limit. */
export const firstSegmentBytes = 4 * 1024 * 1024;
/** Saves that may wait for a sync on the pool; one more blocks until the disk has caught up. */
export const syncWaitersMax = 1024;
/**
 * After `syncs` of this duration in a row, no operation may block the thread, until `recoverySyncs`
 * in a row were faster.
 */
export const lastingSlowness = { syncs: 3, syncMs: 250, recoverySyncs: 256 };

/** etcd's threshold for a warning. */
const slowSyncMs = 1_000;

export interface LogCounters {
  readonly syncSec: Histogram;
  readonly writeSec: Histogram;
  writtenBytes: number;
}

export interface LogFileOptions {
  readonly disk: LogDisk;
  readonly clock: Clock;
  readonly log: Log;
  readonly owner: LogOwner;
  /** 64 random bits for each new segment; they must be unpredictable. */
  readonly salt: () => bigint;
  /** Runs the function in a later turn. */
  readonly defer: (run: () => void) => void;
  readonly segmentBytesMax: number;
  readonly sync: SyncChoice;
  /** See `FillPolicy`. The simulator lowers it. */
  readonly largeSyncBytes?: number;
  /** If set, writes and syncs are measured, and a slow sync is logged. */
  readonly counters?: LogCounters;
}

export interface LogTail {
  /** The segments in ascending order; the last one is active. */
  readonly segments: readonly OpenSegment[];
  /** Number of the next batch, and its offset in the active segment. */
  readonly nextBatchNumber: number;
  readonly offset: number;
}

type Done = (error?: Error) => void;

export class LogFile {
  readonly #options: LogFileOptions;
  readonly #mode: SyncMode;
  #slowSyncsInRow = 0;
  #fastSyncsInRow = 0;
  #isSlow = false;
  readonly #fill: FillPolicy;

  /** The segments in ascending order; the last one is active. */
  readonly #segments: OpenSegment[];
  #active: OpenSegment;
  #offset: number;
  #nextBatchNumber: number;

  /** Highest batch number known to be synced; each batch records it, see replay.ts. */
  #syncedBatchNumber: number;
  #waiters: { readonly number: number; readonly done: Done }[] = [];
  /** A sync on the pool is in progress, or its callbacks are running. */
  #isSyncing = false;
  /** The last batch that this sync covers, and when it began. */
  #syncingBatchNumber = 0;
  #syncStartMs = 0;

  /** The active segment when the next one was last prepared, so that each gets only one attempt. */
  #lastPreparedAfterSegment = 0;
  #isPreparing = false;
  #isOutOfSpace = false;
  #fault: LogFault | undefined;

  constructor(options: LogFileOptions, tail: LogTail) {
    this.#options = options;
    this.#mode = new SyncMode(options.sync);
    this.#fill = new FillPolicy(options.largeSyncBytes);
    this.#segments = [...tail.segments];
    this.#active = requireLastSegment(this.#segments);
    this.#offset = tail.offset;
    this.#nextBatchNumber = tail.nextBatchNumber;
    this.#syncedBatchNumber = 0;
  }

  get active(): OpenSegment {
    return this.#active;
  }

  /** The disk has no space for the next segment. */
  get isOutOfSpace(): boolean {
    return this.#isOutOfSpace || this.isOutOfAppendSpace;
  }

  /** The disk has no space even for the rest of the active segment. */
  get isOutOfAppendSpace(): boolean {
    return this.#options.disk.isOutOfAppendSpace === true;
  }

  /** The fault of a failed write or sync. Nothing is written once it is set. */
  get fault(): LogFault | undefined {
    return this.#fault;
  }

  /** Retries an allocation that failed for lack of space. */
  checkSpace(): void {
    if (this.isOutOfSpace && !this.#isPreparing) this.#prepare();
  }

  segmentOf(sequence: number): OpenSegment {
    const first = this.#segments[0]?.sequence ?? 0;
    return this.#segments[sequence - first] ?? unreachable(`segment ${sequence} was dropped`);
  }

  /** An offset after which the segment has no records. */
  endOf(segment: OpenSegment): number {
    return segment === this.#active ? this.#offset : segment.file.bytes;
  }

  /** Whether a batch of `batchBytes`, without padding, fits into the active segment. */
  fits(batchBytes: number): boolean {
    return this.#offset + padToSector(batchBytes) <= this.#active.file.bytes;
  }

  /**
   * Writes a batch that fits.
   *
   * @param summary describes the log including this batch.
   * @returns its offset; undefined if the disk failed.
   */
  write(batch: RecordBuilder, summary: LogSummary): number | undefined {
    if (this.#fault) return undefined;

    batch.finish({ number: this.#nextBatchNumber, synced: this.#syncedBatchNumber, summary });
    const offset = this.#offset;
    const { clock, counters, disk, log } = this.#options;
    // On a slow disk, a change of segments would delay reads and renewals by several syncs.
    disk.setSlow?.(this.#isSlow, log);

    const startMs = clock.nowMs();
    const zeroBytes = this.#fill.onAppend(offset, batch.length, this.#isSyncing);

    try {
      if (zeroBytes > 0) {
        this.#active.file.writeParts([new Uint8Array(zeroBytes)], offset + batch.length);
      }
      const parts = batch.parts();
      if (parts === undefined) this.#active.file.write(batch.bytes, batch.length, offset);
      else this.#active.file.writeParts(parts, offset);
    } catch (error) {
      this.#fail(error);
      return undefined;
    }

    if (counters !== undefined) {
      counters.writeSec.observe((clock.nowMs() - startMs) / 1000);
      counters.writtenBytes += batch.length;
    }

    this.#nextBatchNumber++;
    this.#offset += batch.length;
    this.#prepareNext();
    return offset;
  }

  /**
   * Starts a new segment with space for `bytes` after its head. The old one is synced first:
   * recovery relies on it, and only one file at a time then has unsynced data.
   * @returns false if the disk failed.
   */
  rotate(bytes: number): boolean {
    if (!this.syncNow()) return false;

    const sequence = this.#active.sequence + 1;
    const name = segmentName(sequence);
    const { disk, owner, salt } = this.#options;
    const head = encodeSegmentHead({ owner, sequence, salt: salt() });
    const length = Math.max(this.#nextBytes(), segmentHeadBytes + padToSector(bytes));

    let file: SegmentFile;
    try {
      file = disk.create(name, head, length);
    } catch (error) {
      this.#fail(error, name);
      return false;
    }

    this.#active = { sequence, file, seed: segmentSeed(head) };
    this.#segments.push(this.#active);
    this.#fill.onNewSegment(file);
    this.#offset = segmentHeadBytes;
    return true;
  }

  /**
   * Makes everything written so far durable; blocks.
   * @returns false if the disk failed.
   */
  syncNow(): boolean {
    if (this.#fault) return false;

    const startMs = this.#options.clock.nowMs();
    this.#fill.onSync();
    try {
      this.#active.file.syncNow();
    } catch (error) {
      this.#fail(error);
      return false;
    }

    this.#observeSync(startMs);
    this.#syncedBatchNumber = this.#nextBatchNumber - 1;
    return true;
  }

  /**
   * Makes everything written so far durable: at once if the disk is fast, else on the pool.
   * @returns true if it is durable; else `done` is called in a later turn, in order.
   */
  sync(done: Done): boolean {
    if (this.#fault) return this.#reject(done);

    const mayBlock = this.#options.disk.isBackground !== true;
    if (this.#isSyncing) {
      this.#wait(done);
      if (mayBlock && this.#waiters.length >= syncWaitersMax) this.syncNow();
      return false;
    }

    if (mayBlock && this.#mode.next() === "inline") {
      if (this.#syncInline()) return true;
      return this.#reject(done);
    }

    this.#wait(done);
    this.#startSync();
    return false;
  }

  /** Like `sync`, for a save without a write: it only waits for earlier ones. */
  afterEarlier(done: Done): boolean {
    if (this.#fault) return this.#reject(done);
    if (!this.#isSyncing) return true;
    this.#wait(done);
    return false;
  }

  /** Removes the oldest segments as long as `isObsolete` is true, but never the active one. */
  dropOldest(isObsolete: (sequence: number) => boolean): void {
    const dropped: OpenSegment[] = [];
    for (const segment of this.#segments) {
      if (segment === this.#active || !isObsolete(segment.sequence)) break;
      dropped.push(segment);
    }
    this.#segments.splice(0, dropped.length);

    for (const { file } of dropped) {
      file.close();
      try {
        this.#options.disk.remove(file.name);
      } catch (error) {
        this.#options.log.warn("could not remove a log segment", {
          file: file.name,
          why: describeErrorCode(error),
        });
      }
    }
  }

  close(): void {
    for (const { file } of this.#segments) file.close();
    this.#options.disk.close();
  }

  #syncInline(): boolean {
    const { clock } = this.#options;
    const startedMs = clock.nowMs();
    if (!this.syncNow()) return false;
    this.#mode.measured(clock.nowMs() - startedMs);
    return true;
  }

  #wait(done: Done): void {
    this.#waiters.push({ number: this.#nextBatchNumber - 1, done });
  }

  #startSync(): void {
    this.#isSyncing = true;
    this.#syncingBatchNumber = this.#nextBatchNumber - 1;
    this.#syncStartMs = this.#options.clock.nowMs();
    this.#fill.onSync();
    this.#active.file.sync(this.#onSynced);
  }

  // A callback may save again. As long as `#isSyncing` is set, such a save only joins the waiters,
  // which keeps the order: 1. call all covered waiters, 2. start one sync for those that came
  // since.
  readonly #onSynced = (error: Error | undefined): void => {
    this.#observeSync(this.#syncStartMs);
    if (error !== undefined) this.#fail(error);
    if (!this.#fault) this.#completeWaiters();
    if (this.#fault) {
      this.#failWaiters();
      return;
    }

    this.#isSyncing = false;
    if (this.#waiters.length > 0) this.#startSync();
  };

  #completeWaiters(): void {
    this.#syncedBatchNumber = Math.max(this.#syncedBatchNumber, this.#syncingBatchNumber);
    let count = 0;
    for (const waiter of this.#waiters) {
      if (waiter.number > this.#syncedBatchNumber) break;
      count++;
    }
    for (const { done } of this.#waiters.splice(0, count)) done();
  }

  #observeSync(startMs: number): void {
    const { clock, counters } = this.#options;
    const tookMs = clock.nowMs() - startMs;
    this.#trackSlowness(tookMs >= lastingSlowness.syncMs);
    if (counters === undefined) return;

    counters.syncSec.observe(tookMs / 1000);
    if (tookMs > slowSyncMs) this.#logSlowSync(tookMs);
  }

  #trackSlowness(wasSlow: boolean): void {
    this.#slowSyncsInRow = wasSlow ? this.#slowSyncsInRow + 1 : 0;
    this.#fastSyncsInRow = wasSlow ? 0 : this.#fastSyncsInRow + 1;
    if (this.#slowSyncsInRow >= lastingSlowness.syncs) this.#isSlow = true;
    if (this.#fastSyncsInRow >= lastingSlowness.recoverySyncs) this.#isSlow = false;
  }

  #logSlowSync(tookMs: number): void {
    this.#options.log.warn("slow fdatasync", {
      took: `${Math.round(tookMs)}ms`,
      "expected-duration": `${slowSyncMs / 1000}s`,
    });
  }

  #failWaiters(): void {
    const fault = this.#fault;
    this.#isSyncing = false;
    for (const { done } of this.#waiters.splice(0)) done(fault);
  }

  #reject(done: Done): false {
    const fault = this.#fault;
    // Keep the order: waiters of the sync in progress fail first, when it ends.
    if (this.#isSyncing) this.#wait(done);
    else this.#options.defer(() => done(fault));
    return false;
  }

  // A write may be incomplete, and after a failed sync the page cache may show data that the disk
  // lost. Write nothing after either.
  #fail(error: unknown, file: string = this.#active.file.name): void {
    const code = describeErrorCode(error);
    const failure = isDiskFullError(error)
      ? ({ kind: "noSpace", file } as const)
      : ({ kind: "io", file, code } as const);
    this.#fault ??= new LogFault(failure, { cause: error });
  }

  #nextBytes(): number {
    const doubled = Math.max(firstSegmentBytes, this.#active.file.bytes * 2);
    return Math.min(this.#options.segmentBytesMax, doubled);
  }

  // Prepare the next segment early, to have it ready under load and to notice a full disk in time.
  // A log that stays within half of its first segment needs none.
  #prepareNext(): void {
    const { sequence, file } = this.#active;
    if (this.#lastPreparedAfterSegment === sequence) return;
    if (this.#offset < Math.min(file.bytes, firstSegmentBytes) / 2) return;
    this.#lastPreparedAfterSegment = sequence;
    this.#prepare();
  }

  #prepare(): void {
    const { disk, log } = this.#options;
    this.#isPreparing = true;
    disk.prepare(this.#nextBytes(), this.#fill.needsZeros, (error) => {
      this.#isPreparing = false;
      const wasOutOfSpace = this.#isOutOfSpace;
      this.#isOutOfSpace = isDiskFullError(error);

      if (this.#isOutOfSpace && !wasOutOfSpace) {
        log.warn("no space left on the disk for the log");
      } else if (error === undefined && wasOutOfSpace) {
        log.info("disk space for the log is available again");
      } else if (error !== undefined && !this.#isOutOfSpace) {
        log.warn("the next log segment could not be prepared", { why: describeErrorCode(error) });
      }
    });
  }
}

/** The code of a system error, or its message. */
export function describeErrorCode(error: unknown): string {
  const code = errorCode(error);
  return typeof code === "string" ? code : errorMessage(error);
}

function requireLastSegment(segments: readonly OpenSegment[]): OpenSegment {
  const last = segments.at(-1);
  if (last === undefined) throw new LogFault({ kind: "missing" });
  return last;
}
