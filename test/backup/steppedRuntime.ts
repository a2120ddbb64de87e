// A clock that advances only while all loops of a backup pause, however long real I/O takes.
import { setImmediate as nextTurn } from "node:timers/promises";
import type { Runtime } from "../../src/backup/clocks.ts";

export const epochMs = Date.UTC(2020, 0);

interface Pause {
  readonly dueMs: number;
  readonly signal: AbortSignal;
  readonly end: () => void;
}

export class SteppedRuntime implements Runtime {
  readonly scope = "test";
  readonly host = "test";
  readonly pid = 1;
  #nowMs = 0;
  readonly #pauses = new Set<Pause>();
  /** Makes `advance` check its condition again. */
  wake = (): void => {};

  wallMs = (): number => epochMs + this.#nowMs;
  uptimeMs = (): number => this.#nowMs;
  random = (): number => 0;
  processExists = (): boolean => false;

  async pause(delayMs: number, signal: AbortSignal): Promise<void> {
    if (signal.aborted || delayMs === 0) return;
    await new Promise<void>((resolve) => {
      const end = (): void => {
        signal.removeEventListener("abort", end);
        this.#pauses.delete(pause);
        resolve();
      };
      const pause = { dueMs: this.#nowMs + Math.ceil(delayMs), signal, end };
      signal.addEventListener("abort", end);
      this.#pauses.add(pause);
      this.wake();
    });
  }

  /** @param isIdle whether no I/O is running, given the signals of the current pauses. */
  async advance(
    durationMs: number,
    isIdle: (signals: AbortSignal[]) => boolean = () => true,
  ): Promise<void> {
    const endMs = this.#nowMs + durationMs;
    for (;;) {
      for (
        await nextTurn();
        !isIdle([...this.#pauses].map(({ signal }) => signal));
        await nextTurn()
      ) {
        await new Promise<void>((resolve) => {
          this.wake = resolve;
        });
      }
      const [next] = [...this.#pauses].sort((a, b) => a.dueMs - b.dueMs);
      this.#nowMs = Math.min(endMs, next?.dueMs ?? endMs);
      if (next === undefined || next.dueMs > endMs) return;
      next.end();
    }
  }
}
