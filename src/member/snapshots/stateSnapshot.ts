// The whole state of a member at one moment: pinned rows, and the metadata that raft needs.
//
// The index and term come from the pinned rows, because LMDB can expose a batch before its callback
// has run.

import type { RaftNode } from "../../raft/node.ts";
import type { SnapshotMeta } from "../../raft/types.ts";
import { decodeSavedState, savedStateKey } from "../../state/mvcc/savedState.ts";
import { type Engine, type PinnedRows, Table } from "../../storage/engine.ts";
import { countEngineRows } from "../store/operations.ts";

/** Pinned rows, and the index of the last entry in them. The owner must close the rows. */
export interface StateSnapshot {
  readonly meta: SnapshotMeta;
  readonly rows: PinnedRows;
  /** The total for progress reports. */
  readonly rowCount?: number;
}

/**
 * Reads index and term from the pinned rows, since the engine may already have a batch that its
 * writer does not know to be complete.
 *
 * @returns undefined if nothing was written yet.
 */
export function takeSnapshot(
  engine: Engine,
  raft: Pick<RaftNode, "membershipAt">,
): StateSnapshot | undefined {
  const rows = engine.pin();
  const bytes = rows.get(Table.meta, savedStateKey);
  const applied = bytes && decodeSavedState(bytes).applied;
  const membership = applied && raft.membershipAt(applied.index);
  if (applied === undefined || membership === undefined || applied.index === 0) {
    rows.close();
    return undefined;
  }

  return { meta: { ...applied, membership }, rows, rowCount: countEngineRows(engine) };
}
