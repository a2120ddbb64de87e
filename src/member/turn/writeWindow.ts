// Limits the cost of the clients' commands that a member has in progress, so that a new command is
// not queued behind many others in the log. The limit follows the latency of batches: it grows while
// that stays near the lowest one seen, which is the latency of the network and the disks alone.

export interface WindowBounds {
  readonly costMin: number;
  readonly costMax: number;
}

/** The minimum is enough for the full throughput between nearby members. */
export const defaultWindowBounds: WindowBounds = { costMin: 1 << 20, costMax: 64 << 20 };
/** The delay that queueing may add to a batch. With distant members, it is half their latency. */
const queueingMsMax = 15;

export class WriteWindow {
  readonly #bounds: WindowBounds;
  #limit: number;
  #cost = 0;
  #lowestLatencyMs = Number.POSITIVE_INFINITY;

  constructor(bounds = defaultWindowBounds) {
    this.#bounds = bounds;
    this.#limit = bounds.costMin;
  }

  /** The command that crosses the limit is still admitted. */
  get isOpen(): boolean {
    return this.#cost < this.#limit;
  }

  take(cost: number): void {
    this.#cost += cost;
  }

  release(cost: number): void {
    this.#cost -= cost;
  }

  /**
   * Called when a batch was applied. Within one round trip, the limit can grow by a quarter or halve.
   * The delay shows one round trip later, so faster growth would exceed its target by far.
   * @param isLimiting whether commands are waiting for the window. Only then can it grow.
   */
  adapt({
    cost,
    latencyMs,
    isLimiting,
  }: {
    cost: number;
    latencyMs: number;
    isLimiting: boolean;
  }): void {
    const { costMin, costMax } = this.#bounds;
    const lowestMs = Math.min(this.#lowestLatencyMs, latencyMs);
    this.#lowestLatencyMs = lowestMs;
    if (latencyMs <= lowestMs + Math.max(queueingMsMax, lowestMs / 2)) {
      if (isLimiting) this.#limit = Math.min(costMax, this.#limit + cost / 4);
    } else if (this.#limit > costMin) this.#limit = Math.max(costMin, this.#limit - cost / 2);
    // The delay remains at the smallest window, so the network or a disk may have become slower.
    else this.#lowestLatencyMs += (latencyMs - lowestMs) / 16;
  }
}
