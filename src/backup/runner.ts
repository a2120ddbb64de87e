// Runs a continuous backup: continues the last period or starts a new one, repeats what failed, and
// stands by while another process writes to the same destination.
import { AssertionFailure } from "../base/assert.ts";
import {
  EtcdError,
  errAuthFailed,
  errPermissionDenied,
  errUserEmpty,
  StatusCode,
} from "../base/errors.ts";
import type { Log } from "../base/ports.ts";
import type { Channel } from "../client/connection/channel.ts";
import { Backoff } from "../client/connection/retry.ts";
import { backupWatchId } from "../protocol/backupWatch.ts";
import type { Archive } from "./archive.ts";
import { ArchiveWriter, Superseded } from "./archiveWriter.ts";
import { type BundleSource, findPeriodWithCas } from "./bundles.ts";
import { type Runtime, systemRuntime } from "./clocks.ts";
import { type Destination, DestinationError } from "./destination/destination.ts";
import { needsOtherKey } from "./destination/encrypted.ts";
import { findGap, HistoryGap } from "./follower.ts";
import {
  BackupError,
  BackupFileError,
  endTimeOf,
  isHeld,
  type Manifest,
  type OutdatedReason,
} from "./format.ts";
import {
  checkCluster,
  type Identity,
  isSameHistory,
  type PeriodStart,
  withNewPeriod,
} from "./periods.ts";
import { type BackupSettings, Recording } from "./recording.ts";
import { type OnTransfer, openScratchFile } from "./snapshots.ts";
import { type Head, Source } from "./source.ts";
import { Standby, type Takeover } from "./standby.ts";
import { Timeline } from "./timeline.ts";
import { stepText, WallClock } from "./wallClock.ts";
import { WatchSignal } from "./watchSignal.ts";

/** The same failure is logged at most once in this time. */
const repeatedFailureIntervalMs = 60_000;
/** A condition that an operator may leave as it is for days is logged at this interval. */
const reminderIntervalMs = 3_600_000;
const loggedMessagesMax = 100;

/** The benchmark waits for this line of the log. */
export const snapshotStoredText = "snapshot stored";

/**
 * Times are milliseconds since the epoch. Revisions and times are 0 until a state is recoverable.
 */
export interface BackupStatus {
  /** The state is `standby` while another process writes to the destination. */
  readonly state: "starting" | "active" | "standby";
  /** The newest recoverable revision. */
  readonly revision: number;
  /** When that revision was received. */
  readonly revisionTimeMs: number;
  /** The time since every write was last recoverable. */
  readonly ageMs: number;
  readonly snapshotTimeMs: number;
  /** The earliest recoverable time. */
  readonly oldestTimeMs: number;
  /** The number of periods whose last state retention keeps until they are released. */
  readonly heldPeriods: number;
  /** The number of steps of the wall clock that this process has recorded. */
  readonly clockSteps: number;
  /** The number of gaps that this process has recorded. */
  readonly gaps: number;
  /** The number of failed steps since the start of this process. */
  readonly failures: number;
}

export interface BackupOptions {
  readonly channel: Channel;
  /** Explains why the channel cannot connect. */
  readonly connectionErrors?: () => string;
  readonly destination: Destination;
  readonly settings: BackupSettings;
  /** The hexadecimal ID of a cluster that may continue the backup of another one. */
  readonly newClusterId?: string | undefined;
  /** Provides the CAs. The destination must be encrypted. */
  readonly bundleSource?: BundleSource | undefined;
  /** Replaces a missing `bundleSource` if the backup already has the CAs of the cluster. */
  readonly fallbackBundleSource?: BundleSource | "disabled" | undefined;
  readonly runtime?: Runtime;
  readonly log: Log;
  readonly onTransfer?: OnTransfer;
}

export class BackupRunner {
  readonly #options: BackupOptions;
  readonly #source: Source;
  readonly #runtime: Runtime;
  readonly #startMs: number;
  /** Keeps `doctor` from reporting a missing backup until this process has taken over. */
  readonly #standbySignal: WatchSignal;
  /** The uptime before which each message is not logged again. */
  readonly #quietUntilMs = new Map<string, number>();

