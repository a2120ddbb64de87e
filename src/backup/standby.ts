// Waits until this process may write to a destination, by performing the actions of takeover.ts.
import { EtcdError } from "../base/errors.ts";
import { type Archive, findArchive, refreshArchive } from "./archive.ts";
import { type Runtime, sharesScope } from "./clocks.ts";
import type { Destination } from "./destination/destination.ts";
import type { HistoryGap } from "./follower.ts";
import { type Manifest, type Period, writerOf } from "./format.ts";
import type { Head, Source } from "./source.ts";
import {
  type Action,
  initialState,
  next,
  type Observation,
  type TakeoverState,
} from "./takeover.ts";
import { Timeline } from "./timeline.ts";

/** How long the storing of a manifest may take. */
const writeMsMax = 10_000;

export interface StandbyOptions {
  readonly source: Pick<Source, "head" | "auth" | "requireRoot">;
  /** Compares the cluster with the end of a period. @throws {EtcdError} */
  readonly findGap: (period: Period, signal: AbortSignal) => Promise<HistoryGap | undefined>;
  readonly destination: Destination;
  readonly runtime: Runtime;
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

type ActionOf<Kind extends Action["kind"]> = Extract<Action, { kind: Kind }>;

export interface Takeover extends Omit<ActionOf<"takeOver">, "kind"> {
  readonly archive: Archive | undefined;
}

export class Standby {
  readonly #options: StandbyOptions;
  #state: TakeoverState;
  #archive: Archive | undefined;
  /** The uptime at which the last successful read of the destination began. */
  #readMs = Number.NEGATIVE_INFINITY;

  constructor(options: StandbyOptions) {
    const { runtime, flushIntervalMs, written } = options;
    this.#options = options;
    const jitter = runtime.random();
    this.#state = initialState({ host: runtime.host, flushIntervalMs, jitter, written });
  }

  /**
   * May be called again after it has thrown.
   * @returns undefined if the signal was aborted first.
   * @throws {BackupError | DestinationError}
   */
  async wait(signal: AbortSignal): Promise<Takeover | undefined> {
    let observation: Observation = { kind: "pauseEnded" };
    while (!signal.aborted) {
      const { state, action } = next(this.#state, observation, this.#options.runtime.uptimeMs());
      this.#state = state;
      if (action.kind === "takeOver") return { ...action, archive: this.#archive };

      if (action.kind === "pause") {
        observation = await this.#pause(action, signal);
      } else if (action.kind === "readCluster") {
        observation = await this.#readCluster(action, signal);
      } else {
        const kind = action.kind === "readBackup" ? "backup" : "finalBackup";
        observation = await this.#readBackup(kind);
      }
    }
    return undefined;
  }

  async #pause(action: ActionOf<"pause">, signal: AbortSignal): Promise<Observation> {
    const { runtime, onConfirmed, onWait } = this.#options;
    if (action.confirmedMs !== undefined) onConfirmed(action.confirmedMs);
    if (action.isStandingBy) onWait(action.conflict);
    await runtime.pause(action.delayMs, signal);
    return { kind: "pauseEnded" };
  }

  async #readBackup(kind: "backup" | "finalBackup"): Promise<Observation> {
    const { destination, runtime, onArchive } = this.#options;
    const previous = this.#archive;
    const startMs = runtime.uptimeMs();
    const archive =
      previous !== undefined && kind === "backup"
        ? await refreshArchive(previous)
        : await findArchive(destination);

    let ageMs = 0;
    if (previous === undefined || archive?.manifestNumber !== previous.manifestNumber) {
      const ageMsMax = runtime.uptimeMs() - this.#readMs + writeMsMax;
      const timeline = new Timeline(runtime, archive?.manifest, ageMsMax);
      onArchive(archive, timeline);
      const writer = archive && writerOf(archive.manifest);
      ageMs = writer ? timeline.nowMs() - writer.timeMs : 0;
    }

    this.#archive = archive;
    this.#readMs = startMs;
    return { kind, backup: archive, ageMs };
  }

  async #readCluster(
    { manifest, compare }: ActionOf<"readCluster">,
    signal: AbortSignal,
  ): Promise<Observation> {
    const { source, runtime, findGap, checkCluster, onError } = this.#options;
    try {
      const head = await source.head(signal);
      // Only root may take a snapshot. Other users fail here, before anything is stored.
      await source.requireRoot(signal);
      const { version: authVersion } = await source.auth(signal);
      checkCluster(manifest, head);

      const gap = compare && (await findGap(compare.period, signal));
      const own = gap && compare?.ownPeriod;
      const continuesOwnPeriod = own !== undefined && (await findGap(own, signal)) === undefined;

      const writer = writerOf(manifest);
      const hasWriterExited =
        writer !== undefined && sharesScope(runtime, writer) && !runtime.processExists(writer.pid);
      return {
        kind: "cluster",
        head,
        authVersion,
        hasWriterExited,
        ...(compare && { comparison: { gap, continuesOwnPeriod } }),
      };
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      if (!signal.aborted) onError(error);
      return { kind: "clusterUnreachable" };
    }
  }
}
