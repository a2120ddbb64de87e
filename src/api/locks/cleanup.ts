// Repeats the commands that remove the key or the lease of a failed lock or campaign call. It gives
// up only if the member stops: a key must not block the queue, and its lease may last long.

import {
  EtcdError,
  errLeaderChanged,
  errLeaseNotFound,
  errNoLeader,
  errStopped,
  errTimeout,
  errTimeoutConnectionLost,
  errTimeoutLeaderFail,
} from "../../base/errors.ts";
import type { RateLimitedLog } from "../../base/rateLimitedLog.ts";
import type { MemberService } from "../../member/service.ts";

/** Delay after a cleanup was rejected at once, for example because the disk is full. */
const retryMs = 250;
/** A cleanup that needs more attempts is logged. */
const quietAttemptsMax = 5;

/** Receives the outcome of one command. */
export interface Attempt {
  onDone(): void;
  onRejected(error: EtcdError): void;
}

/**
 * Proposes the next command of a cleanup.
 * @param attempts the number of its commands that have been applied.
 * @returns false if nothing is left to do.
 */
export type CleanupStep = (attempt: Attempt, attempts: number) => boolean;

export interface CleanupParts {
  readonly member: MemberService;
  readonly log: RateLimitedLog;
  readonly setTimer: (run: () => void, ms: number) => void;
}

export class Cleanup {
  readonly #parts: CleanupParts;
  readonly #step: CleanupStep;
  readonly #done: () => void;
  readonly #attempt: Attempt = {
    onDone: () => this.#onApplied(),
    onRejected: (error) => this.#onProposalRejected(error),
  };

  #appliedCount = 0;
  #failureCount = 0;

  constructor(parts: CleanupParts, step: CleanupStep, done: () => void) {
    this.#parts = parts;
    this.#step = step;
    this.#done = done;
  }

  start(): void {
    this.#runStep();
  }

  /** @returns whether the step has proposed a command. */
  #runStep(): boolean {
    try {
      if (this.#step(this.#attempt, this.#appliedCount)) return true;
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      this.#retry(error);
      return false;
    }

    this.#done();
    return false;
  }

  #onApplied(): void {
    this.#appliedCount++;
    if (this.#runStep()) this.#reportFailure("the key is written continuously");
  }

  /** Without a leader, no delay is needed: the read waits for one. */
  #onProposalRejected(error: EtcdError): void {
    if (error !== errNoLeader) {
      this.#retry(error);
      return;
    }

    this.#reportFailure(error.message);
    this.#runStepAfterRead();
  }

  #retry(error: EtcdError): void {
    if (error === errStopped || error === errLeaseNotFound) {
      this.#done();
      return;
    }

    this.#reportFailure(error.message);
    if (isTransient(error)) this.#runStep();
    else this.#parts.setTimer(() => this.#runStepAfterRead(), retryMs);
  }

  #runStepAfterRead(): void {
    this.#parts.member.readIndex({
      waitsForLeader: true,
      onReady: () => this.#runStep(),
      onRejected: (error) => this.#retry(error),
    });
  }

  #reportFailure(reason: string): void {
    this.#failureCount++;
    if (this.#failureCount < quietAttemptsMax) return;

    const message = "cannot remove the key of a failed lock or campaign call; retrying";
    this.#parts.log.warn(reason, message, { error: reason, attempts: this.#failureCount });
  }
}

const transientErrors: ReadonlySet<EtcdError> = new Set([
  errLeaderChanged,
  errTimeout,
  errTimeoutConnectionLost,
  errTimeoutLeaderFail,
]);

/** These errors come only after a delay, so repeating the request cannot cause a busy loop. */
export const isTransient = (error: EtcdError): boolean => transientErrors.has(error);
