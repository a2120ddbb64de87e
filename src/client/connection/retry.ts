// Decides which errors are temporary, and how long to wait before the next attempt.

import { EtcdError, StatusCode } from "../../base/errors.ts";
import {
  asMaybeApplied,
  CallError,
  callAborted,
  deadlineExceeded,
  isClosed,
  isTimeout,
  mayHaveApplied,
} from "../callError.ts";
import { type Duration, toMs } from "../duration.ts";
import { clampTimeoutMs } from "../numbers.ts";
import { realTime, timer } from "../platform.ts";
import { anyOf, onAbort } from "../signals.ts";
import type { CallOptions } from "./channel.ts";
import { isFromProxy } from "./proxyErrors.ts";

const retryMsMin = 20;
const retryMsMax = 1_000;

/** The `cause` of a timeout that the user has given for each request, and that ends any call. */
const givenLimit = new Error("the request has exceeded its given timeout");

/** Keeps a request's timeout from being retried. */
export function asFinalTimeout(error: EtcdError): CallError {
  const details = { maybeApplied: mayHaveApplied(error), cause: givenLimit };
  return new CallError(error.code, error.message, { reason: "deadline", ...details });
}

/**
 * Whether the error is temporary: the member is unreachable, has no leader, is overloaded or has
 * not responded in time, or a proxy has responded in its place. Another attempt may succeed, perhaps
 * on another member.
 */
export function isTransient(error: unknown): boolean {
  if (!(error instanceof EtcdError) || isClosed(error)) return false;
  if (isTimeout(error)) return error.cause !== givenLimit;
  if (error.code === StatusCode.unavailable || isFromProxy(error)) return true;
  return error.code === StatusCode.unknown && error.message.endsWith("too many requests");
}

/** The error if a member ends a stream that should continue. */
export const errStreamEnded = new EtcdError(StatusCode.unavailable, "the stream was ended");
/** Ends the streams of a working connection that is replaced, as after a GOAWAY. */
export const errReconnected = new EtcdError(StatusCode.unavailable, "the client has reconnected");

/**
 * Pauses between attempts. The first retry is immediate, then the pauses double. Half of each pause
 * is random.
 */
export class Backoff {
  #failures = 0;

  succeeded(): void {
    this.#failures = 0;
  }

