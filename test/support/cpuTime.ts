// Time that does not pass while others have the processor: for what grows with the square and must
// not.

/** @returns CPU time of the quickest of three runs, in ms. */
export function cpuMsOf(run: () => void): number {
  let best = Number.POSITIVE_INFINITY;
  for (let i = 0; i < 3; i++) {
    const before = process.cpuUsage();
    run();
    const { user, system } = process.cpuUsage(before);
    best = Math.min(best, (user + system) / 1_000);
  }
  return best;
}
