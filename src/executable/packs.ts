// Divides the assets into the files that Node embeds. At each start, Node touches a page of every
// such file, so there must be few. V8 counts a whole file as memory of each thread that reads from
// it, so a single one would cause a full garbage collection at each start.

/** A larger asset is alone in its pack. */
export const packBytesMax = 1 << 20;

export type Place = readonly [pack: string, offset: number, length: number];

/** @param lengths of the assets, in the order in which they are appended to their packs. */
export function assignPlaces(lengths: ReadonlyMap<string, number>): Record<string, Place> {
  const places: Record<string, Place> = {};
  let number = 0;
  let offset = 0;
  for (const [name, length] of lengths) {
    if (offset + length > packBytesMax) {
      number++;
      offset = 0;
    }
    places[name] = [`pack-${number}`, offset, length];
    offset += length;
  }
  return places;
}
