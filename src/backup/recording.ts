// Records one period: stores segments at short intervals, takes snapshots and applies retention.
import { once, setMaxListeners } from "node:events";
import { EtcdError } from "../base/errors.ts";
import { Backoff } from "../client/connection/retry.ts";
import { laggingBackupWatchId } from "../protocol/backupWatch.ts";
import { listPeriodFiles } from "./archive.ts";
import type { ArchiveWriter, PeriodsChange } from "./archiveWriter.ts";
import { type BundleSource, BundleWriter } from "./bundles.ts";
import { ChangeBuffer, type SegmentContent } from "./changeBuffer.ts";
import type { Runtime } from "./clocks.ts";
import { Follower, HistoryGap } from "./follower.ts";
import {
  endTimeOf,
  type OutdatedReason,
  type Period,
  type Position,
  type SnapshotRecord,
  snapshotName,
} from "./format.ts";
import { findReleases, withoutHolds } from "./holds.ts";
import { lagMsMax } from "./lag.ts";
import { Presence } from "./presence.ts";
import { type Retention, retainedPeriods, unneededFiles } from "./retention.ts";
import {
  downloadSnapshot,
  namingScratchDirectory,
  type OnTransfer,
  openScratchFile,
  uploadSnapshot,
} from "./snapshots.ts";
import type { Head, Source } from "./source.ts";
import type { Timeline } from "./timeline.ts";
import { WatchSignal } from "./watchSignal.ts";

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
/** The longest time for which a replaced snapshot stays only for the sake of slow readers. */
const graceMsMax = 3_600_000;
/** The CAs are outdated once their update has failed for this many flush intervals. */
const failedBundleIntervalsMax = 2;
const stopListenersMax = 32;

export interface BackupSettings extends Retention {
  readonly flushIntervalMs: number;
  /** How often a manifest is stored while nothing is written. */
  readonly idleIntervalMs: number;
  readonly snapshotIntervalMs: number;
  /** Holds one snapshot while it is being stored. */
  readonly scratchDirectory: string;
}

export interface RecordingOptions {
  readonly source: Source;
  readonly writer: ArchiveWriter;
  readonly settings: BackupSettings;
  readonly timeline: Timeline;
  /** Provides the CAs, or explains why those in the backup are not updated. */
  readonly bundleSource: BundleSource | OutdatedReason | undefined;
  readonly onTransfer: OnTransfer;
  /** Called after each flush. The period has every write before this time. */
  readonly onFlushed: (confirmedMs: number) => void;
  readonly onSnapshot: (snapshot: SnapshotRecord, reason: string) => void;
  /** Reports a failed step, which is repeated unless this throws. */
  readonly onError: (error: unknown) => void;
}

const changingLast =
  (change: (period: Period) => Partial<Period>): PeriodsChange =>
  (periods) =>
    periods.map((one, at) => (at < periods.length - 1 ? one : { ...one, ...change(one) }));

const unchanged: PeriodsChange = (periods) => periods;

export class Recording {
  readonly #options: RecordingOptions;
  readonly #writer: ArchiveWriter;
  readonly #runtime: Runtime;
  readonly #buffer: ChangeBuffer;
  readonly #follower: Follower;
  readonly #lagSignal: WatchSignal;

  /** Ends all loops. */
  readonly #stop = new AbortController();
  /** Serializes the calls of the writer. */
  #writing: Promise<unknown> = Promise.resolve();
  /** The content that was taken from the buffer, but is not yet stored. */
  #unstored: SegmentContent | undefined;
  /** The ends of the segments that were stored since the running snapshot began. */
  #endsDuringSnapshot: Position[] | undefined;
  #hasMissingFiles = false;
  /** The uptime at which a snapshot first failed. */
  #snapshotFailedMs = Infinity;
  /** Until this uptime, a flush without new writes stores nothing. */
  #manifestDueMs = 0;
  /** The recorded time at which this process last found the stored CAs to be current. */
  #bundleTimeMs: number | undefined;
  /** The recorded time since which updates of the CAs have failed. */
  #bundleFailedMs = Infinity;

