// Limits the time per turn in which a connection with many open streams opens or resets streams.
// One event of a socket can deliver megabytes of small requests, and all other clients would wait
// for them.
import type { Clock } from "../../base/ports.ts";

/** A connection with fewer open streams has no limit. */
export const limitedStreamsMin = 256;
export const readMsPerTurnMax = 1;
/** Opened or reset streams between two readings of the clock, and thus the fewest per turn. */
export const streamsPerCheck = 16;

export class ReadShare {
  readonly #clock: Clock;
  #changes = 0;
  #startMs: number;
  #deferred: Buffer | undefined;
  /** Whether the connection must not be read before the next turn. */
  isUsed = false;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#startMs = clock.nowMs();
  }

  onStreamChange(openStreams: number): void {
    if (openStreams < limitedStreamsMin) return;

    if (this.#changes === 0) this.#startMs = this.#clock.nowMs();
    this.#changes++;
    if (this.#changes % streamsPerCheck === 0) {
      this.isUsed = this.#clock.nowMs() - this.#startMs >= readMsPerTurnMax;
    }
  }

  /** Keeps a copy of bytes for the next turn. */
  defer(bytes: Buffer): void {
    this.#deferred = Buffer.concat(this.#deferred ? [this.#deferred, bytes] : [bytes]);
  }

  /** Starts the share of the next turn. @returns the bytes to read first. */
  renew(): Buffer | undefined {
    const deferred = this.#deferred;
    this.#deferred = undefined;
    this.#changes = 0;
    this.isUsed = false;
    return deferred;
  }
}
