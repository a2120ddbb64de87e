// A revision is {main, sub}: main counts the transactions that changed the store, sub the changes
// within one, from 0. As a key of Table.key, its byte order is the order of revisions:
//
//   0           8        12
//   | main u64  | sub u32 |      big endian

import { Revision } from "../../base/brand.ts";
import { setUint32Be, uint32BeAt } from "../../base/integers.ts";

export const revisionKeyBytes = 12;

const two32 = 0x1_0000_0000;

/** Writes `revisionKeyBytes` bytes to `target` at `offset`. */
export function writeRevisionKey(target: Buffer, offset: number, main: number, sub: number): void {
  setUint32Be(target, offset, Math.floor(main / two32));
  setUint32Be(target, offset + 4, main);
  setUint32Be(target, offset + 8, sub);
}

export function mainOfKey(key: Uint8Array, at = 0): Revision {
  return Revision(uint32BeAt(key, at) * two32 + uint32BeAt(key, at + 4));
}

export function subOfKey(key: Uint8Array, at = 0): number {
  return uint32BeAt(key, at + 8);
}
