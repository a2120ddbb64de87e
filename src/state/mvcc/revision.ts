// A revision is {main, sub}: main counts the transactions that changed the store, sub the changes
// within one. As a key of Table.key, its byte order is the order of revisions:
//
//   0           8        12
//   | main u64  | sub u32 |      big endian
import { Revision } from "../../base/brand.ts";

export interface RevisionPair {
  readonly main: Revision;
  /** From 0, in the order of execution within one main revision. */
  readonly sub: number;
}

export const revisionKeyBytes = 12;

const two32 = 0x1_0000_0000;

/** Returns a negative number, 0 or a positive number. */
export function compareRevisions(a: RevisionPair, b: RevisionPair): number {
  return a.main === b.main ? a.sub - b.sub : a.main - b.main;
}

/** Writes `revisionKeyBytes` bytes to `target` at `offset`. */
function writeRevisionKey(target: Buffer, offset: number, revision: RevisionPair): void {
  writeKeyOf(target, offset, revision.main, revision.sub);
}

/** The same without an object, for code that runs once per row. */
export function writeKeyOf(target: Buffer, offset: number, main: number, sub: number): void {
  const high = Math.floor(main / two32);
  // Buffer's own methods check their arguments first, which costs more than the write.
  for (let at = offset, shift = 24; shift >= 0; at++, shift -= 8) {
    target[at] = high >>> shift;
    target[at + 4] = main >>> shift;
    target[at + 8] = sub >>> shift;
  }
}

/** @returns a key that owns its memory. */
export function revisionKey(revision: RevisionPair): Buffer {
  const key = Buffer.allocUnsafeSlow(revisionKeyBytes);
  writeRevisionKey(key, 0, revision);
  return key;
}

export function mainOfKey(key: Uint8Array, at = 0): Revision {
  return Revision(u32(key, at) * two32 + u32(key, at + 4));
}

export function subOfKey(key: Uint8Array, at = 0): number {
  return u32(key, at + 8);
}

function u32(bytes: Uint8Array, at: number): number {
  const high = ((bytes[at] ?? 0) << 8) | (bytes[at + 1] ?? 0);
  const low = ((bytes[at + 2] ?? 0) << 8) | (bytes[at + 3] ?? 0);
  return high * 0x1_0000 + low;
}
