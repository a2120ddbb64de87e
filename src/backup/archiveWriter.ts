// Changes a backup. Each change creates the manifest with the next number, which only one process
// can do, so several processes on one destination cannot overwrite each other's work.
import { randomUUID } from "node:crypto";
import { unreachable } from "../base/assert.ts";
import {
  type Archive,
  manifestNumbers,
  readAnchor,
  readManifest,
  readObject,
  withLastPeriod,
} from "./archive.ts";
import type { SegmentContent } from "./changeBuffer.ts";
import { type Destination, DestinationError } from "./destination/destination.ts";
import {
  BackupFileError,
  encodeManifest,
  type Manifest,
  manifestName,
  type Period,
  parseName,
  segmentName,
} from "./format.ts";
import { encodeSegment } from "./segment.ts";
import type { Timeline } from "./timeline.ts";

/** Several manifests are kept, so that an older one can replace a damaged one. */
const manifestsKept = 3;
/** See `Manifest.checkpoints`. */
export const checkpointsKept = 16;
const removalsPerCommitMax = 8;

/** Another process has written to the destination, or the destination was replaced. */
export class Superseded extends Error {
  override readonly name = "Superseded";
}

/** A file that exists but cannot be read was not written by this process. */
function rethrowAsSuperseded(error: unknown): never {
  throw error instanceof BackupFileError ? new Superseded() : error;
}

export type PeriodsChange = (periods: readonly Period[]) => readonly Period[];

export interface WriterOptions {
  /** The timeline that continues the recorded times of the archive. */
  readonly timeline: Timeline;
  /** See `WriterRecord`. */
  readonly idleIntervalMs: number;
  /** Reports that an old manifest could not be removed. The next commit tries again. */
  readonly onRemovalError: (error: DestinationError) => void;
}

/** Calls must not overlap. After a `DestinationError`, a call may be repeated. */
export class ArchiveWriter {
  readonly destination: Destination;
  readonly #options: WriterOptions;

  #manifest: Manifest;
  #number: number;
  /** Who wrote the manifest with `#number`; undefined if that is damaged. */
  #lastWriterId: string | undefined;
  /** The stored manifests of this backup, newest first; undefined before the first listing. */
  #numbers: number[] | undefined;
  #isStopping = false;
  /** Whether someone else has removed files. The owner of this writer resets it. */
  hasLostFiles = false;

  /** @param archive undefined for an empty destination. */
  constructor(destination: Destination, archive: Archive | undefined, options: WriterOptions) {
    this.destination = destination;
    this.#options = options;
    const previous = archive?.manifest ?? { backupId: randomUUID(), periods: [] };
    this.#manifest = { ...previous, writerId: randomUUID() };
    this.#number = archive?.manifestNumber ?? 0;
    if (archive?.damagedManifests.length === 0) this.#lastWriterId = archive.manifest.writerId;
  }

  get manifest(): Manifest {
    return this.#manifest;
  }

  /** The period that is being recorded. */
  get period(): Period {
    return this.#manifest.periods.at(-1) ?? unreachable("no period was started");
  }

  get hasCommitted(): boolean {
    return this.#lastWriterId === this.#manifest.writerId;
  }

  /** Whether the stored manifest names this writer, and has all steps of the clock. */
  get isUpToDate(): boolean {
    return this.hasCommitted && this.#manifest.clock === this.#options.timeline.spans;
  }

  /** Later manifests tell other processes that they need not wait for this one. */
  announceStop(): void {
    this.#isStopping = true;
  }

