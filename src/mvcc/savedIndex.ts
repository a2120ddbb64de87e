// The index as it lies in memory, saved at an orderly stop so that the next start need not read all
// rows. It is only a cache: a start that finds anything wrong with it reads the rows.
//
//   blocks: | stamp | table of keys | histories | order of keys | leased slots | their leases |

import { DamagedBlocks, type ReadBlock, type WriteBlock } from "../base/blocks.ts";
import { LeaseId } from "../base/brand.ts";
import { equalBytes } from "../base/bytes.ts";
import { Index } from "./index.ts";
import type { LeaseIndex } from "./leases.ts";
import type { SavedState } from "./savedState.ts";

/** Raise it with any change of what a `save` of this room writes, or of the hash of keys. */
const layoutVersion = 1;

/** Names the rows that an index describes. */
export function stampOf(
  { revision, compacted, swept, digest }: SavedState,
  rows: number,
): Uint8Array {
  return new Uint8Array(
    Float64Array.of(layoutVersion, revision, compacted, swept, digest, rows).buffer,
  );
}

export function saveIndex(
  write: WriteBlock,
  stamp: Uint8Array,
  { index, leases }: { readonly index: Index; readonly leases: LeaseIndex },
): void {
  write(stamp);
  index.save(write);
  const slots = new Uint32Array(leases.attachedCount);
  const ids = new BigInt64Array(slots.length);
  let count = 0;
  leases.visitAttached((lease, slot) => {
    slots[count] = slot;
    ids[count++] = lease;
  });
  write(slots);
  write(ids);
}

/**
 * Also attaches the keys to their leases.
 * @returns undefined if the blocks are damaged or describe other rows; nothing was changed then.
 */
export function loadIndex(
  read: ReadBlock,
  stamp: Uint8Array,
  leases: LeaseIndex,
): Index | undefined {
  try {
    if (!equalBytes(new Uint8Array(read()), stamp)) return undefined;
    const index = Index.load(read);
    const slots = new Uint32Array(read());
    const ids = new BigInt64Array(read());
    leases.bind(index);
    for (const [i, id] of ids.entries()) leases.attach(LeaseId(id), slots[i] ?? 0);
    return index;
  } catch (error) {
    if (error instanceof DamagedBlocks) return undefined;
    throw error;
  }
}
