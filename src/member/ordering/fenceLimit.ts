// Limits the fences that a member accepts, since each takes several entries in the log.
import type { ClientKey } from "../../base/collections/fairQueue.ts";
import { fencesPerSecMax } from "../../protocol/ordering/fence.ts";

/** The first fence of a connection does not count, so a flood cannot keep others from recovering. */
export const repeatedFencesPerSecMax = 256;

export class FenceLimit {
  readonly #ticksPerSec: number;
  /** The fences of each connection since `#startTick`. */
  readonly #counts = new Map<ClientKey, number>();
  #repeatedCount = 0;
  #startTick = Number.NEGATIVE_INFINITY;

  constructor(tickMs: number) {
    this.#ticksPerSec = 1_000 / tickMs;
  }

  /** Counts a fence if it is admitted. */
  admits(connection: ClientKey, tick: number): boolean {
    if (tick - this.#startTick >= this.#ticksPerSec) {
      this.#counts.clear();
      this.#repeatedCount = 0;
      this.#startTick = tick;
    }

    const count = this.#counts.get(connection) ?? 0;
    if (count >= fencesPerSecMax) return false;
    if (count > 0 && this.#repeatedCount >= repeatedFencesPerSecMax) return false;

    if (count > 0) this.#repeatedCount++;
    this.#counts.set(connection, count + 1);
    return true;
  }
}
