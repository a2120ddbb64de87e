// Lets a member serve reads while the disk has no space to complete its force (raiseAfterForce.ts).
//
// The member changes nothing on its disk, which stays as after a power cut at that step. It applies
// its log in memory, and elects itself in a log that exists only in memory and is always full.
import { assert } from "../../base/assert.ts";
import { EntryKind } from "../../raft/types.ts";
import { applyRemainingEntries } from "../../state/apply/remainingEntries.ts";
import { EngineFault } from "../../storage/engineFault.ts";
import type { LogWrite, RaftLog } from "../../storage/wal/log.ts";
import { MemoryLog } from "../../storage/wal/memoryLog.ts";
import type { AppliedState } from "../appliedState.ts";

/**
 * Call it instead of continuing `raiseAfterForce`. Only a new start completes the force.
 *
 * @returns the log with which the member must be booted.
 * @throws {EngineFault} noSpace, if the store is so far behind that memory cannot hold the rest.
 */
export function suspendForce(raftLog: RaftLog, applied: AppliedState): RaftLog {
  const state = applied.current;
  state.isReadOnly = true;

  // The former members must be known as removed before any of them connects.
  for (const _entry of applyRemainingEntries(raftLog, state)) {
    applied.fenceCommands.length = 0;
    if (applied.isBacklogFull) throw new EngineFault({ kind: "noSpace" });
  }

  const membership = state.members.configurations.at(-1)?.membership;
  assert(membership !== undefined, "the state has the forced entries");
  const base = { index: state.applied, term: state.appliedTerm, membership };
  const hardState = { ...raftLog.initialState().hardState, commit: base.index };
  return new FullLog({ membership }, { hardState, base, entries: [] });
}

class FullLog extends MemoryLog {
  override readonly isOutOfSpace = true;

  override hasSpace(): boolean {
    return false;
  }

  override save(write: LogWrite, mustSync: boolean, done: (error?: Error) => void): boolean {
    const hasChanges = write.entries.some(({ kind }) => kind !== EntryKind.barrier);
    assert(!hasChanges, "nothing is committed while a force is suspended");
    return super.save(write, mustSync, done);
  }
}
