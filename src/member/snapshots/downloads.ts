// Sends the whole state as a file to callers (Maintenance.Snapshot). Each file shows one pinned
// moment, and each turn sends a limited part.
//
// Each download buffers 1 MiB and one row. If its pin is lost, it restarts if nothing was sent yet,
// and fails otherwise.
import type { LogIndex } from "../../base/brand.ts";
import {
  type EtcdError,
  errDownloadInterrupted,
  errNoLeader,
  errStopped,
  errTimeout,
  errTooManyRequests,
} from "../../base/errors.ts";
import type { Task } from "../../base/task.ts";
import type { PinnedRows } from "../../storage/engine.ts";
import type { MemberContext } from "../context.ts";
import type { Job } from "../scheduler.ts";
import { countEngineRows, type Operation } from "../store/operations.ts";
import type { StoreLocks } from "../store/storeLocks.ts";
import { DownloadFile } from "./downloadFile.ts";
import type { DownloadRequests, DownloadRun, DownloadSink } from "./downloadRequests.ts";
import { ReadAheadPin } from "./readAheadPin.ts";

/** Further simultaneous downloads are rejected, since each keeps store pages from being reused. */
export const downloadsMax = 4;
/** Limits of one step: rows read and pieces sent. */
export const downloadRowsMax = 1_024;
export const downloadChunksMax = 8;
/** Ticks without progress after which a file is cancelled, since it keeps a state pinned. */
export const downloadStalledTicksMax = 6_000;
/** Writing and sending a row takes about this many times as long as measuring it. */
const writtenRowCost = 3;

interface Run {
  readonly sink: DownloadSink;
  readonly job: Job;
  rows: PinnedRows | undefined;
  /** Size of the store's file when it was pinned. */
  storeBytes: number;
  isPaused: boolean;
  stalledTicks: number;
  /** It is set once the store is pinned. Measuring a row counts 1, writing it `writtenRowCost`. */
  progress?: { done: number; readonly total: number; readonly startMs: number };
}

export class Downloads implements DownloadRequests {
  readonly #context: MemberContext;
  readonly #locks: StoreLocks;
  readonly #runs = new Set<Run>();
  #isStopped = false;

  constructor(context: MemberContext, locks: StoreLocks) {
    this.#context = context;
    this.#locks = locks;
  }

  /** Number of downloads that have the store pinned. */
  get count(): number {
    return this.activeWithin(Number.POSITIVE_INFINITY);
  }

  /** Like `count`, without the downloads that have made no progress for more than `ticks`. */
  activeWithin(ticks: number): number {
    return [...this.#runs].filter((run) => run.rows?.isOpen && run.stalledTicks <= ticks).length;
  }

  /** The oldest file that is being written. */
  get operations(): readonly Operation[] {
    const progress = [...this.#runs].find((run) => run.progress !== undefined)?.progress;
    return progress ? [{ kind: "snapshot_save", ...progress }] : [];
  }

  open(sink: DownloadSink): DownloadRun {
    const { applied } = this.#context.state.current;
    const job = this.#context.scheduler.job(() => this.#run(run, applied));
    const run: Run = {
      sink,
      job,
      rows: undefined,
      storeBytes: 0,
      isPaused: false,
      stalledTicks: 0,
    };

    if (this.#isStopped) {
      sink.onRejected(errStopped);
    } else if (this.#context.raft.isRepairing) {
      sink.onRejected(errNoLeader);
    } else if (this.#runs.size >= downloadsMax) {
      sink.onRejected(errTooManyRequests);
    } else {
      this.#runs.add(run);
      job.start();
    }

    return {
      resume: () => {
        run.isPaused = false;
        this.#context.ports.requestTurn();
      },
      cancel: () => {
        this.#close(run);
      },
    };
  }

  /** @returns whether a download is in progress. */
  tick(): boolean {
    for (const run of this.#runs) {
      run.stalledTicks++;
      if (run.stalledTicks > downloadStalledTicksMax) this.#fail(run, errTimeout);
    }
    return this.#runs.size > 0;
  }

  /**
   * Interrupts the downloads that have made no progress for more than `ticks`, if the store's file
   * has grown since they pinned it and now exceeds `bytesMax`.
   */
  limitGrowth(bytesMax: number, ticks: number): void {
    for (const run of this.#runs) {
      if (run.stalledTicks <= ticks || run.rows?.isOpen !== true) continue;
      const { allocatedBytes } = this.#context.ports.backend.engine.size();
      if (allocatedBytes > Math.max(bytesMax, run.storeBytes)) {
        this.#fail(run, errDownloadInterrupted);
      }
    }
  }

  /** Fails the downloads that have waited for the store for more than a tick. */
  failWaiting(error: EtcdError): void {
    for (const run of this.#runs) {
      if (run.rows === undefined && run.stalledTicks > 1) this.#fail(run, error);
    }
  }

  stop(): void {
    this.#isStopped = true;
    for (const run of this.#runs) this.#fail(run, errStopped);
  }

  /** Pins the store once it contains the entry `wanted`, and again if the pin is lost early. */
  *#run(run: Run, wanted: LogIndex): Task {
    const { state, counters } = this.#context;
    const locks = this.#locks;
    const { clock, backend } = this.#context.ports;
    const canPin = (): boolean =>
      locks.canPin() && !locks.isReceiving() && state.current.store.savedApplied.index >= wanted;

    while (this.#runs.has(run)) {
      if (!canPin()) yield canPin;

      const sinceMs = clock.nowMs();
      const rows = new ReadAheadPin(backend.engine.pin(), state.current.store.rows);
      run.rows = rows;
      const total = (1 + writtenRowCost) * countEngineRows(backend.engine);
      run.progress = { done: 0, total, startMs: sinceMs };
      run.storeBytes = backend.engine.size().allocatedBytes;

      try {
        yield* this.#send(run, rows);
      } finally {
        rows.close();
        counters.snapshots.pinSec.observe((clock.nowMs() - sinceMs) / 1000);
      }
    }
  }

  *#send(run: Run, rows: PinnedRows): Task {
    const file = new DownloadFile(rows, this.#context.settings.thresholds.downloadPages);
    while (rows.isOpen) {
      let count = 0;
      const hasTime = (): boolean => {
        count++;
        return count < downloadRowsMax && this.#context.scheduler.hasTime();
      };
      const rowCost = file.fileBytes === undefined ? 1 : writtenRowCost;

      run.stalledTicks = 0;
      if (file.fileBytes !== undefined) this.#sendChunks(run, file, hasTime);
      else if (file.measure(hasTime)) run.sink.onBegin(file.fileBytes ?? 0);
      if (run.progress !== undefined) run.progress.done += rowCost * count;

      if (file.isEnded && this.#close(run)) run.sink.onEnd();
      yield () => !run.isPaused;
    }

    if (file.fileBytes !== undefined) this.#fail(run, errDownloadInterrupted);
  }

  #sendChunks(run: Run, file: DownloadFile, hasTime: () => boolean): void {
    // The sink may cancel the download.
    for (let i = 0; i < downloadChunksMax && !run.isPaused && this.#runs.has(run); i++) {
      const bytes = file.next(hasTime);
      if (bytes === undefined) return;
      run.isPaused = !run.sink.onBytes(bytes);
    }
  }

  #fail(run: Run, error: EtcdError): void {
    if (this.#close(run)) run.sink.onRejected(error);
  }

  /** @returns false if it was closed before. */
  #close(run: Run): boolean {
    run.job.cancel();
    return this.#runs.delete(run);
  }
}
