// Finds the keys that were put after a revision, at a cost that depends only on the changes since.
import { rowKeyText } from "../../../protocol/proto/row.ts";
import { visitHistory } from "../history.ts";
import { isTombstone, rowOfStored } from "../rows/row.ts";
import type { StoreState } from "../state.ts";

/**
 * Includes every living key whose last put is after `revision`, even if that is compacted: a
 * compaction never removes such a row. It may include keys that were deleted since.
 *
 * @returns keys in latin1; undefined if more than `rowsMax` rows would have to be read.
 */
export function keysPutAfter(
  { engine, rows: { recent } }: StoreState,
  { revision, rowsMax }: { readonly revision: number; readonly rowsMax: number },
): ReadonlySet<string> | undefined {
  const keys = new Set<string>();
  let rows = 0;
  const starts = [{ main: revision + 1, sub: 0 }];
  for (const start of starts) {
    visitHistory({ engine, recent }, start, (main, sub, stored) => {
      rows++;
      if (rows > rowsMax) return false;
      if (!isTombstone(stored)) keys.add(rowKeyText(rowOfStored(stored)));

      // Continue after the tombstones of a long deletion.
      const skipped = recent.runRowsAt(main, sub);
      if (skipped > 0) starts.push({ main, sub: sub + skipped });
      return skipped === 0;
    });
  }
  return rows > rowsMax ? undefined : keys;
}
