// Log repair: a member that lost acknowledged entries receives them from the leader, and does not
// vote until it has every entry that it may have acknowledged (src/docs/internals/consensus.md).
//
// The same repair follows a rollback of the disk, which a heartbeat reveals (`detectRollback`). A
// leader that first learns of the loss from a rejected append therefore sends one more heartbeat
// before it lowers its match index.
import { LogIndex, type MemberId, Term } from "../base/brand.ts";
import type { Core } from "./core.ts";
import { higherFloor, type RepairFloor } from "./types.ts";

/**
 * The commit index of a heartbeat never exceeds what this member acknowledged to that leader. If it
 * exceeds what this member remembers, the disk has lost entries. The floor of a repair in progress
 * may not cover them, because the disk can have returned to the time of an earlier repair.
 */
export function detectRollback(core: Core, commit: LogIndex): void {
  if (commit <= core.acceptedIndexMax) return;
  const floor = { index: commit, term: core.term };
  core.acceptedIndexMax = commit;
  core.repair = higherFloor(core.repair ?? floor, floor);
  core.isRepairFloorUnsaved = true;
}

/** @returns a new floor once, when the log has to store it. */
export function takeUnsavedFloor(core: Core): RepairFloor | undefined {
  if (!core.isRepairFloorUnsaved) return undefined;
  core.isRepairFloorUnsaved = false;
  return core.repair;
}

/**
 * Whether this log holds every committed entry that it acknowledged before the loss. Either is
 * enough:
 *
 * 1. It is committed up to the floor's index and term: entries acknowledged up to there are in it,
 *    or were never committed. An entry of that term also makes it reject every candidate of that
 *    term, in which it may have forgotten a vote.
 * 2. It has a committed entry of a later term than the floor's. That term's leader held everything
 *    committed before (leader completeness), and up to that entry the two logs are equal.
 */
export function isRepaired({ repair, log }: Core): boolean {
  if (repair === undefined) return false;
  const term = log.term(log.commit) ?? 0;
  return term > repair.term || (term === repair.term && log.commit >= repair.index);
}

/** @returns true once, when the log has to remove the floor. */
export function endRepair(core: Core): boolean {
  if (!isRepaired(core)) return false;
  core.repair = undefined;
  return true;
}

/**
 * Handles a commit index from a leader that may count on entries that this disk lost. Only entries
 * known to agree with this leader's may be committed: the log could still hold older ones in place
 * of those that it acknowledged. If the leader names a higher index, send a rejection; otherwise
 * its match index might stay wrong until the next write.
 */
export function commitVerifiedPrefix(core: Core, from: MemberId, commit: LogIndex): void {
  const { log } = core;
  log.commitTo(LogIndex(Math.min(commit, core.acceptedIndex)));
  if (commit <= log.commit || commit <= core.acceptedIndex) return;

  core.sendAfterPersist({
    kind: "appendReply",
    from: core.id,
    to: from,
    term: core.term,
    rejected: true,
    index: commit,
    hintIndex: log.commit,
    hintTerm: log.term(log.commit) ?? Term(0),
  });
}
