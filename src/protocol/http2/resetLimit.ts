// Protects against rapid resets (CVE-2023-44487): a client that opens streams and resets them at
// once causes work without any limit on its open streams. An ordinary client cancels calls for
// which it has waited, or from which it has received something, and may cancel any number of them.
import type { Clock } from "../../base/ports.ts";
import { type Http2Limits, TokenBucket } from "./limits.ts";
import type { Http2Stream } from "./stream.ts";

/** A stream that was open for this long is not reset rapidly. */
export const rapidResetMsMax = 25;
/** The clock is not read for every request, so this many may appear older than they are. */
const streamsPerClockReading = 64;

export class ResetLimit {
  readonly #clock: Clock;
  readonly #tokens: TokenBucket;
  #nowMs = 0;
  #openedCount = 0;
  /** The highest id at the last write to the socket. */
  flushedId = 0;

  constructor(limits: Http2Limits, clock: Clock) {
    this.#clock = clock;
    this.#tokens = new TokenBucket("too many streams reset", {
      burstMax: limits.resetsBurstMax,
      perSecMax: limits.resetsPerSecMax,
    });
  }

  onOpened(stream: Http2Stream): void {
    if (this.#openedCount % streamsPerClockReading === 0) this.#readClock();
    this.#openedCount++;
    stream.openedMs = this.#nowMs;
  }

  /** @throws {ConnectionFault} after too many rapid resets. */
  onPeerReset(stream: Http2Stream): void {
    this.#readClock();
    const hasResponse = stream.headSent && stream.id <= this.flushedId;
    const ageMs = (this.#nowMs - stream.openedMs) | 0;
    if (!hasResponse && ageMs < rapidResetMsMax) this.#tokens.take(1);
  }

  /**
   * Counts a stream that we reset because of the peer's error.
   * @throws {ConnectionFault} after too many.
   */
  onViolation(): void {
    this.#tokens.take(1);
  }

  refill(elapsedMs: number): void {
    this.#tokens.refill(elapsedMs);
  }

  // A 32-bit integer needs no allocation in a stream. Differences are correct when it wraps around.
  #readClock(): void {
    this.#nowMs = this.#clock.nowMs() | 0;
  }
}
