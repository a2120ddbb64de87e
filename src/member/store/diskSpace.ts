// What a member does on a full disk. Reads need none, and what is left of the log's last segment is enough for
// votes, so it goes on: it refuses writes, and takes them again when there is room.
import type { Log } from "../../base/ports.ts";
import type { RaftLog } from "../../storage/wal/log.ts";
import type { Stalls } from "../stalls.ts";

export interface DiskSpaceParts {
  readonly raftLog: Pick<RaftLog, "isOutOfSpace" | "hasRoom" | "lookForRoom">;
  /** The last batch of the store found no room. */
  readonly isStoreFull: () => boolean;
  /** Too much waits for the store. */
  readonly isBacklogFull: () => boolean;
  readonly stalls?: () => Pick<Stalls, "isDiskStalled" | "rejectsRequests">;
  readonly log: Log;
  /** There is no room any more. Another member may have some, and should lead. */
  readonly onFull: () => void;
}

export class DiskSpace {
  readonly #parts: DiskSpaceParts;
  #wasFull = false;

  constructor(parts: DiskSpaceParts) {
    this.#parts = parts;
  }

  get isStalled(): boolean {
    return this.#parts.stalls?.().isDiskStalled === true;
  }

  /** No client's write is taken. */
  get isFull(): boolean {
    return this.#parts.raftLog.isOutOfSpace || this.#parts.isStoreFull();
  }

  /**
   * Whether entries from other members still have a place. What has none is dropped, as if it were lost on the way:
   * its sender tries again until there is room.
   */
  accepts(datas: readonly Uint8Array[]): boolean {
    // Further entries would only accumulate in memory.
    if (this.#parts.stalls?.().rejectsRequests) return false;
    if (!this.isFull || datas.length === 0) return true;
    const { raftLog, isStoreFull, isBacklogFull } = this.#parts;
    const bytes = datas.reduce((sum, { length }) => sum + length, 0);
    return raftLog.hasRoom(bytes) && !(isStoreFull() && isBacklogFull());
  }

  tick(): void {
    const { raftLog, log, onFull } = this.#parts;
    raftLog.lookForRoom();
    const { isFull } = this;
    if (isFull === this.#wasFull) return;
    this.#wasFull = isFull;
    if (isFull) {
      log.warn("no space left on the disk: serving reads and rejecting writes");
      onFull();
    } else log.warn("disk space is available again: accepting writes");
  }
}
