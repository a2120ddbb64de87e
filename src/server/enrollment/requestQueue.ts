// Limits the requests for credentials that run at once. The others wait in order of arrival.
import { EtcdError, errTooManyRequests, StatusCode } from "../../base/errors.ts";

export const runningMax = 32;
export const waitingMax = 10_000;
/** Of one certificate and its renewals, running or waiting. */
export const familyRequestsMax = 4;
/** Below the timeout of `credentials`, after which a client would connect again. */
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
    if (this.#running < runningMax) return void this.#running++;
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

  /** The next request takes over the place. */
  #leave(): void {
    const [next] = this.#waiting;
    if (next === undefined) return void this.#running--;
    this.#waiting.delete(next);
    next();
  }
}