  #timeline: Timeline;
  #manifest: Manifest | undefined;
  /** The last manifest that this process wrote. */
  #written: Manifest | undefined;
  /** The uptime before which every write is recoverable. */
  #confirmedMs: number | undefined;
  /** The identity of the cluster, once it has responded. */
  #identity: Identity | undefined;

  #state: BackupStatus["state"] = "starting";
  #hasLoggedWait = false;
  #clockSteps = 0;
  #gaps = 0;
  #failures = 0;

  constructor(options: BackupOptions) {
    this.#options = options;
    this.#runtime = options.runtime ?? systemRuntime();
    this.#startMs = this.#runtime.uptimeMs();
    this.#standbySignal = new WatchSignal(options.channel, backupWatchId);
    this.#timeline = new Timeline(this.#runtime);
    this.#source = new Source(options.channel, this.#runtime, () => this.#timeline.nowMs());
  }

  get status(): BackupStatus {
    const periods = this.#manifest?.periods ?? [];
    const recoverable = periods.filter(({ snapshots }) => snapshots.length > 0);
    const { end, snapshots } = recoverable.at(-1) ?? {};
    const clock = new WallClock(this.#manifest);
    const wallMs = (timeMs: number | undefined): number => (timeMs ? clock.toWall(timeMs) : 0);

    return {
      state: this.#state,
      revision: end?.revision ?? 0,
      revisionTimeMs: wallMs(end?.receivedMs),
      ageMs: Math.max(0, this.#ageMs()),
      snapshotTimeMs: wallMs(snapshots?.at(-1)?.timeMs),
      oldestTimeMs: wallMs(recoverable[0]?.snapshots[0]?.timeMs),
      heldPeriods: periods.filter(isHeld).length,
      clockSteps: this.#clockSteps,
      gaps: this.#gaps,
      failures: this.#failures,
    };
  }

  /** Until this process has confirmed a time, the age counts from what the destination holds. */
  #ageMs(): number {
    const uptimeMs = this.#runtime.uptimeMs();
    if (this.#confirmedMs !== undefined) return uptimeMs - this.#confirmedMs;

    const periods = this.#manifest?.periods ?? [];
    const recoverable = periods.filter(({ snapshots }) => snapshots.length > 0);
    const identity = this.#identity;
    const last =
      recoverable.findLast((period) => identity && isSameHistory(period, identity)) ??
      recoverable.at(-1);
    const storedMs = last ? endTimeOf(last) : (periods[0]?.end.receivedMs ?? Infinity);
    return Math.max(uptimeMs - this.#startMs, this.#timeline.nowMs() - storedMs);
  }

  /**
   * Runs until the signal is aborted, and then stores the remaining changes.
   * @throws {BackupError | DestinationError | EtcdError} if an operator has to act.
   */
  async run(signal: AbortSignal): Promise<void> {
    const { scratchDirectory } = this.#options.settings;
    const scratch = await openScratchFile(scratchDirectory).catch((error: Error) => {
      throw new BackupError(`cannot create a file in ${scratchDirectory}: ${error.message}`);
    });
    await scratch.close();

    const backoff = new Backoff();
    let standby: Standby | undefined;
    while (!signal.aborted) {
      try {
        standby ??= this.#createStandby();
        const takeover = await standby.wait(signal);
        standby = undefined;
        if (takeover !== undefined) await this.#record(takeover, signal);
      } catch (error) {
        this.#standbySignal.close();
        if (error instanceof Superseded) this.#onWait(undefined);
        else if (!signal.aborted) this.#onError(error);
        // The last changes could not be stored.
        else if (!(error instanceof EtcdError)) throw error;
        await this.#runtime.pause(backoff.failed(), signal);
      }
    }
    this.#standbySignal.close();
  }

  #createStandby(): Standby {
    return new Standby({
      source: this.#source,
      findGap: (period, signal) => findGap(this.#source, period, signal),
      destination: this.#options.destination,
      runtime: this.#runtime,
      flushIntervalMs: this.#options.settings.flushIntervalMs,
      written: this.#written,
      onArchive: (archive, timeline) => this.#onArchive(archive, timeline),
      checkCluster: (manifest, head) => this.#checkCluster(manifest, head),
      onConfirmed: (timeMs) => this.#onConfirmed(timeMs),
      onWait: (conflict) => this.#onWait(conflict),
      onError: (error) => this.#onError(error),
    });
  }

  #onArchive(archive: Archive | undefined, timeline: Timeline): void {
    // Continuing from an older manifest would remove the files that the newer ones record.
    const unreadable = archive?.damagedManifests.find(needsOtherKey);
    if (unreadable !== undefined) {
      throw new BackupError(
        `${unreadable.message}. If the key was replaced, add the new one to that file and start this command again. Otherwise that manifest is damaged: delete it.`,
      );
    }

    const manifest = archive?.manifest;
    if (manifest && this.#manifest && manifest.backupId !== this.#manifest.backupId) {
      throw new BackupError(
        `${this.#options.destination.location} now holds a different backup, perhaps because a volume was mounted there. Nothing in it was changed. To continue that backup, start this command again.`,
      );
    }

    if (manifest === undefined && this.#manifest !== undefined) this.#confirmedMs = undefined;
    this.#manifest = manifest;
    this.#timeline = timeline;
  }

  #onConfirmed(timeMs: number): void {
    if (!this.#manifest?.periods.at(-1)?.snapshots.length) return;
    const uptimeMs = this.#runtime.uptimeMs() - (this.#timeline.nowMs() - timeMs);
    this.#confirmedMs = Math.max(this.#confirmedMs ?? uptimeMs, uptimeMs);
  }

  #onWait(conflict: string | undefined): void {
    const { log, destination } = this.#options;
    if (!this.#hasLoggedWait) log.info("another process writes to this destination; standing by");
    this.#hasLoggedWait = true;
    this.#state = "standby";
    this.#standbySignal.update(conflict === undefined);

    if (conflict === undefined || !this.#isDue("conflict", repeatedFailureIntervalMs)) return;
    this.#failures++;
    log.error(`this cluster is not backed up to ${destination.location}: ${conflict}`);
  }

  async #record(takeover: Takeover, signal: AbortSignal): Promise<void> {
    const { destination, settings, log, onTransfer = () => {} } = this.#options;
    const { archive } = takeover;
    const timeline = this.#timeline;
    const writer = new ArchiveWriter(destination, archive, {
      timeline,
      idleIntervalMs: settings.idleIntervalMs,
      onRemovalError: (error) => this.#logFailure(error),
    });

    // A damaged segment after the last manifest occupies the name of the next one.
    const damage = archive?.damagedSegment?.message;
    let gap = takeover.gap ?? (damage ? new HistoryGap(damage, { mayBeReset: false }) : undefined);
    const own = takeover.isReclaim ? this.#written?.periods.at(-1) : undefined;
    let reclaim = own && archive && { own, writerId: archive.manifest.writerId };
    for (const { message } of archive?.damagedManifests ?? []) log.warn(message);

    while (!signal.aborted) {
      if (writer.manifest.periods.length === 0 || gap !== undefined) {
        const head = await this.#readHead(signal);
        this.#checkCluster(writer.manifest, head);
        await this.#startPeriod(writer, { head, gap, reclaim });
        reclaim = undefined;
      }

      const { number: period, end } = writer.period;
      log.info("backup started", { to: destination.location, period, revision: end.revision });
      this.#hasLoggedWait = false;

      const recording = new Recording({
        source: this.#source,
        writer,
        settings,
        timeline,
        bundleSource: this.#selectBundleSource(writer),
        onTransfer,
        onFlushed: (confirmedMs) => this.#onFlushed(writer, confirmedMs),
        onSnapshot: ({ revision, bytes }, reason) =>
          log.info(snapshotStoredText, { revision, bytes, reason }),
        onError: (error) => this.#onError(error),
      });
      try {
        await recording.run(signal);
      } catch (error) {
        if (!(error instanceof HistoryGap)) throw error;
        gap = error;
      } finally {
        if (writer.hasCommitted) this.#written = writer.manifest;
      }
    }
  }

  #selectBundleSource(writer: ArchiveWriter): BundleSource | OutdatedReason | undefined {
    const { bundleSource, fallbackBundleSource: fallback, log } = this.#options;
    if (bundleSource || !findPeriodWithCas(writer.manifest, writer.period)) return bundleSource;

    if (typeof fallback === "function") {
      log.info("this backup has the CAs, so they are updated as with --include-cas");
    } else if (fallback === undefined) {
      log.warn(
        "the CAs and revocations in this backup are not updated without --data-dir, or --include-cas with --cas-from, so backup verify fails",
      );
    }
    return fallback ?? "unavailable";
  }

  async #readHead(signal: AbortSignal): Promise<Head> {
    const head = await this.#source.head(signal);
    // Only root may take a snapshot. Other users fail here, before anything is stored.
    await this.#source.requireRoot(signal);
    return head;
  }

  #onFlushed({ manifest }: ArchiveWriter, confirmedMs: number): void {
    const { log, destination } = this.#options;
    this.#state = "active";
    this.#standbySignal.close();
    this.#manifest = manifest;
    this.#onConfirmed(confirmedMs);

    for (const stepMs of this.#timeline.takeSteps()) {
      this.#clockSteps++;
      log.warn(`the clock stepped ${stepText(stepMs)}; --to-time may be inexact around this time`);
    }

    const held = manifest.periods.filter(isHeld).map(({ number }) => number);
    if (held.length === 0 || !this.#isDue(`held ${held}`, reminderIntervalMs)) return;
    log.warn(
      "the last state before a reset is held; run quorlet backup release when it is no longer needed",
      { from: destination.location, periods: held.join() },
    );
  }

  #checkCluster(manifest: Manifest, head: Head): void {
    const { destination, newClusterId } = this.#options;
    this.#identity = head;
    checkCluster(manifest, head.clusterId, { location: destination.location, newClusterId });
  }

