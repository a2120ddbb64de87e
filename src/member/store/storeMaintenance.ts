// Everything that works on the member's store in the background: the writer, snapshots, backups,
// defragmentation, and the tasks on history.
import type { RateLimitedLog } from "../../base/rateLimitedLog.ts";
import { AlarmKind } from "../../protocol/proto/maintenanceCodec.ts";
import type { Applier } from "../../state/apply/applier.ts";
import type { Store } from "../../state/mvcc/store.ts";
import type { EngineBatch } from "../../storage/engine.ts";
import type { MemberConfig, MemberCore, MemberPorts } from "../memberParts.ts";
import type { Scheduler } from "../scheduler.ts";
import { Backups } from "../snapshots/backups.ts";
import { SnapshotTransfers } from "../snapshots/snapshotTransfers.ts";
import { Defragment } from "./defragment.ts";
import { HistoryTasks } from "./historyTasks.ts";
import { StoreLocks } from "./storeLocks.ts";
import { StoreWriter } from "./storeWriter.ts";

/** A backup that is stalled this long may be interrupted when the store is out of space. */
const noSpaceStallMs = 3_000;

interface StoreMaintenanceParts extends Pick<MemberCore, "raft" | "tally" | "hashSeed"> {
  readonly scheduler: Scheduler;
  readonly oddities: RateLimitedLog;
  /** The current state, which a snapshot replaces. */
  readonly applier: () => Applier;
  /** Whether requests are waiting. */
  readonly isBusy: () => boolean;
  /** Called when the store has written a batch. */
  readonly onWritten: () => void;
}

export class StoreMaintenance {
  readonly snapshots: SnapshotTransfers;
  readonly backups: Backups;
  readonly defragment: Defragment;
  readonly history: HistoryTasks;
  readonly #config: MemberConfig;
  readonly #ports: MemberPorts;
  readonly #parts: StoreMaintenanceParts;
  readonly #locks: StoreLocks;
  #writer: StoreWriter;

  constructor(config: MemberConfig, ports: MemberPorts, parts: StoreMaintenanceParts) {
    const { scheduler, tally: counters, applier } = parts;
    const { clock, home, log, fail } = ports;
    const { stepRows, changedKeysMax, backupPages } = config.taskLimits ?? {};
    const locks = new StoreLocks({
      isWriterIdle: () => this.#writer.isIdle,
      isPinned: () => this.#isPinned(),
      isReceiving: () => this.snapshots.receivingFrom !== undefined,
    });
    const shared = { scheduler, locks, clock, store: (): Store => applier().store };
    this.#config = config;
    this.#ports = ports;
    this.#parts = parts;
    this.#locks = locks;
    this.#writer = this.#newWriter();
    this.snapshots = new SnapshotTransfers(config, ports, {
      ...parts,
      locks,
      tally: counters.snapshots,
      onBadFrame: (from) => counters.onBadFrame(from),
      freeDirectory: () => this.defragment.restart(),
    });
    this.backups = new Backups(ports, { ...parts, locks, backupPages });
    const tookSec = counters.defragSec;
    this.defragment = new Defragment({ ...shared, home, log, fail, changedKeysMax, tookSec });
    this.history = new HistoryTasks({ ...shared, counters, stepRows });
  }

  get isOutOfSpace(): boolean {
    return this.#writer.isOutOfSpace;
  }

  get batchInProgress(): number | undefined {
    return this.#writer.batchInProgress;
  }

  /** Starts the next batch if one is due. */
  write(): void {
    if (this.#locks.canWrite()) this.#writer.turn();
  }

  tick(): void {
    this.snapshots.tick();
    this.backups.tick();
    // The quota counts freed pages as free, but they cannot be reused while a backup pins them.
    const { quota } = this.#config;
    if (quota !== undefined) this.backups.limitGrowth(quota.bytes, this.#stallTicks);
    // Resumes a compaction that a restart has interrupted.
    this.history.startPending();
  }

  onStoreReplaced(): void {
    this.#writer = this.#newWriter();
    this.history.onStoreReplaced();
  }

  stop(): void {
    for (const part of [this.history, this.snapshots, this.defragment, this.backups]) part.stop();
  }

  get #stallTicks(): number {
    return noSpaceStallMs / this.#config.timing.tickMs;
  }

  #isPinned(): boolean {
    const { backups, snapshots } = this;
    const isFull = this.#parts.applier().alarms.list(AlarmKind.noSpace).length > 0;
    const readers = isFull ? backups.activeWithin(this.#stallTicks) : backups.count;
    return readers > 0 || snapshots.isReadingStore;
  }

  #newWriter(): StoreWriter {
    const { clock, home, requestTurnIn, fail } = this.#ports;
    return new StoreWriter({
      clock,
      engine: home.engine,
      source: this.#parts.applier(),
      log: this.#parts.raft,
      onDone: (error, batch) => (error === undefined ? this.#onWritten(batch) : fail(error)),
      flushSec: this.#parts.tally.storeFlushSec,
      wakeIn: requestTurnIn,
      isAwaited: () => this.#parts.scheduler.hasTasks,
    });
  }

  #onWritten(batch: EngineBatch): void {
    this.defragment.onBatch(batch);
    this.#parts.onWritten();
    this.history.onWritten();
    this.#ports.requestTurn();
  }
}
