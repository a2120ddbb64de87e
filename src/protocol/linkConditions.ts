// The delays that fault injection adds to one direction of a link.

export interface LinkConditions {
  /** The delay of every message, in milliseconds. */
  readonly latencyMs?: number;
  /** The maximum additional random delay, in milliseconds. */
  readonly jitterMs?: number;
  /** The bandwidth limit. There is none by default, or if it is 0. */
  readonly bytesPerSecond?: number;
}
