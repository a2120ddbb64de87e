// Reads the changes of a revision from a store's history.

import { rowKeyText } from "../../protocol/proto/row.ts";
import { isTombstone, rowOfStored } from "../../state/mvcc/rows/row.ts";
import type { Change } from "../../state/mvcc/state.ts";
import type { Store } from "../../state/mvcc/store.ts";

export function changesAt(store: Store, revision: number): readonly Change[] {
  const changes: Change[] = [];
  store.history({ main: revision, sub: 0 }, (main, _sub, stored) => {
    if (main !== revision) return false;
    const row = Uint8Array.from(rowOfStored(stored));
    changes.push({
      kind: isTombstone(stored) ? "delete" : "put",
      key: rowKeyText(row),
      row,
      rowBytes: row.length,
    });
    return true;
  });
  return changes;
}
