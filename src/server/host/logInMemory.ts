// Keeps the log of a member without a data directory within its memory budget. The store of such a
// member ends with its thread, so a restart needs its whole log, or a snapshot from a peer.

import type { MemoryAccounts } from "../../base/memory/memoryAccounts.ts";
import { StartError } from "../../base/startError.ts";
import type { CompactionBounds } from "../../member/settings.ts";
import { LogFault, type RaftLog } from "../../storage/wal/log.ts";
import { sectorBytes } from "../../storage/wal/record.ts";

/** The entries' data may take this share of the budget, and so may the padding of their writes. */
const growthShare = 1 / 8;
/** The share of the entries that are kept for peers that lag. */
const marginShare = 1 / 32;
/** The share for each bound of a lone member's incomplete log, which only helps later members. */
const incompleteLogShare = 1 / 64;

/**
 * @param usual the bounds of a member that has a disk.
 * @param isLone whether no peer could send a snapshot. The member then keeps its whole log for as
 * long as its budget allows.
 */
export function createBoundsInMemory(
  usual: CompactionBounds,
  { log, memory, isLone }: { log: RaftLog; memory: MemoryAccounts; isLone: boolean },
): CompactionBounds {
  const computeShare = (share: number, unitBytes: number): number =>
    Math.floor((share * memory.budget.bytes) / unitBytes);

  function limitMargin(usualBound: number, unitBytes = 1): number {
    const share = isLone ? incompleteLogShare : marginShare;
    return Math.min(usualBound, computeShare(share, unitBytes));
  }

  function limitGrowth(usualBound: number, unitBytes = 1): number {
    const bound = computeShare(growthShare, unitBytes);
    if (!isLone) return Math.min(usualBound, bound);
    return log.firstIndex() === 1 ? bound : limitMargin(usualBound, unitBytes);
  }

  // The budget can change while the member runs.
  return {
    get snapshotBytes() {
      return limitGrowth(usual.snapshotBytes);
    },
    get snapshotEntries() {
      return limitGrowth(usual.snapshotEntries, sectorBytes);
    },
    get catchUpBytes() {
      return limitMargin(usual.catchUpBytes);
    },
    get catchUpEntries() {
      return limitMargin(usual.catchUpEntries, sectorBytes);
    },
  };
}

/** Translates an error with which a member in memory has failed to load its state. */
export function explainLostState(error: unknown, name: string): unknown {
  if (!(error instanceof LogFault) || error.failure.kind !== "unlikeStore") return error;
  return new StartError(
    `${name} cannot restart: its data was only in memory, and it has shortened its log to stay within its memory budget. To survive a crash, it needs a data directory (--data-dir; in a program, dataDir)`,
    { cause: error },
  );
}