  async #startPeriod(writer: ArchiveWriter, start: PeriodStart): Promise<void> {
    await writer.commit(withNewPeriod(writer.manifest.periods, start));
    this.#written = writer.manifest;
    this.#manifest = writer.manifest;

    const reason = writer.period.gapReason;
    if (reason === "") return;
    this.#gaps++;
    this.#options.log.warn("the backup has a gap; taking a new snapshot", { reason });
  }

  /** Whether a message may be logged now. If so, it is not logged again within the interval. */
  #isDue(message: string, intervalMs: number): boolean {
    const nowMs = this.#runtime.uptimeMs();
    if (nowMs < (this.#quietUntilMs.get(message) ?? nowMs)) return false;
    if (this.#quietUntilMs.size >= loggedMessagesMax) this.#quietUntilMs.clear();
    this.#quietUntilMs.set(message, nowMs + intervalMs);
    return true;
  }

  /**
   * Counts and logs a failure.
   * @throws the error if repeating the step cannot help.
   */
  #onError(error: unknown): void {
    if (this.#isFatal(error)) throw error;
    this.#logFailure(error);
  }

  #logFailure(error: unknown): void {
    this.#failures++;
    const { message } = error as Error;
    if (!this.#isDue(message, repeatedFailureIntervalMs)) return;

    const isTimeout = error instanceof EtcdError && error.code === StatusCode.deadlineExceeded;
    const connection = isTimeout && this.#options.connectionErrors?.();
    const subject = error instanceof EtcdError ? "a request to the cluster" : "a backup step";
    this.#options.log.warn(`${subject} failed; retrying`, {
      error: message,
      ...(connection && { connection }),
    });
  }

  #isFatal(error: unknown): boolean {
    if (error instanceof DestinationError) {
      if (error.kind === "expired") return true;
      return error.kind === "configuration" && this.#state === "starting";
    }
    if (error instanceof EtcdError) {
      const rejections = [errPermissionDenied, errAuthFailed, errUserEmpty];
      const isRejected = rejections.some(({ message }) => error.message.endsWith(message));
      return isRejected && this.#state === "starting";
    }
    if (error instanceof BackupError) return !(error instanceof BackupFileError);
    return error instanceof Superseded || error instanceof AssertionFailure;
  }
}
