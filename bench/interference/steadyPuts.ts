// Puts one small key at fixed intervals.
import { monitorEventLoopDelay } from "node:perf_hooks";
import type { Caller } from "../load/caller.ts";
import { latencyMs, newLatencies, recordMs } from "../load/histogram.ts";
import { putPath } from "../scale/callers.ts";

const loopResolutionMs = 1;

export interface SteadyFigures {
  readonly count: number;
  readonly failed: number;
  readonly slowestMs: number;
  readonly p99Ms: number;
  /** The longest event loop delay of this process, which limits the accuracy. */
  readonly ownDelayMs: number;
}

export class SteadyPuts {
  readonly #caller: Caller;
  readonly #message: Uint8Array;
  readonly #latencies = newLatencies();
  readonly #loop = monitorEventLoopDelay({ resolution: loopResolutionMs });
  readonly #timer: NodeJS.Timeout;
  #open = 0;
  #failed = 0;
  #onIdle: (() => void) | undefined;

  constructor(caller: Caller, { message, everyMs }: { message: Uint8Array; everyMs: number }) {
    this.#caller = caller;
    this.#message = message;
    this.#loop.enable();
    this.#timer = setInterval(() => this.#put(), everyMs);
  }

  /** Resolves when the last put is completed. */
  async end(): Promise<SteadyFigures> {
    clearInterval(this.#timer);
    if (this.#open > 0) {
      await new Promise<void>((resolve) => {
        this.#onIdle = resolve;
      });
    }
    const ownDelayMs = Math.max(0, this.#loop.max / 1e6 - loopResolutionMs);
    this.#loop.disable();
    const { p99, max } = latencyMs(this.#latencies);
    const { count } = this.#latencies;
    return { count, failed: this.#failed, slowestMs: max, p99Ms: p99, ownDelayMs };
  }

  #put(): void {
    const sentMs = performance.now();
    this.#open++;
    this.#caller.call(putPath, this.#message, (reply) => {
      this.#open--;
      if (reply === undefined) this.#failed++;
      // Failed puts count too.
      recordMs(this.#latencies, performance.now() - sentMs);
      if (this.#open === 0) this.#onIdle?.();
    });
    this.#caller.flush();
  }
}
