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
import { Backoff, pause } from "../client/connection/retry.ts";
import { type Archive, findArchive } from "./archive.ts";
import { ArchiveWriter, Superseded } from "./archiveWriter.ts";
import { type Destination, DestinationError } from "./destination/destination.ts";
import { HistoryGap } from "./follower.ts";
import { BackupError, BackupFileError, type Manifest, type Period } from "./format.ts";
import { type BackupSettings, Recording } from "./recording.ts";
import { type OnTransfer, openScratchFile } from "./snapshots.ts";
import { type Head, Source } from "./source.ts";

/** The same failure is logged at most once in this time. */
const repeatedFailureIntervalMs = 60_000;
const loggedFailuresMax = 100;
/** Added to the flush interval before a process that stands by takes over. */
const takeoverDelayMs = 2_000;

/** Times are milliseconds since the epoch. Revisions and times are 0 until a state is recoverable. */
export interface BackupStatus {
  /** `standby` while another process writes to the destination. */
  readonly state: "starting" | "active" | "standby";
  /** The newest recoverable revision. */
  readonly revision: number;
  /** When that revision was received. */
  readonly revisionTimeMs: number;
  /** Every write before this time is recoverable. It also advances while nothing is written. */
  readonly confirmedMs: number;
  readonly snapshotTimeMs: number;
  /** The earliest recoverable time. */
  readonly oldestTimeMs: number;
  /** Gaps that this process has recorded. */
  readonly gaps: number;
  /** Failed steps since the start of this process. */
  readonly failures: number;
}

export interface BackupOptions {
  readonly channel: Channel;
  /** Explains why the channel cannot connect. */
  readonly connectionErrors?: () => string;
  readonly destination: Destination;
  readonly settings: BackupSettings;
  /** A cluster that may continue the backup of another one, in hexadecimal. */
  readonly newClusterId?: string | undefined;
  readonly log: Log;
  readonly onTransfer?: OnTransfer;
}

export class BackupRunner {
  readonly #options: BackupOptions;
  readonly #source: Source;
  readonly #loggedFailures = new Map<string, number>();
  #periods: readonly Period[] = [];
  #state: BackupStatus["state"] = "starting";
  #gaps = 0;
  #failures = 0;

  constructor(options: BackupOptions) {
    this.#options = options;
    this.#source = new Source(options.channel);
  }

  get status(): BackupStatus {
    const recoverable = this.#periods.filter(({ snapshots }) => snapshots.length > 0);
    const { end, snapshots } = recoverable.at(-1) ?? {};
    return {
      state: this.#state,
      revision: end?.revision ?? 0,
      revisionTimeMs: end?.receivedMs ?? 0,
      confirmedMs: end?.confirmedMs ?? 0,
      snapshotTimeMs: snapshots?.at(-1)?.timeMs ?? 0,
      oldestTimeMs: recoverable[0]?.snapshots[0]?.timeMs ?? 0,
      gaps: this.#gaps,
      failures: this.#failures,
    };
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
    while (!signal.aborted) {
      try {
        if (this.#state === "standby") await this.#standBy(signal);
        if (!signal.aborted) await this.#record(signal);
      } catch (error) {
        if (error instanceof Superseded) this.#enterStandby();
        else if (!signal.aborted) this.#onError(error);
        // The last changes could not be stored.
        else if (!(error instanceof EtcdError)) throw error;
        await pause(backoff.failed(), signal);
      }
    }
  }

  async #load(): Promise<Archive | undefined> {
    const archive = await findArchive(this.#options.destination);
    this.#periods = archive?.manifest.periods ?? [];
    return archive;
  }

  async #record(signal: AbortSignal): Promise<void> {
    const { destination, settings, log, onTransfer = () => {} } = this.#options;
    const archive = await this.#load();
    const writer = new ArchiveWriter(destination, archive);
    // A damaged segment after the last manifest occupies the name of the next one.
    let gapReason = archive?.damagedSegment?.message;
    for (const { message } of archive?.damagedManifests ?? []) log.warn(message);
    while (!signal.aborted) {
      const head = await this.#source.head(signal);
      // Only root may take a snapshot. Other users fail here, before anything is stored.
      await this.#source.auth(signal);
      gapReason = this.#checkCluster(writer.manifest, head) ?? gapReason;
      if (writer.manifest.periods.length === 0 || gapReason !== undefined) {
        await this.#startPeriod(writer, head, gapReason ?? "");
      }
      const { number: period, end } = writer.period;
      log.info("backup started", { to: destination.location, period, revision: end.revision });
      const recording = new Recording({
        source: this.#source,
        writer,
        settings,
        onTransfer,
        onStored: () => {
          this.#state = "active";
          this.#periods = writer.manifest.periods;
        },
        onSnapshot: ({ revision, bytes }, reason) =>
          log.info("snapshot stored", { revision, bytes, reason }),
        onError: (error) => this.#onError(error),
      });
      try {
        await recording.run(signal);
      } catch (error) {
        if (!(error instanceof HistoryGap)) throw error;
        gapReason = error.message;
      }
    }
  }

