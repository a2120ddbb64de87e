// The skewed key distributions of YCSB, by the approximation of Gray et al. (SIGMOD 1994).

const theta = 0.99;
const zeta2 = 1 + 2 ** -theta;
/** YCSB draws from this many items, whatever the number of keys. */
const items = 1e10;
/** The sum of `rank ** -theta` over all items. The first item has a share of 1 / 26.47, or 3.8%. */
const itemsZeta = 26.469028;

/** Selects one of `count` keys. @param uniform a random number in [0, 1). */
export type Distribution = (uniform: number, count: number) => number;

/** Hashes the items into the keys, so that the popular keys are not adjacent. */
export const scrambledZipfian: Distribution = (uniform, count) =>
  hash(drawRank(uniform, items, itemsZeta)) % count;

/** Ranks the keys from the newest to the oldest. Their number may grow between calls. */
export function latest(): Distribution {
  let summed = 0;
  let zeta = 0;
  return (uniform, count) => {
    while (summed < count) {
      summed++;
      zeta += summed ** -theta;
    }
    return count - 1 - drawRank(uniform, count, zeta);
  };
}

/** @returns a rank below `count`; 0 is the most frequent. */
function drawRank(uniform: number, count: number, zeta: number): number {
  if (uniform * zeta < zeta2) return uniform * zeta < 1 ? 0 : 1;
  const eta = (1 - (2 / count) ** (1 - theta)) / (1 - zeta2 / zeta);
  return Math.floor(count * (eta * uniform - eta + 1) ** (1 / (1 - theta)));
}

/** The 32-bit finalizer of MurmurHash3. */
function hash(rank: number): number {
  let bits = (rank + 1) | 0;
  bits = Math.imul(bits ^ (bits >>> 16), 0x85eb_ca6b);
  bits = Math.imul(bits ^ (bits >>> 13), 0xc2b2_ae35);
  return (bits ^ (bits >>> 16)) >>> 0;
}
