// The mark of a term: a random number in the barrier with which its leader begins. After disks were
// restored, a term can be led twice, and only the marks distinguish the two histories.
//
//   data: | mark, u48 BE |
//
// In logs from before 0.9.0, the barriers are empty.
import { asBuffer } from "../base/bytes.ts";
import type { Random } from "../base/ports.ts";
import { type Entry, EntryKind } from "./types.ts";

const markBytes = 6;
export const noMark = 0;
/**
 * The mark of the term in which a restored log begins, which had no leader. It equals no drawn
 * mark, whose low 24 bits are never zero.
 */
export const restoredMark = 2 ** 24;

export function drawTermMark(random: Random): Uint8Array {
  const data = Buffer.alloc(markBytes);
  data.writeUIntBE(random.integer(2 ** 24), 0, 3);
  data.writeUIntBE(1 + random.integer(2 ** 24 - 1), 3, 3);
  return data;
}

export const decodeTermMark = ({ kind, data }: Entry): number =>
  kind === EntryKind.barrier && data.length === markBytes
    ? asBuffer(data).readUIntBE(0, markBytes)
    : noMark;
