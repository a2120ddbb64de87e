// Completes a force that has removed another voter. That voter may have committed later writes,
// whose revisions clients have seen, so the revision is raised and compacted, as after a restore.
//
// No entry describes the raise. It is made in the store, and the log is then emptied, so that every
// later member receives it in a snapshot.
//
//   1. The entries of the force are appended (forceAlone.ts).
//   2. The whole log is applied to the store.
//   3. The revision is raised in the store, durably.
//   4. The log is emptied.
//
// Until step 4, the log ends with the entries of the force. Every start that finds them repeats the
// steps from 2, with or without the flag, before the member campaigns. If the disk has no space for
// a step, suspendedForce.ts takes over.
import { assert } from "../../base/assert.ts";
import { LogIndex } from "../../base/brand.ts";
import { EntryKind } from "../../raft/types.ts";
import type { Applier } from "../../state/apply/applier.ts";
import { batchOrigin } from "../../state/apply/command.ts";
import { isRenewedHistoryId } from "../../state/apply/originRecords/historyId.ts";
import { applyRemainingEntries, unflushedBytesMax } from "../../state/apply/remainingEntries.ts";
import { provisionalRevision } from "../../state/apply/restoredState.ts";
import { savedStateKey } from "../../state/mvcc/savedState.ts";
import { type EngineBatch, Table } from "../../storage/engine.ts";
import type { RaftLog } from "../../storage/wal/log.ts";
import type { AppliedState } from "../appliedState.ts";
import { type RaiseContext, raisedRevision } from "../openingEntry.ts";
import type { MemberPorts } from "../ports.ts";

/** Each batch must be written to the store's engine before the generator continues. */
export type StoreWrites = Generator<EngineBatch, void>;

type Context = RaiseContext & { readonly ports: Pick<MemberPorts, "backend" | "raftLog"> };

/**
 * @returns the index before the entries of a force, if the member has not campaigned since it
 * appended them. A member that receives them from a leader has a later term.
 */
export function findUnfinishedForce(log: RaftLog): LogIndex | undefined {
  const { term } = log.initialState().hardState;

  for (let index: number = log.lastIndex(); index >= log.firstIndex(); index--) {
    const from = LogIndex(index);
    if (log.term(from) !== term) return undefined;

    const [entry] = log.entries({ from, to: LogIndex(index + 1), bytesMax: 0 });
    if (entry?.kind === EntryKind.membership) continue;

    const isForce = entry?.kind === EntryKind.normal && isRenewedHistoryId(batchOrigin(entry.data));
    return isForce ? LogIndex(index - 1) : undefined;
  }
  return undefined;
}

export function* raiseAfterForce(context: Context, applied: AppliedState): StoreWrites {
  const { backend, raftLog, log } = context.ports;
  const state = applied.current;

  for (const _entry of applyRemainingEntries(raftLog, state)) {
    // No client waits for the fences of an earlier start.
    applied.fenceCommands.length = 0;
    if (state.unflushedBytes > unflushedBytesMax) yield* flush(state);
  }
  yield* flush(state);

  const from = state.revision;
  const to = raisedRevision(context, provisionalRevision(from));
  // The skipped revisions were not written at the time of the last timestamp.
  state.revisionTimes.onBarrier(undefined);
  state.store.raiseRevision(to);
  state.revisionTimes.onCompacted();
  yield* flush(state);

  // A power cut may undo the last batch, so another one follows it.
  const saved = backend.engine.get(Table.meta, savedStateKey);
  const membership = state.members.configurations.at(-1)?.membership;
  assert(saved !== undefined && membership !== undefined, "the store has the forced entries");
  yield { puts: [{ table: Table.meta, key: savedStateKey, value: saved }], deletes: [] };

  raftLog.compact(state.applied, membership);
  log.warn("raised and compacted the revision, since the removed voters may have later writes", {
    from,
    to,
  });
}

function* flush(state: Applier): StoreWrites {
  while (!state.store.isSettled) state.store.settle();

  for (let batch = state.takeBatch(); batch !== undefined; batch = state.takeBatch()) {
    yield batch;
    state.batchWritten();
  }
}
