// Limits the requests for credentials that run at once. The others wait in order of arrival.
import { EtcdError, errTooManyRequests, StatusCode } from "../../base/errors.ts";

export const runningMax = 32;
export const waitingMax = 10_000;
/** The limit of running and waiting requests from one certificate and its renewals. */
export const familyRequestsMax = 4;
/** This is below the timeout of `quorlet credentials`, after which it would connect again. */
export const waitMsMax = 10_000;

/** Unlike `errTooManyRequests`, clients do not retry this at once. */
const errBusy = new EtcdError(
  StatusCode.resourceExhausted,
  "too many clients are requesting certificates",
);

export class RequestQueue {
  readonly #families = new Map<string, number>();
  readonly #waiting = new Set<() => void>();
  #running = 0;

  async run<T>(family: string, request: () => Promise<T>): Promise<T> {
    if ((this.#families.get(family) ?? 0) >= familyRequestsMax) throw errTooManyRequests;
    this.#count(family, 1);
    try {
      await this.#enter();
      return await request().finally(() => this.#leave());
    } finally {
      this.#count(family, -1);
    }
  }

  #count(family: string, change: number): void {
    const count = (this.#families.get(family) ?? 0) + change;
    if (count === 0) this.#families.delete(family);
    else this.#families.set(family, count);
  }

  async #enter(): Promise<void> {
    if (this.#running < runningMax) {
      this.#running++;
      return;
    }
    if (this.#waiting.size >= waitingMax) throw errBusy;

    await new Promise<void>((resolve, reject) => {
      const start = (): void => {
        clearTimeout(timer);
        resolve();
      };
      const timer = setTimeout(() => {
        this.#waiting.delete(start);
        reject(errBusy);
      }, waitMsMax);
      this.#waiting.add(start);
    });
  }

  /** Passes the slot to the next waiting request, or frees it. */
  #leave(): void {
    const [next] = this.#waiting;
    if (next === undefined) {
      this.#running--;
      return;
    }

    this.#waiting.delete(next);
    next();
  }
}
