// Decides when a process may write to a destination that already has a backup.
//
// A process whose cluster continues the backup takes over when the writer fails to store a write,
// or misses its idle interval. A process whose cluster has another history takes over only if the
// writer is silent, because a writer that still makes progress has a cluster of its own.
import { EtcdError } from "../base/errors.ts";
import { pause } from "../client/connection/retry.ts";
import { type Archive, findArchive, manifestNumbers } from "./archive.ts";
import { type Clocks, processExists, sharesScope } from "./clocks.ts";
import type { Destination } from "./destination/destination.ts";
import { findGap, gapInHead, HistoryGap } from "./follower.ts";
import { endTimeOf, type Manifest, type Period, writerOf } from "./format.ts";
import type { Head, Source } from "./source.ts";
import { Timeline } from "./timeline.ts";

/** Added to the writer's intervals before another process takes over. */
const takeoverDelayMs = 2_000;
/** How long the storing of a manifest may take. */
const writeMsMax = 10_000;
/** The default flush interval. Releases without an idle interval write at each flush. */
const usualFlushIntervalMs = 5_000;

export interface StandbyOptions {
  readonly source: Source;
  readonly destination: Destination;
  readonly clocks: Clocks;
  readonly flushIntervalMs: number;
  /** The last manifest that this process wrote, if it has been the writer. */
  readonly written: Manifest | undefined;
  /** Called with each version of the backup. @throws to end the wait. */
  readonly onArchive: (archive: Archive | undefined, timeline: Timeline) => void;
  /** @throws {BackupError} if the cluster must not continue this backup at all. */
  readonly checkCluster: (manifest: Manifest, head: Head) => void;
  /** Every write before this recorded time is recoverable. */
  readonly onConfirmed: (timeMs: number) => void;
  /** @param conflict why the cluster is not backed up, if another one is. */
  readonly onWait: (conflict: string | undefined) => void;
  /** Reports a failed request to the cluster, which is repeated unless this throws. */
  readonly onError: (error: EtcdError) => void;
}

export interface Takeover {
  readonly archive: Archive | undefined;
  /** Why the last period cannot be continued. */
  readonly gap?: HistoryGap | undefined;
  /** Whether a process of another cluster had taken the destination from this one. */
  readonly isReclaim?: boolean;
}

export class Standby {
  readonly #options: StandbyOptions;
  /** Random, so that two waiting processes do not start together. */
  readonly #delayMs = takeoverDelayMs * (0.75 + Math.random() / 2);
  #archive: Archive | undefined;
  /** These times are uptimes. */
  #polledMs: number | undefined;
  #progressMs = 0;
  /** Since when the cluster has had a change that the backup lacks. */
  #behindSinceMs: number | undefined;
  /** How long the writer had been silent before the first poll. */
  #earlierSilenceMs = 0;
  #hasNewProgress = false;
  #isCompared = false;
  #isReachable = true;
  /** Whether the writer has been seen to back up this cluster. */
  #isPaired: boolean;
  #mayReclaim: boolean;
  #gap: HistoryGap | undefined;
  #conflict: string | undefined;

  constructor(options: StandbyOptions) {
    this.#options = options;
    this.#isPaired = this.#mayReclaim = options.written !== undefined;
  }

  /**
   * May be called again after it has thrown.
   * @returns undefined if the signal was aborted first.
   * @throws {BackupError | DestinationError}
   */
  async wait(signal: AbortSignal): Promise<Takeover | undefined> {
    const { flushIntervalMs, onError, onConfirmed } = this.#options;
    while (!signal.aborted) {
      if (this.#isPollDue()) await this.#poll();
      const archive = this.#archive;
      const period = archive?.manifest.periods.at(-1);
      if (archive === undefined || period === undefined) {
        this.#polledMs = undefined;
        return { archive };
      }
      try {
        const takeover = await this.#decide(archive, period, signal);
        if (takeover !== undefined) return takeover;
      } catch (error) {
        if (!(error instanceof EtcdError)) throw error;
        if (signal.aborted) break;
        this.#isReachable = this.#isCompared = false;
        onError(error);
      }
      if (this.#gap === undefined && this.#conflict === undefined) onConfirmed(endTimeOf(period));
      await pause(Math.min(flushIntervalMs, takeoverDelayMs / 2), signal);
    }
    return undefined;
  }

  get #nowMs(): number {
    return this.#options.clocks.uptimeMs();
  }

  get #idleIntervalMs(): number {
    const writer = this.#archive && writerOf(this.#archive.manifest);
    return writer?.idleIntervalMs ?? this.#options.flushIntervalMs;
  }

