// The thread that checks a large store at a start. It sends the heads of the rows that passed to
// the member's thread (storeSurvey.ts).
import { equalBytes } from "../../base/bytes.ts";
import { systemClock } from "../../base/system.ts";
import { type RowHeads, RowHeadsWriter } from "../../state/mvcc/index/rowHeads.ts";
import { decodeSavedState, freshState, savedStateKey } from "../../state/mvcc/savedState.ts";
import { Table } from "../../storage/engine.ts";
import { checkLmdbFile } from "../../storage/lmdb/lmdbCheck.ts";
import { withLmdbTrees } from "../../storage/lmdb/lmdbScan.ts";
import type { LmdbTrees } from "../../storage/lmdb/lmdbTree.ts";
import { useNativeCrc } from "../../storage/wal/nativeCrc.ts";
import type { StartProgress } from "./startProgress.ts";
import { StartReports } from "./startReports.ts";

const messageRows = 8_192;
/** The limit of "heads" messages that wait for the member's thread. */
export const unreadMessagesMax = 32;

export interface CheckRequest {
  readonly file: string;
  /** The shared count of unread "heads" messages. The receiver decrements it and notifies. */
  readonly unread: Int32Array;
}

export type CheckEvent =
  | { readonly kind: "plan"; readonly revision: number; readonly rows: number }
  | { readonly kind: "heads"; readonly heads: RowHeads }
  | { readonly kind: "progress"; readonly progress: StartProgress }
  | { readonly kind: "end"; readonly isIntact: boolean };

/** @param post copies the message. */
export function runCheck({ file, unread }: CheckRequest, post: (event: CheckEvent) => void): void {
  useNativeCrc();
  post(withLmdbTrees(file, readPlan));

  const writer = new RowHeadsWriter(messageRows, (heads) => {
    while (Atomics.wait(unread, 0, unreadMessagesMax) !== "not-equal") {
      // Block for as long as the receiver has the maximum of unread messages.
    }
    Atomics.add(unread, 0, 1);
    post({ kind: "heads", heads });
  });
  const reports = new StartReports(systemClock, (progress) => post({ kind: "progress", progress }));

  const damage = checkLmdbFile(file, reports.of("check"), writer);
  writer.flush();
  post({ kind: "end", isIntact: damage === undefined });
}

/** Reads pages that are not checked yet, without LMDB. The check then confirms them. */
function readPlan(trees: LmdbTrees): CheckEvent {
  let saved = freshState;
  trees.rows(Table.meta).next((key, value) => {
    if (equalBytes(key, savedStateKey)) saved = decodeSavedState(value);
    return saved === freshState;
  });
  return { kind: "plan", revision: saved.revision, rows: trees.rows(Table.key).total };
}
