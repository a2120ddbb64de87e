// The retry loop that registrations, leader loops and live views share.
import { isError } from "../../base/builtins.ts";
import {
  EtcdError,
  errAuthOldRevision,
  errCompacted,
  errFutureRevision,
  errInvalidAuthToken,
  StatusCode,
} from "../../base/errors.ts";
import { CallError, callAborted, isClosed, isTooLarge } from "../callError.ts";
import { isFromProxy } from "../connection/proxyErrors.ts";
import { Backoff, pause, type WaitOptions, within, withTimeout } from "../connection/retry.ts";
import { describe } from "../numbers.ts";
import { realTime } from "../platform.ts";
import { onAbort } from "../signals.ts";
import { forgetReports, isRepeated } from "./outageReports.ts";

export interface HelperOptions {
  /**
   * Receives each error after which the helper continues, such as an outage, a full disk or a lost
   * lease. An error that stops the helper rejects `done` instead. If this function throws, that is
   * an uncaught exception. During an outage, it receives the same error only every ten seconds,
   * however many helpers share it. Default: these errors are not shown, except for one process
   * warning if no member has ever been reached.
   */
  readonly onError?: ((error: Error) => void) | undefined;
  /** Closes the helper when it aborts. Default: none. */
  readonly signal?: AbortSignal | undefined;
}

export const helperOptions = { onError: true, signal: true } as const;

/** `client.lease` retries without reporting, so a timeout makes a long outage visible. */
export const grantTimeoutMs = 10_000;
/** After an attempt that lasted this long, the next one starts without a pause. */
const stableAttemptMs = 2_000;

const permanentCodes: readonly StatusCode[] = [
  StatusCode.invalidArgument,
  StatusCode.permissionDenied,
  StatusCode.unauthenticated,
  StatusCode.outOfRange,
];
/** These have one of the codes above, but a later attempt can succeed. */
const temporaryErrors = [errCompacted, errFutureRevision, errInvalidAuthToken, errAuthOldRevision];

/** Whether the request itself is invalid or forbidden, so that repeating it cannot help. */
export function isPermanent(error: unknown): boolean {
  if (!(error instanceof EtcdError)) return true;
  if (isFromProxy(error)) return false;
  // This code also reports a full disk, a quota or an overloaded member, which are temporary.
  if (error.code === StatusCode.resourceExhausted) return isTooLarge(error);
  if (temporaryErrors.some(({ message }) => error.message.startsWith(message))) return false;
  return permanentCodes.includes(error.code);
}

interface TaskSteps {
  /** Names the helper in errors. */
  readonly name: string;
  /** Runs again whenever it returns or fails temporarily. */
  attempt(signal: AbortSignal): Promise<void>;
  /** Runs for each error if there is no `onError`. */
  readonly onUnreported: () => void;
  /** Runs once, after the last attempt. */
  cleanUp?(): Promise<void>;
}

export class BackgroundTask {
  /** Resolves after the task or its client was closed, and rejects after a permanent error. */
  readonly done: Promise<void>;
  readonly #steps: TaskSteps;
  readonly #options: HelperOptions;
  readonly #stop = new AbortController();
  readonly #waiters = new Set<() => void>();
  /** Like `done`, but never rejects. Waiting for it does not hide an unhandled failure. */
  readonly #ended: Promise<void>;
  #failure: { readonly error: unknown } | undefined;
  #lastReported: Error | undefined;

  constructor(steps: TaskSteps, options: HelperOptions) {
    if (options.onError !== undefined) requireFunction("onError", options.onError);
    const { signal } = options;
    if (signal && typeof signal.addEventListener !== "function") {
      throw new TypeError(`signal must be an AbortSignal; received ${describe(signal)}`);
    }

    this.#steps = steps;
    this.#options = options;
    // The first attempt must not start before the owner's constructor has finished.
    this.#ended = Promise.resolve().then(() => this.#run(steps));
    this.done = this.#ended.then(() => {
      if (this.#failure !== undefined) throw this.#failure.error;
    });
  }

  get isRunning(): boolean {
    return !this.#stop.signal.aborted;
  }

  async close(): Promise<void> {
    this.#stop.abort();
    this.notify();
    await this.#ended;
  }

  /** Stops the task with this error, even if the error is a temporary one. */
  fail(error: unknown): void {
    this.#failure ??= { error };
    void this.close();
  }

  report(error: unknown): void {
    const reported = isError(error) ? error : new Error(String(error), { cause: error });
    this.#lastReported = reported;

    const { onError } = this.#options;
    if (onError === undefined) this.#steps.onUnreported();
    if (onError === undefined || isRepeated(onError, reported)) return;
    // An exception in the callback must not be taken for a failure of the attempt.
    queueMicrotask(() => this.#options.onError?.(reported));
  }

  /** Called when the helper has reached its working state, so that any outage is over. */
  onWorking(): void {
    if (this.#options.onError !== undefined) forgetReports(this.#options.onError);
  }

  /** Makes `until` check its conditions again. */
  notify(): void {
    for (const check of this.#waiters) check();
  }

  /** Waits for a condition, and rejects if the task stops first. */
  until(isMet: () => boolean, options: WaitOptions): Promise<void> {
    return withTimeout(options, async (wait) => {
      let check = (): void => {};
      const met = new Promise<void>((resolve, reject) => {
        check = () => {
          try {
            if (isMet()) resolve();
            else if (this.isRunning) return;
            else reject(this.#stopReason());
          } catch (error) {
            reject(error);
          }
          this.#waiters.delete(check);
        };
      });

      this.#waiters.add(check);
      check();
      await within(met, wait).finally(() => this.#waiters.delete(check));
    });
  }

  /** Like `until`, but closes the task on failure, since the caller will not receive the helper. */
  async untilStarted(isMet: () => boolean, { timeoutMs }: WaitOptions): Promise<void> {
    try {
      await this.until(isMet, timeoutMs === undefined ? {} : { timeoutMs });
    } catch (error) {
      const isLate = error instanceof CallError && error.reason === "deadline";
      if (isLate && this.#lastReported !== undefined) error.cause = this.#lastReported;
      this.done.catch(() => {});
      await this.close();
      throw error;
    }
  }

  #stopReason(): unknown {
    if (this.#failure !== undefined) return this.#failure.error;
    if (this.#options.signal?.aborted) return callAborted(this.#options.signal);

    const message = `the ${this.#steps.name} is closed`;
    return new CallError(StatusCode.canceled, message, { reason: "closed" });
  }

  async #run(steps: TaskSteps): Promise<void> {
    const close = (): void => void this.close();
    const { signal } = this.#options;
    const stopListening = onAbort(signal, close);
    if (signal?.aborted) close();

    const backoff = new Backoff();
    while (this.isRunning) {
      const startMs = realTime.nowMs();
      await steps.attempt(this.#stop.signal).catch((error: unknown) => {
        if (!this.isRunning || isClosed(error)) close();
        else if (isPermanent(error)) this.fail(error);
        else this.report(error);
      });

      if (realTime.nowMs() - startMs > stableAttemptMs) backoff.succeeded();
      await pause(backoff.failed(), this.#stop.signal);
    }

    stopListening();
    await steps.cleanUp?.().catch((error: unknown) => {
      if (!isClosed(error)) this.report(error);
    });
  }
}

export function requireFunction(name: string, value: unknown): void {
  if (typeof value !== "function") {
    throw new TypeError(`${name} must be a function; received ${describe(value)}`);
  }
}