  /** @returns the reason for a gap if the cluster replaces the previous one. */
  #checkCluster({ periods }: Manifest, { clusterId }: Head): string | undefined {
    const previous = periods.at(-1)?.clusterId ?? clusterId;
    if (previous === clusterId) return undefined;
    if (this.#options.newClusterId === clusterId) {
      return `cluster ${clusterId} replaced cluster ${previous}`;
    }
    throw new BackupError(
      `${this.#options.destination.location} holds the backup of another cluster, ${previous}, but the endpoints belong to cluster ${clusterId}. Use another destination, or --new-cluster-id ${clusterId} if this cluster was restored from that one.`,
    );
  }

  async #startPeriod(writer: ArchiveWriter, head: Head, gapReason: string): Promise<void> {
    const { periods } = writer.manifest;
    const { clusterId, revision, receivedMs, sentMs: confirmedMs } = head;
    const end = { segment: 0, revision, receivedMs, confirmedMs, eventBytes: 0 };
    const number = (periods.at(-1)?.number ?? 0) + 1;
    await writer.commit([
      // Nothing can be restored from a period without a snapshot.
      ...periods.filter(({ snapshots }) => snapshots.length > 0),
      { number, clusterId, gapReason, snapshots: [], end: { ...end, digests: [] } },
    ]);
    if (gapReason === "") return;
    this.#gaps++;
    this.#options.log.warn("the backup has a gap; taking a new snapshot", { reason: gapReason });
  }

  #enterStandby(): void {
    if (this.#state !== "standby") {
      this.#options.log.info("another process writes to this destination; standing by");
    }
    this.#state = "standby";
  }

  /** Returns when the other process has stopped writing. */
  async #standBy(signal: AbortSignal): Promise<void> {
    const { flushIntervalMs } = this.#options.settings;
    let number: number | undefined;
    let changedMs = performance.now();
    // Random, so that two waiting processes do not start together.
    const timeoutMs = flushIntervalMs + takeoverDelayMs * (0.75 + Math.random() / 2);
    while (!signal.aborted && performance.now() - changedMs < timeoutMs) {
      await pause(Math.min(flushIntervalMs, takeoverDelayMs / 2), signal);
      const latest = (await this.#load())?.manifestNumber;
      if (latest !== number) changedMs = performance.now();
      number = latest;
    }
  }

  /** Counts and logs a failure. @throws the error if repeating the step cannot help. */
  #onError(error: unknown): void {
    if (this.#isFatal(error)) throw error;
    this.#failures++;
    const { message } = error as Error;
    const loggedMs = this.#loggedFailures.get(message) ?? Number.NEGATIVE_INFINITY;
    if (performance.now() - loggedMs < repeatedFailureIntervalMs) return;
    if (this.#loggedFailures.size >= loggedFailuresMax) this.#loggedFailures.clear();
    this.#loggedFailures.set(message, performance.now());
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
