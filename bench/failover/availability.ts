/** Times count from the injection of the fault. */
export interface Probe {
  readonly sentMs: number;
  respondedMs: number | undefined;
  succeeded: boolean;
}

/** A figure is null if its event did not happen during the observation. */
export interface Availability {
  /** The longest time without an acknowledged put. */
  readonly outageMs: number | null;
  /** The time after which every put had a normal latency. */
  readonly recoveryMs: number | null;
  /** Mean latency of the puts acknowledged in the last `stableMs`. */
  readonly finalLatencyMs: number | null;
}

export const normalLatencyMsMax = 150;

export function computeAvailability(
  probes: readonly Probe[],
  endMs: number,
  { stableMs, expectsErrors }: { readonly stableMs: number; readonly expectsErrors?: true },
): Availability {
  const acknowledged = probes
    .flatMap(({ sentMs, respondedMs = 0, succeeded }) =>
      succeeded ? { atMs: respondedMs, latencyMs: respondedMs - sentMs } : [],
    )
    .sort((a, b) => a.atMs - b.atMs);
  const longestGapMs = acknowledged.reduce(
    (max, { atMs }, i) => Math.max(max, atMs - (acknowledged[i - 1]?.atMs ?? 0)),
    0,
  );
  const recent = acknowledged.filter(({ atMs }) => atMs > endMs - stableMs);

  const lastBad = probes.findLastIndex(
    ({ sentMs, respondedMs, succeeded }) =>
      (respondedMs ?? endMs) - sentMs > normalLatencyMsMax ||
      (respondedMs !== undefined && !succeeded && !expectsErrors),
  );
  const recoveryMs = probes[lastBad + 1]?.respondedMs ?? endMs;

  return {
    outageMs:
      recent.length === 0 ? null : Math.max(longestGapMs, endMs - (recent.at(-1)?.atMs ?? 0)),
    recoveryMs: endMs - recoveryMs >= stableMs ? recoveryMs : null,
    finalLatencyMs:
      recent.length === 0
        ? null
        : recent.reduce((sum, { latencyMs }) => sum + latencyMs, 0) / recent.length,
  };
}
