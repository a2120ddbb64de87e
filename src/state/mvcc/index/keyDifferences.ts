// Finds the position of a new key in a chunk by reading one stored key. A binary search reads
// eight, and in a large index each of them misses the processor's cache.
//
// For each key, a code records where it first differs from the key before it, and its byte there:
//
//   pod/a1   pod/a2   pod/b   role
//            5, "2"   4, "b"  0, "r"        code, 16 bits: | 255 - offset | byte |
//
// The codes describe a trie without the bytes between its branches. Following it leads to the
// stored key that shares the longest prefix with the new one (the blind search of Ferragina and
// Grossi, 1999).
import type { ByteSpan } from "../../../base/bytes.ts";
import { type KeyTable, noKey } from "./keyTable.ts";

/** A code cannot describe keys that share a longer prefix. */
const offsetMax = 255;

/** `codes[i]` belongs to `slots[i]`. The first code has no meaning. */
interface CodedSlots {
  readonly slots: Uint32Array;
  readonly count: number;
}

/** @returns undefined if two keys share too long a prefix. */
export function computeCodes(
  table: KeyTable,
  { slots, count }: CodedSlots,
): Uint16Array | undefined {
  const codes = new Uint16Array(slots.length);
  for (let i = 1; i < count; i++) {
    const key = table.span(slots[i] ?? noKey);
    table.compare(slots[i - 1] ?? noKey, key, 0);
    if (table.commonPrefixLength > offsetMax) return undefined;
    codes[i] = packCode(key, table.commonPrefixLength);
  }
  return codes;
}

/**
 * Inserts the code of a key that is not in the chunk, which must not be empty.
 * @returns the key's position; undefined if it shares too long a prefix with another.
 */
export function insertCode(
  table: KeyTable,
  { slots, count }: CodedSlots,
  codes: Uint16Array,
  key: ByteSpan,
): number | undefined {
  let position = findClosest(key, codes, count);
  const closest = slots[position] ?? noKey;
  const isAfter = table.compare(closest, key, 0) < 0;
  const offset = table.commonPrefixLength;
  if (offset > offsetMax) return undefined;

  if (isAfter) {
    const code = packCode(key, offset);
    position++;
    while (position < count && (codes[position] ?? 0) < code) position++;
    codes.copyWithin(position + 1, position, count);
    codes[position] = code;
  } else {
    while (position > 0 && offsetOf(codes[position] ?? 0) > offset) position--;
    // The new key takes over the code of its successor.
    codes.copyWithin(position + 1, position, count);
    codes[position + 1] = packCode(table.span(closest), offset);
  }
  return position;
}

/** @param count the number of keys before the removal. */
export function removeCode(codes: Uint16Array, position: number, count: number): void {
  // The successor differs from its new predecessor at the earlier of the two offsets.
  const code = Math.max(codes[position] ?? 0, codes[position + 1] ?? 0);
  codes.copyWithin(position, position + 1, count);
  codes[position] = code;
}

/** The position of a key with the longest prefix in common with `key`. */
function findClosest(key: ByteSpan, codes: Uint16Array, count: number): number {
  const length = key.to - key.from;
  let closest = 0;
  // Later keys that differ beyond this offset belong to a branch that was not taken.
  let limit = offsetMax;
  for (let i = 1; i < count; i++) {
    const code = codes[i] ?? 0;
    const offset = offsetOf(code);
    if (offset > limit) continue;
    limit = offset;
    if (offset < length && code === packCode(key, offset)) {
      closest = i;
      limit = offsetMax;
    }
  }
  return closest;
}

const packCode = ({ bytes, from }: ByteSpan, offset: number): number =>
  ((offsetMax - offset) << 8) | (bytes[from + offset] ?? 0);

const offsetOf = (code: number): number => offsetMax - (code >>> 8);