  /** While the backup has all writes, the destination is read only once per idle interval. */
  #isPollDue(): boolean {
    if (this.#polledMs === undefined) return true;
    if (this.#conflict !== undefined) return this.#nowMs - this.#polledMs >= this.#idleIntervalMs;
    const isIdle = this.#isReachable && !this.#gap && this.#behindSinceMs === undefined;
    return !isIdle || this.#nowMs - this.#progressMs >= this.#idleIntervalMs;
  }

  /** @returns whether the backup has changed. */
  async #poll(): Promise<boolean> {
    const { destination, clocks, written, onArchive } = this.#options;
    const previous = this.#archive;
    const startMs = this.#nowMs;
    const isSame = previous && (await manifestNumbers(destination))[0] === previous.manifestNumber;
    if (!isSame) {
      const archive = await findArchive(destination);
      const ageMsMax = this.#nowMs - (this.#polledMs ?? -Infinity) + writeMsMax;
      const timeline = new Timeline(clocks, archive?.manifest, ageMsMax);
      onArchive(archive, timeline);
      const writtenMs = archive && writerOf(archive.manifest)?.timeMs;
      const isFirst = previous === undefined && written === undefined;
      this.#earlierSilenceMs = isFirst ? timeline.nowMs() - (writtenMs ?? Infinity) : 0;
      this.#onChange(previous?.manifest.periods.at(-1), archive?.manifest.periods.at(-1));
      this.#archive = archive;
    }
    this.#polledMs = startMs;
    return !isSame;
  }

