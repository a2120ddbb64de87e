// The only member of a cluster without a data directory. Its store ends with its thread, so a
// restart needs its whole log. It keeps that log for as long as its memory budget allows.

import type { MemoryAccounts } from "../../base/memory/memoryAccounts.ts";
import { StartError } from "../../base/startError.ts";
import type { CompactionBounds } from "../../member/settings.ts";
import { LogFault, type RaftLog } from "../../storage/wal/log.ts";
import { sectorBytes } from "../../storage/wal/record.ts";

/** The entries' data may take this share of the budget, and so may the padding of their writes. */
const completeLogShare = 1 / 8;
/** The share for each bound of an incomplete log, which only helps members that are added later. */
const incompleteLogShare = 1 / 64;

/** @param usual the bounds of a member that has peers or a disk. */
export function createLoneBounds(
  usual: CompactionBounds,
  log: RaftLog,
  memory: MemoryAccounts,
): CompactionBounds {
  const computeShare = (share: number, unitBytes: number): number =>
    Math.floor((share * memory.budget.bytes) / unitBytes);
  const limitMargin = (usualBound: number, unitBytes = 1): number =>
    Math.min(usualBound, computeShare(incompleteLogShare, unitBytes));
  const limitGrowth = (usualBound: number, unitBytes = 1): number =>
    log.firstIndex() === 1
      ? computeShare(completeLogShare, unitBytes)
      : limitMargin(usualBound, unitBytes);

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