  constructor(options: RecordingOptions) {
    const { source, writer, onError } = options;
    // Each loop and each of its requests listens.
    setMaxListeners(stopListenersMax, this.#stop.signal);
    this.#options = options;
    this.#runtime = options.source.runtime;
    this.#writer = writer;

    const leaseTtl: Source["leaseTtl"] = (id) =>
      source.leaseTtl(id).catch((error: unknown) => {
        if (!this.#stop.signal.aborted) onError(error);
        throw error;
      });
    this.#buffer = new ChangeBuffer({ leaseTtl }, writer.period.end);
    this.#lagSignal = new WatchSignal(source.channel, laggingBackupWatchId);
    this.#follower = new Follower({
      source,
      buffer: this.#buffer,
      period: () => writer.period,
      onHead: (head) => this.#lagSignal.update(this.#isFarBehind(head)),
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
    this.#lagSignal.close();

    const [failure] = failures;
    if (failure instanceof HistoryGap) await this.#flush();
    if (failure !== undefined) throw failure;

    this.#writer.announceStop();
    await this.#flush(unchanged);
  }

  /** The first snapshot of a period may take any time, unless it fails. */
  #isFarBehind({ revision, sentMs }: Head): boolean {
    const { period } = this.#writer;
    const limitMs = lagMsMax(this.#options.settings.idleIntervalMs);
    if (revision > period.end.revision && sentMs - endTimeOf(period) > limitMs) return true;

    const failingMs = this.#runtime.uptimeMs() - this.#snapshotFailedMs;
    return period.snapshots.length === 0 && failingMs > limitMs;
  }

  async #stopAfter(signal: AbortSignal): Promise<void> {
    const stop = this.#stop;
    const either = AbortSignal.any([signal, stop.signal]);
    if (!either.aborted) await once(either, "abort");
    if (!stop.signal.aborted) await this.#catchUpBriefly({ untilFull: false });
    stop.abort();
  }

  async #catchUpBriefly(options: { readonly untilFull: boolean }): Promise<boolean> {
    try {
      return await this.#follower.catchUp(AbortSignal.timeout(catchUpTimeoutMs), options);
    } catch (error) {
      // The follower reports an unavailable cluster. What was received must be stored anyway.
      if (!(error instanceof EtcdError)) throw error;
      return false;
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
      const nextMs = this.#runtime.uptimeMs() + this.#options.settings.flushIntervalMs;
      // The cluster may be lost, so the last time at which it responded is stored at once.
      if (!(await this.#catchUpBriefly({ untilFull: true }))) this.#manifestDueMs = 0;
      await this.#attempt(() => this.#flush());
      await this.#runtime.pause(Math.max(0, nextMs - this.#runtime.uptimeMs()), signal);
    }
  }

  async #flushFullBuffer(): Promise<void> {
    const { signal } = this.#stop;
    const backoff = new Backoff();
    while (this.#buffer.isFull && !signal.aborted) {
      if (!(await this.#attempt(() => this.#flush()))) {
        await this.#runtime.pause(backoff.failed(), signal);
      }
    }
  }

  /** Stores the buffer, and then a manifest if one is needed or `change` is given. */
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
    const { end } = content;
    if (change || this.#needsManifest(end)) {
      const { idleIntervalMs, flushIntervalMs } = this.#options.settings;
      const { historyId } = this.#follower;
      const withStatus = changingLast((period) => ({
        historyId,
        bundleTimeMs: this.#bundleTimeMs ?? period.bundleTimeMs,
        bundleOutdated: this.#findOutdatedReason(end.confirmedMs),
      }));
      const startMs = this.#runtime.uptimeMs();

      this.#unstored = content;
      await writer.append(content, (periods) => (change ?? unchanged)(withStatus(periods)));
      const ends = this.#endsDuringSnapshot;
      if (ends?.at(-1)?.segment !== end.segment) ends?.push(end);
      this.#manifestDueMs = startMs + idleIntervalMs - flushIntervalMs / 2;
    }

    this.#unstored = undefined;
    this.#options.onFlushed(end.confirmedMs);
  }

  #needsManifest({ segment, confirmedMs }: Position): boolean {
    const { isUpToDate, period } = this.#writer;
    if (this.#unstored !== undefined || segment > period.end.segment) return true;
    if (!isUpToDate || this.#follower.historyId !== period.historyId) return true;
    if (this.#findOutdatedReason(confirmedMs) !== period.bundleOutdated) return true;
    return (
      confirmedMs !== period.end.confirmedMs && this.#runtime.uptimeMs() >= this.#manifestDueMs
    );
  }

  /** A lost cluster revokes nothing, so a failure counts only while the cluster responds. */
  #findOutdatedReason(confirmedMs: number): OutdatedReason | undefined {
    const { bundleSource, settings } = this.#options;
    if (typeof bundleSource !== "function") return bundleSource;

    const failingMs = confirmedMs - this.#bundleFailedMs;
    if (failingMs > failedBundleIntervalsMax * settings.flushIntervalMs) return "unavailable";
    return this.#bundleTimeMs === undefined ? this.#writer.period.bundleOutdated : undefined;
  }

  /** Snapshots and removals alternate, so a snapshot that is being stored is never removed. */
  async #maintain(): Promise<void> {
    const { settings, bundleSource } = this.#options;
    const { signal } = this.#stop;
    const writer = this.#writer;
    const bundles = typeof bundleSource === "function" && new BundleWriter(bundleSource);
    const presence = new Presence(this.#options.source);
    let inventoryDueMs = 0;
    let releasesDueMs = 0;
    let snapshotAllowedMs = 0;

    const step = async (): Promise<void> => {
      if (this.#runtime.uptimeMs() >= releasesDueMs) {
        if (await this.#applyReleases()) inventoryDueMs = 0;
        releasesDueMs = this.#runtime.uptimeMs() + settings.idleIntervalMs;
      }

      const hasExpired = this.#retainedPeriods() !== writer.manifest.periods;
      if (hasExpired || writer.hasLostFiles || this.#runtime.uptimeMs() >= inventoryDueMs) {
        await this.#takeInventory();
        inventoryDueMs = this.#runtime.uptimeMs() + inventoryIntervalMs;
      }

      const auth = await this.#options.source.auth(signal);
      const configVersion = await this.#options.source.configVersion(signal);
      const reason = this.#snapshotReason(auth.version, configVersion);
      const startMs = this.#runtime.uptimeMs();
      if (reason === undefined || startMs < snapshotAllowedMs) return;

      // An inventory follows even a failed snapshot, which may leave a file behind.
      inventoryDueMs = 0;
      try {
        await this.#takeSnapshot(auth, configVersion, reason);
      } catch (error) {
        this.#snapshotFailedMs = Math.min(this.#snapshotFailedMs, this.#runtime.uptimeMs());
        throw namingScratchDirectory(error, settings.scratchDirectory);
      } finally {
        snapshotAllowedMs =
          this.#runtime.uptimeMs() + (this.#runtime.uptimeMs() - startMs) * snapshotPauseFactor;
      }
    };

    while (!signal.aborted) {
      const isDone = await this.#attempt(step);
      if (bundles && !(await this.#attempt(() => this.#updateBundle(bundles)))) {
        this.#bundleFailedMs = Math.min(this.#bundleFailedMs, this.#options.timeline.nowMs());
      }
      const { snapshots, historyId } = writer.period;
      if (snapshots.length > 0) await presence.update(historyId, signal);

      const isUrgent = !isDone || inventoryDueMs === 0 || snapshots.length === 0;
      await this.#runtime.pause(
        Math.min(settings.flushIntervalMs, isUrgent ? 1_000 : Infinity),
        signal,
      );
    }
  }

  #retainedPeriods(): readonly Period[] {
    const { settings, timeline } = this.#options;
    const rules = { ...settings, graceMs: Math.min(graceMsMax, settings.snapshotIntervalMs) };
    const measureAgeMs = (timeMs: number): number => timeline.measuredAgeMs(timeMs);
    return retainedPeriods(this.#writer.manifest.periods, rules, measureAgeMs);
  }

  /** @returns whether an operator has released a period. */
  async #applyReleases(): Promise<boolean> {
    const writer = this.#writer;
    const released = await findReleases(writer.destination, writer.manifest);
    if (released.length === 0) return false;
    await this.#write(() => writer.commit(withoutHolds(writer.manifest.periods, released)));
    return true;
  }

  async #updateBundle(bundleWriter: BundleWriter): Promise<void> {
    const bundleTimeMs = this.#options.timeline.nowMs();
    const bundles = await bundleWriter.update(this.#writer, this.#writer.period);
    if (bundles !== undefined) {
      // A cluster that has replaced the recorded one may have other CAs.
      if (!(await this.#follower.catchUp(this.#stop.signal))) return;
      await this.#flush(changingLast(() => ({ bundles, bundleTimeMs })));
    }

    this.#bundleTimeMs = bundleTimeMs;
    this.#bundleFailedMs = Infinity;
  }

  #snapshotReason(authVersion: string, configVersion: number): string | undefined {
    const { snapshots, end } = this.#writer.period;
    const last = snapshots.at(-1);
    if (last === undefined) return "start of a period";
    if (this.#hasMissingFiles) return "files are missing from the destination";
    if (last.authVersion !== authVersion) return "users or roles changed";
    if ((last.configVersion ?? 0) < configVersion) return "settings or quotas changed";

    const { timeline, settings } = this.#options;
    if (timeline.measuredAgeMs(last.timeMs) >= settings.snapshotIntervalMs) return "scheduled";
    const isLarge =
      end.eventBytes - last.eventBytes > Math.max(last.bytes, eventBytesPerSnapshotMin);
    return isLarge ? "many changes" : undefined;
  }

  async #takeSnapshot(
    auth: { revision: number; version: string },
    configVersionMin: number,
    reason: string,
  ): Promise<void> {
    const { source, settings, onTransfer, onSnapshot } = this.#options;
    const { signal } = this.#stop;
    const writer = this.#writer;
    const file = await openScratchFile(settings.scratchDirectory);
    const start = writer.period.end;
    const ends = [start];
    this.#endsDuringSnapshot = ends;

    try {
      const transfer = { file, signal, onTransfer };
      const { authRevision, configVersion, ...found } = await downloadSnapshot(
        source.channel,
        transfer,
        source.nowMs,
      );

      const { revision, timeMs, bytes } = found;
      const lacksChanges = authRevision < auth.revision || configVersion < configVersionMin;
      if (revision < start.revision || lacksChanges) {
        // A restored cluster is reported as a gap instead.
        await this.#follower.catchUp(signal);
        throw new Error(`the member that sent a snapshot is behind, at revision ${revision}`);
      }

      // Catching up proves that the snapshot belongs to the recorded history.
      if (!(await this.#follower.catchUp(signal))) return;
      const name = snapshotName(writer.period.number, revision, timeMs);
      const sha256 = await uploadSnapshot(writer.destination, { name, bytes }, transfer);
      await this.#flush();

      const { end } = writer.period;
      if (end.revision < revision) {
        throw new Error(`the snapshot has a future revision, ${revision}`);
      }

      const nextSegment = (ends.findLast((end) => end.revision <= revision) ?? start).segment + 1;
      const { eventBytes } = end;
      const snapshot = {
        name,
        ...found,
        sha256,
        nextSegment,
        eventBytes,
        authVersion: auth.version,
        ...(configVersion > 0 && { configVersion }),
      };

      await this.#flush(changingLast(({ snapshots }) => ({ snapshots: [...snapshots, snapshot] })));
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
    this.#hasMissingFiles = [...listPeriodFiles(period, -1)].some((name) => !stored.has(name));
    if (this.#hasMissingFiles) return;

    // A commit after the listing proves that no other process can still record a listed snapshot.
    // No segment is stored before it, since the destination may be full.
    await this.#write(() => writer.commitRetention(this.#retainedPeriods()));
    for (const name of unneededFiles(writer.manifest, names)) {
      if (this.#stop.signal.aborted) return;
      await destination.remove(name);
    }
  }
}
