// The sizes and periods by which a member decides about space. Shares do not depend on the scale,
// and stand beside the functions that use them.

const mib = 1 << 20;
const minuteMs = 60_000;

/** The segments, the two margins and `tight` count for each member that has its store on the disk. */
const bytes = {
  /** The largest segment of the log. */
  segment: 16 * mib,
  /** Even a short log takes three segments at times, which would leave too little of a small disk. */
  smallSegment: 4 * mib,
  smallDisk: 512 * mib,
  /** The reserve is a segment and this, for the writes in progress and the pages of a compaction. */
  reserveMargin: 32 * mib,
  /** Space is scarce within a segment and this of the reserve: small entries take it in seconds. */
  scarceMargin: 16 * mib,
  /** With less, the log is kept short, and free pages are returned without a wait. */
  tight: 128 * mib,
  /** A smaller store has nothing to free, and its file system may wrongly report no space. */
  unlimitedStore: 4 * mib,
  /** This much may always be in progress, and the store may grow by it between two measurements. */
  slack: mib,
  /** Writes resume when the store is this far below the disk's limit, or a tenth of that limit. */
  recoveryMax: 6 * mib,
  /** The least gain for which a member returns free pages to the disk. */
  gainMin: 100 * mib,
  /** The most that an automatic copy of the store leaves to other writes. */
  copyReserveMax: 48 * mib,
  /** The distance of the positions at which the size of the log is recorded. */
  logCheckpoint: mib,
};

const ms = {
  /** Space that other files have taken costs history only after one to two of these periods. */
  patience: 5 * minuteMs,
  /** A store must stay sparse for the time between the last two compactions, within these bounds. */
  cycleMin: 60 * minuteMs,
  cycleMax: 8 * 24 * 60 * minuteMs,
  /** Members defragment one after another at this interval. They keep serving, so they need no lock. */
  turn: minuteMs,
  /** A failed defragmentation is repeated after this time, or when the store has halved. */
  retry: 10 * minuteMs,
};

/** How much space the disk has for the log. With less, the log gives its space to the store. */
export type LogRoom = "ample" | "tight" | "scarce" | "none";
/** See `CompactionBounds`. */
type LogBounds = Readonly<Record<"snapshotEntries" | "snapshotBytes" | "catchUpBytes", number>>;

/** Small entries are limited by their number, because each write of the log is padded to a sector. */
const logBounds: Readonly<Record<LogRoom, LogBounds>> = {
  ample: { snapshotEntries: Infinity, snapshotBytes: Infinity, catchUpBytes: Infinity },
  tight: { snapshotEntries: Infinity, snapshotBytes: 4 * mib, catchUpBytes: 8 * mib },
  scarce: { snapshotEntries: 8_192, snapshotBytes: 4 * mib, catchUpBytes: 8 * mib },
  none: { snapshotEntries: 2_048, snapshotBytes: mib, catchUpBytes: mib },
};

/** These follow the duration of messages and commits, which is the same at every scale. */
const intervalMs = {
  measurement: 1_000,
  /** Below its limit, a member only repeats which disk it uses. */
  usualReport: 10_000,
  /** After a compaction that has failed or has left only the minimum. */
  compactionPause: 10_000,
  indexWarning: 10 * minuteMs,
};

export interface SpaceRules {
  readonly bytes: Readonly<typeof bytes>;
  readonly ms: Readonly<typeof ms>;
  readonly logBounds: typeof logBounds;
  readonly intervalMs: Readonly<typeof intervalMs>;
}

export const spaceRules: SpaceRules = { bytes, ms, logBounds, intervalMs };

export interface SpaceScale {
  readonly bytes: number;
  readonly time: number;
}

/** Lets tests and the simulator reach every rule with little data and in a short time. */
export function scaleRules(factors: SpaceScale | undefined): SpaceRules {
  if (factors === undefined) return spaceRules;

  return {
    bytes: scale(bytes, factors.bytes),
    ms: scale(ms, factors.time),
    logBounds: mapValues(logBounds, (bounds) => scale(bounds, factors.bytes)),
    intervalMs,
  };
}

const scale = <Name extends string>(
  values: Record<Name, number>,
  factor: number,
): Record<Name, number> => mapValues(values, (value) => factor * value);

function mapValues<Name extends string, Value>(
  values: Record<Name, Value>,
  convert: (value: Value) => Value,
): Record<Name, Value> {
  const converted = { ...values };
  for (const name in converted) converted[name] = convert(values[name]);
  return converted;
}
