// The range of times that a correct wall clock can show: the years 2020 to 2099.

/** Revisions of restored clusters count from this time, so it must never change. */
export const earliestPlausibleMs = 1_577_836_800_000;
const latestPlausibleMs = 4_102_444_800_000;

export const isPlausibleTime = (timeMs: number): boolean =>
  timeMs >= earliestPlausibleMs && timeMs < latestPlausibleMs;
