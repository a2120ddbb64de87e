// Records one period: stores segments at short intervals, takes snapshots and applies retention.
import { once, setMaxListeners } from "node:events";
import { EtcdError } from "../base/errors.ts";
import { Backoff, pause } from "../client/connection/retry.ts";
import { filesOf } from "./archive.ts";
import type { ArchiveWriter } from "./archiveWriter.ts";
import { ChangeBuffer, type SegmentContent } from "./changeBuffer.ts";
import { Follower, HistoryGap } from "./follower.ts";
import { type Period, type Position, type SnapshotRecord, snapshotName } from "./format.ts";
import { type Retention, retainedPeriods, unneededFiles } from "./retention.ts";
import {
  downloadSnapshot,
  namingScratchDirectory,
  type OnTransfer,
  openScratchFile,
  uploadSnapshot,
} from "./snapshots.ts";
import type { Source } from "./source.ts";

/** How long a flush waits for the watch to reach the cluster's revision. */
const catchUpTimeoutMs = 1_000;
/**
 * A snapshot is taken early when the events since the last one exceed both its size and this. That
 * limits the time of a restore and the size of its result.
 */
const eventBytesPerSnapshotMin = 256 << 20;
/** After a snapshot, the next one waits for this multiple of its duration, to limit the load. */
const snapshotPauseFactor = 4;
/** Interval at which the destination is checked for missing files. */
const inventoryIntervalMs = 3_600_000;
const stopListenersMax = 32;

export interface BackupSettings extends Retention {
  readonly flushIntervalMs: number;
  readonly snapshotIntervalMs: number;
  /** Holds one snapshot while it is being stored. */
  readonly scratchDirectory: string;
}

export interface RecordingOptions {
  readonly source: Source;
  readonly writer: ArchiveWriter;
  readonly settings: BackupSettings;
  readonly onTransfer: OnTransfer;
  readonly onStored: () => void;
  readonly onSnapshot: (snapshot: SnapshotRecord, reason: string) => void;
  /** Reports a failed step, which is repeated unless this throws. */
  readonly onError: (error: unknown) => void;
}

type PeriodsChange = (periods: readonly Period[]) => readonly Period[];

export class Recording {
  readonly #options: RecordingOptions;
  readonly #writer: ArchiveWriter;
  readonly #buffer: ChangeBuffer;
  readonly #follower: Follower;
  /** Ends all loops. */
  readonly #stop = new AbortController();
  /** Serializes the calls of the writer. */
  #writing: Promise<unknown> = Promise.resolve();
  /** Taken from the buffer, but not yet stored. */
  #unstored: SegmentContent | undefined;
  /** The ends of the segments that were stored since the running snapshot began. */
  #endsDuringSnapshot: Position[] | undefined;
  #hasMissingFiles = false;