  /**
   * Records a failure.
   * @param pauseMsMax the longest pause.
   * @returns the milliseconds to wait before the next attempt.
   */
  failed(pauseMsMax = retryMsMax): number {
    this.#failures++;
    if (this.#failures === 1) return 0;
    const pauseMs = Math.min(pauseMsMax, retryMsMin * 2 ** Math.min(16, this.#failures - 2));
    return pauseMs * (0.5 + Math.random() / 2);
  }
}

/**
 * Repeats a call until it succeeds, fails permanently, or `signal` is aborted. The timeout of an
 * attempt ends only that attempt, so the caller's own limit must be part of the signal.
 * @param isSafe whether the call may be repeated after this temporary error. Default: always.
 */
export async function retryTransient<T>(
  run: () => Promise<T>,
  signal: AbortSignal | undefined,
  isSafe: (error: EtcdError) => boolean = () => true,
): Promise<T> {
  const backoff = new Backoff();
  let maybeApplied = false;

  for (;;) {
    if (signal?.aborted) throw callAborted(signal, maybeApplied);
    try {
      return await run();
    } catch (error) {
      if (!isTransient(error) || !isSafe(error as EtcdError)) {
        throw maybeApplied ? asMaybeApplied(error) : error;
      }
      maybeApplied ||= error instanceof CallError && error.maybeApplied;
      await pause(backoff.failed(), signal);
    }
  }
}

/** Resolves after `delayMs`, or earlier if the signal is aborted. */
export function pause(
  delayMs: number,
  signal: AbortSignal | undefined,
  startTimer: typeof timer = timer,
): Promise<void> {
  return new Promise((resolve) => {
    const done = (): void => {
      timeout.stop();
      stopListening();
      resolve();
    };
    const timeout = startTimer(done, delayMs);
    const stopListening = onAbort(signal, done);
    if (signal?.aborted) done();
  });
}

/** Returns a function that gives the options with the rest of their timeout. */
export function countDown(options: CallOptions): () => CallOptions {
  if (options.timeoutMs === undefined) return () => options;
  const endMs = realTime.nowMs() + clampTimeoutMs(options.timeoutMs);
  return () => ({ ...options, timeoutMs: endMs - realTime.nowMs() });
}

/** Waits for shared work, which continues for other callers after a timeout or abort. */
export function within<T>(
  work: Promise<T>,
  { timeoutMs, signal }: Pick<CallOptions, "timeoutMs" | "signal">,
): Promise<T> {
  if (timeoutMs === undefined && signal === undefined) return work;

  return new Promise((resolve, reject) => {
    // The work is observed first, so that its failure is handled even if the timeout is invalid.
    work.then(resolve, reject);
    const limitMs = timeoutMs === undefined ? undefined : Math.max(0, toMs("timeoutMs", timeoutMs));

    const abort = (): void => reject(callAborted(signal));
    if (signal?.aborted) abort();
    const stopListening = onAbort(signal, abort);

    const onDeadline = (): void => reject(deadlineExceeded());
    const deadlineTimer = limitMs === undefined ? undefined : timer(onDeadline, limitMs);

    const cleanUp = (): void => {
      deadlineTimer?.stop();
      stopListening();
    };
    work.then(cleanUp, cleanUp);
  });
}

export interface WaitOptions {
  /**
   * Limits the whole wait, including retries, in milliseconds. The call then fails with the reason
   * "deadline". Default: no overall limit, unless the method documents one.
   */
  readonly timeoutMs?: number | Duration | undefined;
  /** Aborts the wait. The call then fails with the reason "aborted". Default: none. */
  readonly signal?: AbortSignal | undefined;
}

/** Runs an operation of several steps with a signal that also aborts at the timeout. */
export async function withTimeout<T>(
  { timeoutMs, signal }: WaitOptions,
  run: (wait: Pick<WaitOptions, "signal">) => Promise<T>,
): Promise<T> {
  if (timeoutMs === undefined) return await run(signal ? { signal } : {});

  const deadline = new AbortController();
  const deadlineTimer = timer(() => deadline.abort(), clampTimeoutMs(timeoutMs));
  const ended = anyOf([signal, deadline.signal]);

  try {
    return await run({ signal: ended.signal });
  } catch (error) {
    const isAborted = error instanceof CallError && error.reason === "aborted";
    const hasTimedOut = ended.signal.aborted && !signal?.aborted;
    throw isAborted && hasTimedOut ? deadlineExceeded(error.maybeApplied) : error;
  } finally {
    deadlineTimer.stop();
    ended.dispose();
  }
}

export interface IterationOptions extends WaitOptions {
  /**
   * Limits each wait for the next item, including retries, in milliseconds. Time in the loop body
   * does not count. To limit the total duration, pass `AbortSignal.timeout(ms)` as `signal`. After
   * a timeout or abort, the iteration fails and its stream is closed. Default: no limit.
   */
  readonly timeoutMs?: number | Duration | undefined;
}

/** Runs an iteration with a signal that also aborts if one item takes longer than the timeout. */
export function withItemTimeout<T>(
  { timeoutMs, signal }: IterationOptions,
  open: (wait: Pick<WaitOptions, "signal">) => AsyncGenerator<T, void>,
): AsyncGenerator<T, void> {
  async function* limited(limitMs: number): AsyncGenerator<T, void> {
    const deadline = new AbortController();
    const abort = (): void => deadline.abort();
    const ended = anyOf([signal, deadline.signal]);

    let deadlineTimer = timer(abort, limitMs);
    try {
      for await (const item of open({ signal: ended.signal })) {
        deadlineTimer.stop();
        yield item;
        deadlineTimer = timer(abort, limitMs);
      }
    } catch (error) {
      throw ended.signal.aborted && !signal?.aborted ? deadlineExceeded() : error;
    } finally {
      deadlineTimer.stop();
      ended.dispose();
    }
  }

  if (timeoutMs === undefined) return open(signal ? { signal } : {});
  return limited(clampTimeoutMs(timeoutMs));
}

/** Like `retryTransient`, with one timeout for all attempts. */
export const retryWithin = <T>(
  options: WaitOptions,
  run: (wait: Pick<WaitOptions, "signal">) => Promise<T>,
  isSafe?: (error: EtcdError) => boolean,
): Promise<T> =>
  withTimeout(options, (wait) => retryTransient(() => run(wait), wait.signal, isSafe));
