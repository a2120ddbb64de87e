// Notices that the computer may have slept. The monotonic clock then stands still, while the wall
// clock advances and leases run out. The wall clock may also have been set, or the cluster may have
// slept too, so a jump only shortens the time that a lease has for its next renewal.
import { realTime } from "../platform.ts";

/** A smaller difference between the clocks is drift or rounding. */
const jumpMsMin = 1_000;
/** After a jump, a renewal has this long to succeed, which includes a reconnection. */
export const confirmationMs = 5_000;

const readOffsetMs = (): number => realTime.wallMs() - realTime.nowMs();

export class ClockJumps {
  #offsetMs = readOffsetMs();
  #lastNoticedMs = Number.NEGATIVE_INFINITY;
  #lastJumpMs = 0;

  /** @returns true if the wall clock has jumped ahead since the last call. */
  check(): boolean {
    const previousMs = this.#offsetMs;
    this.#offsetMs = readOffsetMs();
    if (this.#offsetMs - previousMs < jumpMsMin) return false;

    this.#lastJumpMs = this.#offsetMs - previousMs;
    this.#lastNoticedMs = realTime.nowMs();
    return true;
  }

  hasJumpedSince(timeMs: number): boolean {
    return timeMs < this.#lastNoticedMs;
  }

  /** Corrects a deadline that was counted from before the last jump. */
  shorten(deadlineMs: number): number {
    const earliestMs = Math.min(deadlineMs, this.#lastNoticedMs + confirmationMs);
    return Math.max(deadlineMs - this.#lastJumpMs, earliestMs);
  }
}
