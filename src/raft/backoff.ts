// Spaces out a leader's attempts to send entries or a snapshot to a peer that accepts none, as when
// its disk is full. Time is counted in timed heartbeats, which continue during a pause.

/** Lost messages are ordinary, so this many attempts cause no pause. */
const freeAttempts = 2;
/** Pauses double until the repeated data average this many bytes per heartbeat. */
const bytesPerHeartbeat = 32 << 10;
/** The longest pause after the smallest attempts, and whenever a commit needs the peer. */
const shortPauseHeartbeats = 5;
/** The longest pause after the largest attempts. */
const longPauseHeartbeats = 300;

/**
 * The fixed cost of a snapshot: even one that is rejected at once pins a store and creates another.
 */
export const snapshotCostBytes = 1 << 20;

export class Backoff {
  #attempts = 0;
  #heartbeatsLeft = 0;
  #heartbeatsSinceAttempt = 0;

  /** Whether the peer has made no progress since the last attempt. */
  get hasAttempts(): boolean {
    return this.#attempts > 0;
  }

  get isPaused(): boolean {
    return this.#heartbeatsLeft > 0;
  }

  /** Counts an attempt of this size. It is taken to have failed until `reset` is called. */
  onAttempt(bytes: number): void {
    this.#attempts++;
    if (this.#attempts <= freeAttempts) return;

    const longest = Math.max(Math.ceil(bytes / bytesPerHeartbeat), shortPauseHeartbeats);
    const doubled = 2 ** (this.#attempts - freeAttempts);
    this.#heartbeatsLeft = Math.min(doubled, longest, longPauseHeartbeats);
    this.#heartbeatsSinceAttempt = 0;
  }

  onHeartbeat(): void {
    if (this.#heartbeatsLeft > 0) this.#heartbeatsLeft--;
    this.#heartbeatsSinceAttempt++;
  }

  /**
   * Shortens the pause when a commit needs the peer. Its report that it has recovered may have been
   * lost.
   */
  onNeeded(): void {
    if (this.#heartbeatsSinceAttempt >= shortPauseHeartbeats) this.#heartbeatsLeft = 0;
  }

  /** Called when the peer has made progress, or is expected to. */
  reset(): void {
    this.#attempts = 0;
    this.#heartbeatsLeft = 0;
  }
}
