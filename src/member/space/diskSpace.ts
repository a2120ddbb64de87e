// Tracks whether the disk is full. A member keeps running on a full disk, because reads need no
// space and the rest of the log's last segment is enough for votes. It rejects writes until there
// is space again.

import { totalBytes } from "../../base/bytes.ts";
import type { Log } from "../../base/ports.ts";
import type { RaftLog } from "../../storage/wal/log.ts";

interface DiskSpaceParts {
  readonly raftLog: Pick<RaftLog, "isOutOfSpace" | "hasSpace" | "checkSpace">;
  readonly store: { readonly writer: { readonly isOutOfSpace: boolean } };
  readonly log: Log;
}

export class DiskSpace {
  readonly #parts: DiskSpaceParts;
  #wasFull = false;

  constructor(parts: DiskSpaceParts) {
    this.#parts = parts;
  }

  get isFull(): boolean {
    return this.#parts.raftLog.isOutOfSpace || this.#parts.store.writer.isOutOfSpace;
  }

  /**
   * Whether there is still space for these entries from another member.
   * @param heldBytes the size of the earlier entries that the log has not been given yet.
   */
  accepts(datas: readonly Uint8Array[], heldBytes = 0): boolean {
    if (!this.isFull || datas.length === 0) return true;
    return this.#parts.raftLog.hasSpace(heldBytes + totalBytes(datas));
  }

  /** @returns the new condition of the disk, if it has changed. */
  tick(): "full" | "available" | undefined {
    const { raftLog, log } = this.#parts;
    raftLog.checkSpace();
    const { isFull } = this;
    if (isFull === this.#wasFull) return undefined;

    this.#wasFull = isFull;
    if (isFull) log.warn("no space left on the disk: serving reads and rejecting writes");
    else log.warn("disk space is available again: accepting writes");
    return isFull ? "full" : "available";
  }
}
