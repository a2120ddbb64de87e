// Lists the changes of a few keys from the index, without reading the history of all other keys.
import { noKey } from "../index/keyTable.ts";
import type { KeyBounds } from "../index/sortedKeys.ts";
import type { StoreState } from "../state.ts";

export interface KeyChange {
  /** The key in latin1. */
  readonly key: string;
  readonly main: number;
  readonly sub: number;
  readonly isDeletion: boolean;
}

export interface ChangesQuery {
  /** One key in latin1, or a range. */
  readonly keys: string | KeyBounds;
  /** The first revision. It must not be compacted. */
  readonly from: number;
  /** The limit includes the deleted keys that are visited. */
  readonly keysMax: number;
  readonly changesMax: number;
}

export interface FoundChanges {
  /** The changes in the order of revisions, or undefined if a limit was exceeded. */
  readonly changes: readonly KeyChange[] | undefined;
  /** The number of keys and changes that were visited. */
  readonly visited: number;
}

export function keyChanges({ index }: StoreState, query: ChangesQuery): FoundChanges {
  const { keys, from, keysMax, changesMax } = query;
  const slots: number[] = [];
  if (typeof keys === "string") {
    slots.push(index.findText(keys));
  } else {
    index.visitSince(keys, from - 1, (slot) => {
      slots.push(slot);
      return slots.length <= keysMax;
    });
  }
  if (slots.length > keysMax) return { changes: undefined, visited: slots.length };

  const changes: KeyChange[] = [];
  for (const slot of slots) {
    if (slot === noKey || index.main(slot) < from) continue;
    const key = index.text(slot);
    index.visitChanges(slot, Number.POSITIVE_INFINITY, (main, sub, version) => {
      if (main < from) return false;
      changes.push({ key, main, sub, isDeletion: version === 0 });
      return changes.length <= changesMax;
    });
    if (changes.length > changesMax) break;
  }

  const visited = slots.length + changes.length;
  if (changes.length > changesMax) return { changes: undefined, visited };
  return { changes: changes.sort((a, b) => a.main - b.main || a.sub - b.sub), visited };
}
