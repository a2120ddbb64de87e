// A revision is {main, sub}: main counts the transactions that changed the store, sub the changes
// within one. As a key of Table.key, its byte order is the order of revisions:
//
//   0           8        12
//   | main u64  | sub u32 |      big endian

import { Revision } from "../../base/brand.ts";
import { setUint32Be, uint32BeAt } from "../../base/integers.ts";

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
  setUint32Be(target, offset, Math.floor(main / two32));
  setUint32Be(target, offset + 4, main);
  setUint32Be(target, offset + 8, sub);
}

/** @returns a key that owns its memory. */
export function revisionKey(revision: RevisionPair): Buffer {
  const key = Buffer.allocUnsafeSlow(revisionKeyBytes);
  writeRevisionKey(key, 0, revision);
  return key;
}

export function mainOfKey(key: Uint8Array, at = 0): Revision {
  return Revision(uint32BeAt(key, at) * two32 + uint32BeAt(key, at + 4));
}

export function subOfKey(key: Uint8Array, at = 0): number {
  return uint32BeAt(key, at + 8);
}
