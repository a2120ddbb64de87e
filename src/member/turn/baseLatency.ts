// Estimates the latency of a batch that meets no queue, which is that of the network and the disks
// alone. A full write window hides it, so the window is drained from time to time, as in TCP BBR.
// Such a probe follows soon after the estimate has risen, and otherwise after `probePauseMax`.
// A probe fails if other members keep the log busy, and repeating it at once would leave this
// member little of the log's capacity. All members therefore repeat theirs at the same log indexes.
// Below `pauseMsMax`, the estimate rises only after two unloaded batches in a row.

/** A batch of this member that was applied. */
export interface LatencySample {
  readonly startMs: number;
  readonly endMs: number;
  /** Whether no member had more than a probe in progress. */
  readonly isUnloaded: boolean;
  /** The cost of all members' batches that were applied between start and end. */
  readonly deliveredCost: number;
}

/** The time for a batch's own bytes, at this rate, is not part of the base latency. */
const nominalCostPerMs = 32_768;
/**
 * A latency above this is believed at once: the thread rarely pauses for so long, and a second
 * measurement would be slow.
 */
const pauseMsMax = 150;
/** A probe ends after this many round trips, since other members may keep the log busy. */
const probeRoundTripsMax = 4;
/** The pause between two probes, in target latencies. It doubles unless the estimate rises. */
const probePauseMin = 2;
const probePauseMax = 32;
/** A failed probe is repeated when the log passes a multiple of this many entries. */
const retryEntries = 128;

export class BaseLatency {
  ms = 0;
  /** While positive, the window admits only a probe. */
  probeRoundTripsLeft = 0;
  /** The result of the previous measurement. */
  #measuredMs = Number.POSITIVE_INFINITY;
  #measuredAtMs = Number.NEGATIVE_INFINITY;
  #probePause = probePauseMin;
  #confirmedAtMs = 0;
  /** The log index at which to repeat the last probe, if it has failed. */
  #retryIndex: number | undefined;

  /** The latency without a queue: a batch may wait for the sync in progress, then for its own. */
  get unqueuedMsMax(): number {
    return 2 * this.ms;
  }

  add({ startMs, endMs, isUnloaded, deliveredCost }: LatencySample): void {
    const latencyMs = endMs - startMs;
    this.ms = Math.min(this.ms, latencyMs);
    if (latencyMs <= this.unqueuedMsMax) this.#confirm(endMs);
    if (!isUnloaded || startMs < this.#measuredAtMs) return;

    // A pause of the thread can delay any batch, so a lower figure needs a second round trip.
    const measuredMs = Math.max(0, latencyMs - deliveredCost / nominalCostPerMs);
    const ms = measuredMs >= pauseMsMax ? measuredMs : Math.min(measuredMs, this.#measuredMs);
    this.#probePause = isMuchHigher(ms, this.ms)
      ? probePauseMin
      : Math.min(probePauseMax, 2 * this.#probePause);

    this.ms = ms;
    this.#measuredMs = measuredMs;
    this.#measuredAtMs = endMs;
    this.#confirm(isMuchHigher(measuredMs, ms) ? Number.NEGATIVE_INFINITY : endMs);
    this.probeRoundTripsLeft = 0;
  }

  onRoundTrip(logIndex: number): void {
    if (this.probeRoundTripsLeft === 0) return;

    this.probeRoundTripsLeft--;
    if (this.probeRoundTripsLeft === 0) {
      this.#retryIndex = logIndex - (logIndex % retryEntries) + retryEntries;
    }
  }

  /**
   * Called for each sample while commands wait for the window.
   * @param startMs the start of the batch, so that a single stall does not cause a probe.
   */
  probeIfDue(startMs: number, targetMs: number, logIndex: number): void {
    const isDue =
      this.#retryIndex === undefined
        ? startMs - this.#confirmedAtMs >= this.#probePause * targetMs
        : logIndex >= this.#retryIndex;
    if (isDue && this.probeRoundTripsLeft === 0) this.probeRoundTripsLeft = probeRoundTripsMax;
  }

  #confirm(atMs: number): void {
    this.#confirmedAtMs = atMs;
    this.#retryIndex = undefined;
  }
}

/**
 * The margin is wide, because unloaded batches differ by the phase of the syncs, and a few
 * milliseconds do not affect the window.
 */
const isMuchHigher = (ms: number, thanMs: number): boolean => ms > 3 * thanMs + 10;
