// Limits the join attempts with invalid tokens, per remote address.
import type { Clock } from "../../base/ports.ts";
import { EnrollmentError, Status } from "../../pki/protocol.ts";

export const attemptsMax = 10;
export const attemptWindowMs = 60_000;
export const attemptAddressesMax = 256;

export class AttemptLimiter {
  readonly #clock: Pick<Clock, "nowMs">;
  readonly #counts = new Map<string, number>();
  #windowEndMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Pick<Clock, "nowMs">) {
    this.#clock = clock;
  }

  /** @throws {EnrollmentError} if the attempt exceeds a limit. */
  count(address: string): void {
    const nowMs = this.#clock.nowMs();
    if (nowMs >= this.#windowEndMs) {
      this.#counts.clear();
      this.#windowEndMs = nowMs + attemptWindowMs;
    }

    const count = this.#counts.get(address) ?? 0;
    if (count >= attemptsMax || (count === 0 && this.#counts.size >= attemptAddressesMax)) {
      const message =
        "too many join attempts with invalid tokens; check the token and wait a minute";
      throw new EnrollmentError(Status.rateLimited, message);
    }

    this.#counts.set(address, count + 1);
  }
}