  constructor(options: RecordingOptions) {
    const { source, writer, onError } = options;
    // Each loop and each of its requests listens.
    setMaxListeners(stopListenersMax, this.#stop.signal);
    this.#options = options;
    this.#writer = writer;
    this.#buffer = new ChangeBuffer(source, writer.period.end);
    this.#follower = new Follower({
      source,
      buffer: this.#buffer,
      clusterId: writer.period.clusterId,
      hasSnapshot: () => writer.period.snapshots.length > 0,
      whenFull: () => this.#flushFullBuffer(),
      onError,
    });
  }

  /**
   * Runs until the signal is aborted, and then stores the remaining changes.
   * @throws {HistoryGap} or what `onError` throws.
   */
  async run(signal: AbortSignal): Promise<void> {
    const stop = this.#stop;
    const failures: unknown[] = [];
    const loops = [
      this.#follower.watchChanges(stop.signal),
      this.#follower.watchHead(stop.signal),
      this.#flushPeriodically(),
      this.#maintain(),
      this.#stopAfter(signal),
    ].map((loop) =>
      loop.catch((error: unknown) => {
        failures.push(error);
        stop.abort();
      }),
    );
    await Promise.all(loops);
    const [failure] = failures;
    if (failure === undefined || failure instanceof HistoryGap) await this.#flush();
    if (failure !== undefined) throw failure;
  }

  async #stopAfter(signal: AbortSignal): Promise<void> {
    const stop = this.#stop;
    const either = AbortSignal.any([signal, stop.signal]);
    if (!either.aborted) await once(either, "abort");
    if (!stop.signal.aborted) await this.#catchUpBriefly({ untilFull: false });
    stop.abort();
  }

  async #catchUpBriefly(options: { readonly untilFull: boolean }): Promise<void> {
    try {
      await this.#follower.catchUp(AbortSignal.timeout(catchUpTimeoutMs), options);
    } catch (error) {
      // The follower reports an unavailable cluster. What was received must be stored anyway.
      if (!(error instanceof EtcdError)) throw error;
    }
  }

  /** @returns false if the step failed and may be repeated. */
  async #attempt(step: () => Promise<unknown>): Promise<boolean> {
    try {
      await step();
      return true;
    } catch (error) {
      if (error instanceof HistoryGap) throw error;
      if (!this.#stop.signal.aborted) this.#options.onError(error);
      return false;
    }
  }

  async #flushPeriodically(): Promise<void> {
    const { signal } = this.#stop;
    while (!signal.aborted) {
      const nextMs = performance.now() + this.#options.settings.flushIntervalMs;
      await this.#catchUpBriefly({ untilFull: true });
      await this.#attempt(() => this.#flush());
      await pause(Math.max(0, nextMs - performance.now()), signal);
    }
  }

  async #flushFullBuffer(): Promise<void> {
    const { signal } = this.#stop;
    const backoff = new Backoff();
    while (this.#buffer.isFull && !signal.aborted) {
      if (!(await this.#attempt(() => this.#flush()))) await pause(backoff.failed(), signal);
    }
  }

  /** Stores the buffer, and then a manifest if anything has changed or `change` is given. */
  #flush(change?: PeriodsChange): Promise<void> {
    return this.#write(async () => {
      if (this.#unstored !== undefined) await this.#store(this.#unstored, undefined);
      await this.#store(await this.#buffer.take(), change);
    });
  }

  #write(step: () => Promise<void>): Promise<void> {
    const written = this.#writing.then(step);
    this.#writing = written.catch(() => {});
    return written;
  }

  async #store(content: SegmentContent, change: PeriodsChange | undefined): Promise<void> {
    const writer = this.#writer;
    const { end, events } = content;
    const isChanged = events.length > 0 || end.confirmedMs !== writer.period.end.confirmedMs;
    this.#unstored = content;
    if (end.segment > writer.period.end.segment) {
      await writer.addSegment(content);
      this.#endsDuringSnapshot?.push(end);
    }
    const periods = [...writer.manifest.periods.slice(0, -1), { ...writer.period, end }];
    if (isChanged || change) await writer.commit(change?.(periods) ?? periods);
    this.#unstored = undefined;
    this.#options.onStored();
  }

  /** Snapshots and removals alternate, so a snapshot that is being stored is never removed. */
  async #maintain(): Promise<void> {
    const { settings } = this.#options;
    const { signal } = this.#stop;
    const writer = this.#writer;
    let inventoryDueMs = 0;
    let snapshotAllowedMs = 0;
    const step = async (): Promise<void> => {
      const { periods } = writer.manifest;
      const hasExpired = retainedPeriods(periods, settings, Date.now()) !== periods;
      if (hasExpired || writer.hasLostFiles || performance.now() >= inventoryDueMs) {
        await this.#takeInventory();
        inventoryDueMs = performance.now() + inventoryIntervalMs;
      }
      const auth = await this.#options.source.auth(signal);
      const reason = this.#snapshotReason(auth.version);
      const startMs = performance.now();
      if (reason === undefined || startMs < snapshotAllowedMs) return;
      // Also after a failure, which may leave a file behind.
      inventoryDueMs = 0;
      try {
        await this.#takeSnapshot(auth, reason);
      } catch (error) {
        throw namingScratchDirectory(error, settings.scratchDirectory);
      } finally {
        snapshotAllowedMs = performance.now() + (performance.now() - startMs) * snapshotPauseFactor;
      }
    };
    while (!signal.aborted) {
      const isDone = await this.#attempt(step);
      const isUrgent = !isDone || inventoryDueMs === 0 || writer.period.snapshots.length === 0;
      await pause(Math.min(settings.flushIntervalMs, isUrgent ? 1_000 : Infinity), signal);
    }
  }

  #snapshotReason(authVersion: string): string | undefined {
    const { snapshots, end } = this.#writer.period;
    const last = snapshots.at(-1);
    if (last === undefined) return "start of a period";
    if (this.#hasMissingFiles) return "files are missing from the destination";
    if (last.authVersion !== authVersion) return "users or roles changed";
    if (Date.now() - last.timeMs >= this.#options.settings.snapshotIntervalMs) return "scheduled";
    const isLarge =
      end.eventBytes - last.eventBytes > Math.max(last.bytes, eventBytesPerSnapshotMin);
    return isLarge ? "many changes" : undefined;
  }

  async #takeSnapshot(auth: { revision: number; version: string }, reason: string): Promise<void> {
    const { source, settings, onTransfer, onSnapshot } = this.#options;
    const { signal } = this.#stop;
    const writer = this.#writer;
    const file = await openScratchFile(settings.scratchDirectory);
    const start = writer.period.end;
    const ends = [start];
    this.#endsDuringSnapshot = ends;
    try {
      const transfer = { file, signal, onTransfer };
      const { authRevision, ...found } = await downloadSnapshot(source.channel, transfer);
      const { revision, timeMs, bytes } = found;
      if (revision < start.revision || authRevision < auth.revision) {
        // A restored cluster is reported as a gap instead.
        await this.#follower.catchUp(signal);
        throw new Error(`the member that sent a snapshot is behind, at revision ${revision}`);
      }
      // Proves that the snapshot belongs to the recorded history.
      if (!(await this.#follower.catchUp(signal))) return;
      const name = snapshotName(writer.period.number, revision, timeMs);
      const sha256 = await uploadSnapshot(writer.destination, { name, bytes }, transfer);
      await this.#flush();
      const { end } = writer.period;
      if (end.revision < revision)
        throw new Error(`the snapshot has a future revision, ${revision}`);
      const nextSegment = (ends.findLast((end) => end.revision <= revision) ?? start).segment + 1;
      const { eventBytes } = end;
      const snapshot = {
        name,
        ...found,
        sha256,
        nextSegment,
        eventBytes,
        authVersion: auth.version,
      };
      await this.#flush((periods) =>
        periods.map((period, at) =>
          at < periods.length - 1
            ? period
            : { ...period, snapshots: [...period.snapshots, snapshot] },
        ),
      );
      this.#hasMissingFiles = false;
      onSnapshot(snapshot, reason);
    } finally {
      this.#endsDuringSnapshot = undefined;
      await file.close();
    }
  }

  /** Removes what has expired, and notices if the latest state can no longer be restored. */
  async #takeInventory(): Promise<void> {
    const writer = this.#writer;
    const { destination, period } = writer;
    writer.hasLostFiles = false;
    const names = (await destination.list()).map(({ name }) => name);
    const stored = new Set(names);
    this.#hasMissingFiles = [...filesOf(period, -1)].some((name) => !stored.has(name));
    if (this.#hasMissingFiles) return;
    // A commit after the listing proves that no other process can still record a listed snapshot.
    // No segment is stored before it, since the destination may be full.
    await this.#write(() =>
      writer.commitRetention(
        retainedPeriods(writer.manifest.periods, this.#options.settings, Date.now()),
      ),
    );
    for (const name of unneededFiles(writer.manifest.periods, names)) {
      if (this.#stop.signal.aborted) return;
      await destination.remove(name);
    }
  }
}
