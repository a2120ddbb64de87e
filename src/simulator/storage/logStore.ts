// A member's log across restarts: in memory, or in segments on a disk that tears unsynced writes.

import { type MemberId, noMember } from "../../base/brand.ts";
import { silentLog } from "../../base/ports.ts";
import type { Prng } from "../../base/prng.ts";
import type { Membership, SnapshotMeta } from "../../raft/types.ts";
import type { LogWrite, RaftLog } from "../../storage/wal/log.ts";
import { MemoryLog } from "../../storage/wal/memoryLog.ts";
import { type DiskRaftLog, openRaftLog } from "../../storage/wal/raftLog.ts";
import { type DamageKind, LogCorrupter } from "../faults/damage.ts";
import { FaultyDisk } from "./faultyDisk.ts";

export interface LogStoreParts {
  readonly id: MemberId;
  readonly membership: Membership;
  readonly random: Prng;
  /** Runs the completion of a sync when its time has come, in this incarnation of the member. */
  readonly whenSynced: (complete: () => void) => void;
  /** Runs in a later turn of this incarnation. */
  readonly defer: (run: () => void) => void;
}

export interface LogStore {
  /** The log as the current incarnation finds it. */
  readonly log: RaftLog;
  /** Makes the new log begin after a snapshot, as a restore does. */
  beginAfter(snapshot: SnapshotMeta): void;
  /** Call it after every write to the log. */
  afterSave(): void;
  /** Simulates a crash. @returns what survived of the writes that were not finished. */
  crash(): string;
  /** Corrupts the log while the member is down. @returns a description of the damage, if any. */
  damage(kind: DamageKind): string | undefined;
  /** Call it after `crash`. @returns a function that returns the log to this state, once. */
  saveImage(): () => void;
  /** New segments fail with ENOSPC until a crash or `makeSpace`. */
  fill(): void;
  makeSpace(): void;
}

const snapshotWrite = (snapshot: SnapshotMeta): LogWrite => ({
  hardState: { term: snapshot.term, vote: noMember, commit: snapshot.index },
  entries: [],
  snapshot,
});

export class MemoryStore implements LogStore {
  readonly #random: Prng;
  #log: MemoryLog;

  constructor({ membership, random, whenSynced }: LogStoreParts) {
    this.#random = random;
    this.#log = new MemoryLog({ membership, delay: whenSynced });
  }

  get log(): RaftLog {
    return this.#log;
  }

  beginAfter(snapshot: SnapshotMeta): void {
    this.#log.save(snapshotWrite(snapshot), true, () => {});
    this.#log = this.#log.afterCrash(this.#log.pendingCount);
  }

  afterSave(): void {}

  crash(): string {
    const count = this.#log.pendingCount;
    const kept = this.#random.integer(count + 1);
    this.#log = this.#log.afterCrash(kept);
    return `${kept} of ${count} unfinished writes survive`;
  }

  damage(): undefined {}

  saveImage(): () => void {
    const image = this.#log;
    this.#log = image.afterCrash();
    return () => {
      this.#log = image.afterCrash();
    };
  }

  fill(): void {}

  makeSpace(): void {}
}

/** Segments are small, so that a run fills several. */
const segmentBytesMax = 64 * 1024;
const recentBytesMax = 2 * 1024;
const uncopiedBytesMin = 100;
const largeSyncBytes = 1024;
const clusterId = 9n;

export class SegmentStore implements LogStore {
  readonly #parts: LogStoreParts;
  readonly #sync: "inline" | "pooled";
  #disk = new FaultyDisk();
  #log: DiskRaftLog;
  /** The number of the disk's pending syncs whose completion is already scheduled. */
  #scheduledSyncCount = 0;

  constructor(parts: LogStoreParts, sync: "inline" | "pooled") {
    this.#parts = parts;
    this.#sync = sync;
    this.#log = this.#open({ mayCreate: true });
  }

  get log(): RaftLog {
    return this.#log;
  }

  beginAfter(snapshot: SnapshotMeta): void {
    this.#log.save(snapshotWrite(snapshot), true, () => {});
    while (this.#disk.syncs.length > 0) this.#disk.completeSync();
    this.#log.close();
    this.#reopen();
  }

  afterSave(): void {
    while (this.#scheduledSyncCount < this.#disk.syncs.length) {
      this.#scheduledSyncCount++;
      this.#parts.whenSynced(() => {
        this.#scheduledSyncCount--;
        this.#disk.completeSync();
        this.afterSave();
      });
    }
  }

  /** Of the unsynced sectors, either none, all, about half or about an eighth survive. */
  crash(): string {
    const { random } = this.#parts;
    const survivesOneIn = [0, 1, 2, 8][random.integer(4)] ?? 0;
    this.#disk.undoRemovals(random.integer(4));

    let sectors = 0;
    this.#disk = this.#disk.crash(() => {
      sectors++;
      return random.oneIn(survivesOneIn);
    });

    this.#reopen();
    return `${sectors} unsynced sectors, of which 1 in ${survivesOneIn} survives, the log ends at ${this.#log.lastIndex()}`;
  }

  damage(kind: DamageKind): string | undefined {
    const { random } = this.#parts;
    // The crash has just reopened the log, so all data before that point was intact.
    const corrupter = new LogCorrupter(this.#disk);
    this.#log.close();

    const disk = this.#disk.clone();
    const damage = corrupter.damage(disk, kind, random);
    this.#disk = disk;
    this.#reopen();
    return damage;
  }

  saveImage(): () => void {
    const image = this.#disk.clone();
    return () => {
      this.#disk = image;
      this.#reopen();
    };
  }

  fill(): void {
    const { faults } = this.#disk;
    faults.prepare = "ENOSPC";
    faults.create = "ENOSPC";
  }

  makeSpace(): void {
    const { faults } = this.#disk;
    faults.create = undefined;
    faults.prepare = undefined;
  }

  #reopen(): void {
    this.#scheduledSyncCount = 0;
    this.#log = this.#open({ mayCreate: false });
    // Recovery waits for its own removals.
    this.#disk.finishRemovals();
  }

  #open({ mayCreate }: { mayCreate: boolean }): DiskRaftLog {
    const { id, membership, random, defer } = this.#parts;
    return openRaftLog({
      disk: this.#disk,
      clock: { nowMs: () => 0 },
      log: silentLog,
      membership,
      mayCreate,
      owner: { clusterId, memberId: id },
      salt: () => (BigInt(random.bits32()) << 32n) | BigInt(random.bits32()),
      mayRepair: true,
      defer,
      segmentBytesMax,
      recentBytesMax,
      uncopiedBytesMin,
      largeSyncBytes,
      sync: this.#sync,
    });
  }
}
