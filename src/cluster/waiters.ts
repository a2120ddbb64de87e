// Waits for conditions that callbacks change.
import { type Log, silentLog } from "../base/ports.ts";
import { StartError } from "../base/startError.ts";

/** The interval of progress messages during a slow startup. */
export const waitingLineSec = 10;
/** Startup fails after this long without progress. No working disk stalls for that long. */
export const standstillSec = 120;

/**
 * Calls `run` once per second.
 * @returns a function that stops the calls.
 */
export type EachSecond = (run: () => void) => () => void;

export const systemSeconds: EachSecond = (run) => {
  const timer = setInterval(run, 1_000);
  return () => clearInterval(timer);
};

export interface WaitersOptions {
  readonly eachSecond?: EachSecond;
  readonly log?: Log;
  /** Called regularly with what a start is waiting for. */
  readonly onWaiting?: ((awaited: string) => void) | undefined;
}

export class Waiters {
  readonly #checks = new Set<() => void>();
  readonly #eachSecond: EachSecond;
  readonly #log: Log;
  readonly #onWaiting: ((awaited: string) => void) | undefined;

  constructor({ eachSecond = systemSeconds, log = silentLog, onWaiting }: WaitersOptions = {}) {
    this.#eachSecond = eachSecond;
    this.#log = log;
    this.#onWaiting = onWaiting;
  }

  /** Checks all conditions again after a change. */
  wake(): void {
    for (const check of [...this.#checks]) check();
  }

  /** Resolves once `reached` returns true; rejects if it throws. */
  until(reached: () => boolean): Promise<void> {
    return new Promise((resolve, reject) => {
      const check = (): void => {
        try {
          if (!reached()) return;
          resolve();
        } catch (error) {
          reject(error);
        }
        this.#checks.delete(check);
      };

      this.#checks.add(check);
      check();
    });
  }

  /**
   * Waits like `until` for a startup, which may take any time as long as it makes progress.
   *
   * @param awaited what the start is waiting for, including its progress. If the text does not
   * change, there is no progress.
   * @throws {StartError} for a start without progress.
   */
  async untilStarted(reached: () => boolean, awaited: () => string): Promise<void> {
    // Count only the seconds in which this thread ran, so that blocking it cannot fail a startup.
    let seconds = 0;
    let unchanged = { text: awaited(), seconds: 0 };
    const stopCounting = this.#eachSecond(() => {
      seconds++;
      const text = awaited();
      unchanged = { text, seconds: text === unchanged.text ? unchanged.seconds + 1 : 0 };
      if (unchanged.seconds >= standstillSec) this.wake();
      else if (seconds % waitingLineSec === 0) this.#report(text, seconds);
    });

    try {
      await this.until(() => {
        if (reached()) return true;
        if (unchanged.seconds < standstillSec) return false;
        throw new StartError(
          `startup failed after ${standstillSec} s without progress: ${unchanged.text}`,
        );
      });
    } finally {
      stopCounting();
    }
  }

  #report(awaited: string, seconds: number): void {
    this.#log.warn("startup is slow", { seconds, awaited });
    this.#onWaiting?.(awaited);
  }
}
