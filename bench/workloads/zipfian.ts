// Zipfian ranks in constant time, by the approximation of Gray et al. (SIGMOD 1994) that YCSB uses.

const theta = 0.99;

/** @returns a function from a uniform number in [0, 1) to a rank below `count`; 0 is most frequent. */
export function zipfian(count: number): (uniform: number) => number {
  let zeta = 0;
  for (let rank = 1; rank <= count; rank++) zeta += rank ** -theta;
  const zeta2 = 1 + 2 ** -theta;
  const eta = (1 - (2 / count) ** (1 - theta)) / (1 - zeta2 / zeta);
  return (uniform) => {
    if (uniform * zeta < zeta2) return uniform * zeta < 1 ? 0 : 1;
    return Math.floor(count * (eta * uniform - eta + 1) ** (1 / (1 - theta)));
  };
}
