// Fills a simulated directory as restore/restore.ts does. Its log begins after the entries that
// have added the members, so a member with an empty directory needs a snapshot.

import { LogIndex, noMember, Term } from "../../../src/base/brand.ts";
import type { Entry, HardState } from "../../../src/raft/types.ts";
import { engineWith } from "../../../src/simulator/storage/disk.ts";
import {
  configurationsKey,
  encodeConfigurations,
} from "../../../src/state/apply/configurationRecord.ts";
import { memberRow } from "../../../src/state/apply/members.ts";
import { encodeSavedState, freshState, savedStateKey } from "../../../src/state/mvcc/savedState.ts";
import { type EngineRow, Table } from "../../../src/storage/engine.ts";
import { allHosts } from "./operator.ts";
import type { DataDirectory } from "./simulatedHost.ts";

export const logStart = { index: LogIndex(allHosts.length), term: Term(1) };

interface Contents {
  /** The rows of Table.meta that describe the origin. */
  readonly rows: readonly EngineRow[];
  readonly entries?: readonly Entry[];
  readonly hardState?: HardState;
}

export function fillDirectory({ members, log, backend }: DataDirectory, contents: Contents): void {
  const { index, term } = logStart;
  const { rows, entries = [], hardState = { term, vote: noMember, commit: index } } = contents;
  const membership = { voters: members.map(({ id }) => id), outgoing: [], learners: [] };
  log.save({ hardState, entries, snapshot: { index, term, membership } }, true, () => {});

  const metaRows = [
    ...rows,
    { key: configurationsKey, value: encodeConfigurations([{ index, membership }]) },
    { key: savedStateKey, value: encodeSavedState({ ...freshState, applied: logStart }) },
  ];
  backend.engine.adopt(
    engineWith([
      ...members.map((member) => ({ table: Table.members, ...memberRow({ ...member, logId: 0 }) })),
      ...metaRows.map((row) => ({ table: Table.meta, ...row })),
    ]),
  );
}
