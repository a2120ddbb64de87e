// Estimates how long an operation will still take, from its average speed so far.

/** An earlier estimate would mostly measure the start. */
const elapsedMsMin = 1_000;

export interface Progress {
  readonly done: number;
  /** 0 if it is unknown. */
  readonly total: number;
}

/** @returns undefined if there is no basis for an estimate yet. */
export function estimateRemainingMs(
  { done, total }: Progress,
  elapsedMs: number,
): number | undefined {
  if (elapsedMs < elapsedMsMin || done <= 0 || done >= total) return undefined;
  return (elapsedMs * (total - done)) / done;
}

/** Example: `45 %, about 40 s left`. */
export function percentText({ done, total }: Progress, remainingMs: number | undefined): string {
  const percent = `${Math.min(100, Math.floor((100 * done) / total))} %`;
  return remainingMs === undefined ? percent : `${percent}, about ${roughText(remainingMs)} left`;
}

export function roughText(ms: number): string {
  const seconds = Math.ceil(ms / 1_000);
  if (seconds < 120) return `${seconds} s`;
  return seconds < 7_200 ? `${Math.round(seconds / 60)} min` : `${Math.round(seconds / 3_600)} h`;
}
