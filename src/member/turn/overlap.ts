// Decides when a round may start while others are in progress. Nearby members answer before this
// matters. Rounds with distant ones overlap, but a small amount of data waits a little if much more
// is in transit.

/**
 * Shortest time between two overlapping rounds: about the duration of a round between nearby
 * members.
 */
export const overlapMsMin = 1;
/** A round with at least this share of the data in transit starts after that time ... */
const largeShare = 0.5;
/** ... and a smaller one later, in inverse proportion: one with a tenth starts after 20 ms. */
const smallShareMs = 2;

/**
 * @returns the milliseconds from the start of the last round until one with `waitingBytes` may
 * start.
 */
export function overlapsAfterMs(waitingBytes: number, inFlightBytes: number): number {
  if (waitingBytes >= largeShare * inFlightBytes) return overlapMsMin;
  return (smallShareMs * inFlightBytes) / waitingBytes;
}
