// The size of randomized tests, which `npm test -- --scale N` multiplies.

export const scaled = (count: number): number =>
  count * Number(process.env.QUORLET_TEST_SCALE ?? 1);