  #onChange(before: Period | undefined, after: Period | undefined): void {
    this.#progressMs = this.#nowMs;
    this.#isCompared = false;
    if (before === undefined || after === undefined) return;
    const isSamePeriod = before.number === after.number;
    if (!isSamePeriod) this.#gap = this.#conflict = undefined;
    if (!isSamePeriod || before.end.revision !== after.end.revision) {
      this.#behindSinceMs = undefined;
      this.#hasNewProgress = true;
    }
    this.#hasNewProgress ||= before.end.confirmedMs !== after.end.confirmedMs;
  }

  async #decide(
    archive: Archive,
    period: Period,
    signal: AbortSignal,
  ): Promise<Takeover | undefined> {
    const { source, checkCluster, onConfirmed, onWait } = this.#options;
    const head = await source.head(signal);
    // Only root may take a snapshot. Other users fail here, before anything is stored.
    const auth = await source.auth(signal);
    this.#isReachable = true;
    checkCluster(archive.manifest, head);
    const isNewlyCompared = !this.#isCompared || (!this.#gap && !!gapInHead(period, head));
    if (isNewlyCompared) await this.#compare(archive.manifest, period, head, signal);
    const gap = this.#gap;
    if (gap && (await this.#canReclaim(period, signal))) {
      // The other process is still writing.
      const latest = await findArchive(this.#options.destination);
      const isSame = latest?.manifest.writerId === archive.manifest.writerId;
      return isSame ? { archive: latest, gap, isReclaim: true } : undefined;
    }

    const hasAllKeys = !gap && head.revision === period.end.revision;
    if (hasAllKeys && this.#conflict === undefined) onConfirmed(head.sentMs);
    const isComplete = hasAllKeys && auth.version === period.snapshots.at(-1)?.authVersion;
    this.#behindSinceMs = isComplete ? undefined : (this.#behindSinceMs ?? this.#nowMs);
    if (this.#conflict !== undefined || !this.#isWriterGone(archive.manifest)) {
      onWait(this.#conflict);
    } else if (!isNewlyCompared) {
      this.#isCompared = false;
      return await this.#decide(archive, period, signal);
    } else if (!(await this.#poll())) {
      // Includes a segment that the writer stored without its manifest.
      const latest = await findArchive(this.#options.destination);
      if (latest?.manifestNumber === archive.manifestNumber) {
        return { archive: latest, gap: gap && this.#suspectingCopy(gap, latest.manifest) };
      }
    }
    return undefined;
  }

  /**
   * A copy of the cluster has the same history ID, and a compaction removes the revisions in which it
   * differs. Its backup process, however, usually runs on another host.
   */
  #suspectingCopy(gap: HistoryGap, manifest: Manifest): HistoryGap {
    if (gap.mayBeReset || writerOf(manifest)?.host === this.#options.clocks.host) return gap;
    return new HistoryGap(`${gap.message}, or the cluster was replaced by a copy`);
  }

  async #compare(manifest: Manifest, period: Period, head: Head, signal: AbortSignal) {
    const earlierGap = this.#gap;
    const gap = await findGap(this.#options.source, period, signal);
    const isIgnored =
      head.revision > period.end.revision &&
      this.#nowMs - (this.#behindSinceMs ?? Infinity) > takeoverDelayMs;
    if (this.#hasNewProgress) {
      const reason = gap ? earlierGap?.message : isIgnored && "it lacks this cluster's writes";
      this.#conflict = reason ? conflictText(manifest, reason) : undefined;
      this.#isPaired = !gap && !isIgnored;
    } else if (earlierGap && !gap) this.#conflict = undefined;
    if (!gap) this.#mayReclaim = false;
    this.#gap = gap;
    this.#hasNewProgress = false;
    this.#isCompared = true;
  }

  /** A cluster that is alive and continues what this process wrote was not reset after all. */
  async #canReclaim(period: Period, signal: AbortSignal): Promise<boolean> {
    const { source, written } = this.#options;
    const own = written?.periods.at(-1);
    this.#mayReclaim &&=
      own?.clusterId === period.clusterId &&
      period.reclaimedFrom !== written?.writerId &&
      (await findGap(source, own, signal)) === undefined;
    return this.#mayReclaim;
  }

  #isWriterGone(manifest: Manifest): boolean {
    const { clocks, flushIntervalMs, written } = this.#options;
    const writer = writerOf(manifest);
    if (writer?.isStopped || manifest.writerId === written?.writerId) return true;
    if (writer && sharesScope(clocks, writer) && !processExists(writer.pid)) return true;
    const silenceMs = this.#nowMs - this.#progressMs;
    const flushTimeoutMs = flushIntervalMs + this.#delayMs;
    if (writer === undefined) {
      if (this.#gap) return silenceMs >= Math.max(flushTimeoutMs, 2 * usualFlushIntervalMs);
      return written === undefined || silenceMs >= flushTimeoutMs;
    }
    const behindMs = Math.min(silenceMs, this.#nowMs - (this.#behindSinceMs ?? Infinity));
    if (this.#isPaired && !this.#gap && behindMs >= flushTimeoutMs) return true;
    const idleTimeoutMs =
      writer.idleIntervalMs + Math.min(flushIntervalMs, usualFlushIntervalMs) + this.#delayMs;
    if (silenceMs + this.#earlierSilenceMs < idleTimeoutMs) return false;
    return !this.#gap || silenceMs >= Math.min(flushTimeoutMs, idleTimeoutMs);
  }
}

function conflictText(manifest: Manifest, reason: string): string {
  const writer = writerOf(manifest);
  const other = writer ? `process ${writer.pid} on ${writer.host}` : "another process";
  return `${other} backs up a different cluster with it (${reason}). Use another destination, or stop that process and restart this one`;
}