  /**
   * Stores a segment if the content has events, and then a manifest.
   * @throws {Superseded | DestinationError}
   */
  async append(content: SegmentContent, change: PeriodsChange): Promise<void> {
    if (!(await this.#isStillOwner())) await this.#checkOwnership();

    const { end } = content;
    if (end.segment > this.period.end.segment) {
      // A segment is readable without its manifest, but its times need the steps before it.
      if (!this.isUpToDate) await this.#commit(this.#manifest.periods);
      await this.#addSegment(content);
    }

    await this.#commit(change(withLastPeriod(this.#manifest, { ...this.period, end }).periods));
  }

  /** @throws {Superseded | DestinationError} */
  async commit(periods: readonly Period[]): Promise<void> {
    await this.#checkOwnership();
    await this.#commit(periods);
    // After a long pause, the number may be free only because its manifest was removed as old.
    await this.#checkOwnership();
  }

  /** Like `commit`, but removes the oldest manifest after a failure, in case the disk is full. */
  async commitRetention(periods: readonly Period[]): Promise<void> {
    try {
      await this.commit(periods);
    } catch (error) {
      if (!(error instanceof DestinationError) || periods === this.#manifest.periods) throw error;

      const oldest = (await this.#checkOwnership()).slice(manifestsKept - 1).at(-1);
      if (oldest !== undefined) await this.destination.remove(manifestName(oldest));
      await this.commit(periods);
    }
  }

  /**
   * Replaces the listing of `#checkOwnership` in the usual case. It reads the manifest before the
   * last, because after a long pause the last one may have taken a number that was free again.
   */
  async #isStillOwner(): Promise<boolean> {
    const { destination } = this;
    if (!this.hasCommitted || (await destination.has(manifestName(this.#number + 1)))) return false;
    const anchor = await readAnchor(destination, this.#number - 1);
    return anchor?.writerId === this.#manifest.writerId;
  }

  /**
   * Ensures that the destination still has this backup, and that nobody else has continued it.
   * @returns the numbers of its manifests.
   */
  async #checkOwnership(): Promise<number[]> {
    const { destination } = this;
    const { backupId, writerId } = this.#manifest;
    const numbers = await manifestNumbers(destination);
    const [newest] = numbers;

    if (newest === undefined) {
      await this.#checkWithoutManifests();
    } else if (newest !== this.#number || this.#lastWriterId !== undefined) {
      const stored = await readManifest(destination, newest).catch(rethrowAsSuperseded);
      const isExpected = newest === this.#number && stored.writerId === this.#lastWriterId;
      // An earlier attempt of this process may have succeeded without a response.
      if (!isExpected && stored.writerId !== writerId) throw new Superseded();
      this.#number = Math.max(this.#number, newest);
    }

    // A volume can be mounted between the last check and the manifest that followed it.
    const unknown = numbers.find((one) => one !== newest && this.#numbers?.includes(one) === false);
    if (this.hasCommitted && newest !== undefined && unknown !== undefined) {
      const stored = await readManifest(destination, unknown).catch(rethrowAsSuperseded);
      if (stored.backupId !== backupId) {
        await destination.remove(manifestName(newest));
        throw new Superseded();
      }
    }

    this.#numbers = numbers;
    return numbers;
  }

  async #checkWithoutManifests(): Promise<void> {
    if (this.#number === 0) return;

    const names = (await this.destination.list()).map(({ name }) => name).filter(parseName);
    const own = this.#manifest.periods.flatMap(({ snapshots }) => snapshots.map((s) => s.name));
    const hasSnapshots = names.some((name) => parseName(name)?.kind === "snapshot");
    if (hasSnapshots && !own.some((name) => names.includes(name))) throw new Superseded();
    this.hasLostFiles = true;
  }

  async #addSegment(content: SegmentContent): Promise<void> {
    const { destination, period } = this;
    const { backupId } = this.#manifest;
    const name = segmentName(period.number, content.end.segment);
    const chunks = await encodeSegment({ backupId, period: period.number, ...content });

    const isStored =
      (await destination.create(name, chunks)) ||
      Buffer.concat(chunks).equals(await readObject(destination, name).catch(rethrowAsSuperseded));
    if (!isStored) throw new Superseded();
    this.#manifest = withLastPeriod(this.#manifest, { ...period, end: content.end });
  }

  async #commit(periods: readonly Period[]): Promise<void> {
    const { destination } = this;
    const numbers = this.#numbers ?? [];
    for (let number = this.#number + 1; ; number++) {
      const manifest = this.#buildManifest(periods, number);
      const isCreated = await destination.create(manifestName(number), encodeManifest(manifest));
      // A request that was repeated after a lost response finds its own file.
      const stored = isCreated
        ? manifest
        : await readManifest(destination, number).catch(rethrowAsSuperseded);
      if (stored.writerId !== manifest.writerId) throw new Superseded();

      numbers.unshift(number);
      if (!isCreated) continue;

      this.#manifest = manifest;
      this.#number = number;
      this.#lastWriterId = manifest.writerId;
      return await this.#removeOldManifests(numbers);
    }
  }

  #buildManifest(periods: readonly Period[], number: number): Manifest {
    const { timeline, idleIntervalMs } = this.#options;
    const previous = this.#manifest;
    const timeMs = timeline.nowMs();
    const { host, pid, scope } = timeline.clocks;
    const uptimeMs = Math.round(timeline.clocks.uptimeMs());
    timeline.forgetBefore(periods[0]?.snapshots[0]?.timeMs ?? 0);

    const checkpoints = (previous.checkpoints ?? []).filter((one) => this.#numbers?.includes(one));
    const isCheckpoint =
      checkpoints.length === 0 ||
      timeline.spans.at(-1) !== previous.clock?.at(-1) ||
      summarizePeriods(periods) !== summarizePeriods(previous.periods);
    if (isCheckpoint) checkpoints.push(number);

    return {
      backupId: previous.backupId,
      writerId: previous.writerId,
      writer: {
        id: previous.writerId,
        host,
        pid,
        scope,
        timeMs,
        uptimeMs,
        idleIntervalMs,
        isStopped: this.#isStopping,
      },
      clock: timeline.spans,
      checkpoints: checkpoints.slice(-checkpointsKept),
      periods,
    };
  }

  async #removeOldManifests(numbers: readonly number[]): Promise<void> {
    const { checkpoints = [] } = this.#manifest;
    const old = numbers.slice(manifestsKept).filter((number) => !checkpoints.includes(number));
    try {
      // `readAnchor` relies on this order.
      for (const number of old.toReversed().slice(0, removalsPerCommitMax)) {
        await this.destination.remove(manifestName(number));
        this.#numbers = this.#numbers?.filter((one) => one !== number);
      }
    } catch (error) {
      if (!(error instanceof DestinationError)) throw error;
      this.#options.onRemovalError(error);
    }
  }
}

/** Summarizes the parts of a manifest that a reader cannot learn from later segments. */
const summarizePeriods = (periods: readonly Period[]): string =>
  periods
    .map(({ number, heldRevision, bundles, bundleOutdated, snapshots }) => {
      return [number, heldRevision, bundles, bundleOutdated, snapshots.map(({ name }) => name)];
    })
    .join();
