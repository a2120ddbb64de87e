// etcd's --force-new-cluster: writes entries into the log that remove all other members, without
// their agreement. They may have had later writes, or be forced too, so the history gets a new ID.
import { assert } from "../../base/assert.ts";
import { LogIndex, Term } from "../../base/brand.ts";
import { emptyBytes } from "../../base/bytes.ts";
import { decodeChange, encodeChange } from "../../raft/membership.ts";
import type { RaftNode } from "../../raft/node.ts";
import { changesToStandAlone } from "../../raft/standAlone.ts";
import { type Entry, EntryKind } from "../../raft/types.ts";
import { BatchBuilder } from "../../state/apply/command.ts";
import { decodeContext, type MemberAttributes } from "../../state/apply/memberRecord.ts";
import { Members } from "../../state/apply/members.ts";
import { renewedHistoryId } from "../../state/apply/originRecords/historyId.ts";
import { decodeSavedState, savedStateKey } from "../../state/mvcc/savedState.ts";
import { type Engine, Table } from "../../storage/engine.ts";
import { LogFault, type RaftLog } from "../../storage/wal/log.ts";
import type { MemberIdentity } from "../context.ts";
import type { MemberPorts } from "../ports.ts";

const readBytesMax = 4 << 20;

/**
 * Changes the log durably, so that a new raft on it has no peers. All entries in the log stay and
 * will be committed: they may have been acknowledged even if this member has not heard so.
 *
 * @param raft a raft on the log as it is now. It cannot be used afterwards.
 * @throws {LogFault} if the log has lost entries, since no other member could repair it.
 * @throws {NotForcedError} if this member does not belong to the cluster in the log, or the option
 * was left set while the cluster grew again.
 */
export function forceAlone(
  { id: self, wasForced }: Pick<MemberIdentity, "id" | "wasForced">,
  { raftLog, log, random }: Pick<MemberPorts, "raftLog" | "log" | "random">,
  raft: RaftNode,
): void {
  const { repair } = raftLog.initialState();
  const lastIndex = raftLog.lastIndex();
  if (repair !== undefined) throw new LogFault({ kind: "alone", lastIndex, repair });

  const changes = changesToStandAlone(raft.latestMembership, self);
  if (typeof changes === "string") throw new NotForcedError(changes);
  if (changes.length === 0) return;
  if (wasForced) {
    throw new NotForcedError(
      "the previous start had this flag too, and members were added since or were still running. Remove the flag. To remove those members after all, start once without it",
    );
  }
  if (raft.latestMembershipIndex === 0) {
    throw new NotForcedError("the cluster was never initialized");
  }

  const { term: before, commit } = raft.status();
  const term = Term(before + 1);
  const historyId = new BatchBuilder().finish(renewedHistoryId(term, random));
  const contents: Pick<Entry, "kind" | "data">[] = [{ kind: EntryKind.normal, data: historyId }];
  for (const change of changes) {
    contents.push({ kind: EntryKind.membership, data: encodeChange(change, emptyBytes) });
  }
  const entries = contents.map(
    (content, i): Entry => ({ ...content, term, index: LogIndex(lastIndex + 1 + i) }),
  );

  const hardState = { term, vote: self, commit };
  const isSaved = raftLog.save({ hardState, entries }, true, () => {});
  // The first write of a log is synchronous; later ones may be asynchronous on a slow disk.
  assert(isSaved, "the changes are durable before anything is built on them");
  log.warn("continuing without the other members", { self, removed: changes.length });
}

/** The last entry whose changes the store has completely. */
export function readStoredIndex(engine: Engine): number {
  const saved = engine.get(Table.meta, savedStateKey);
  return saved === undefined ? 0 : decodeSavedState(saved).applied.index;
}

/** The members in the store, and those that later entries of the log add or move. */
export function recordedMembers(log: RaftLog, engine: Engine): readonly MemberAttributes[] {
  const members = [...Members.load(engine).all()];
  const to = LogIndex(log.lastIndex() + 1);
  let from = Math.max(readStoredIndex(engine) + 1, log.firstIndex());
  while (from < to) {
    const entries = log.entries({ from: LogIndex(from), to, bytesMax: readBytesMax });
    for (const { kind, data } of entries) {
      const context = kind === EntryKind.membership ? decodeChange(data)?.context : undefined;
      if (context?.length) members.push(...(decodeContext(context)?.members ?? []));
      from++;
    }
  }
  return members;
}

/** An error whose message is shown to the user. */
export class NotForcedError extends Error {
  override readonly name = "NotForcedError";

  constructor(reason: string) {
    super(`--force-new-cluster failed: ${reason}`);
  }
}
