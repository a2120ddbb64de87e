// Writes log lines, and drops those that cannot be written: a reader that has left or is stuck, or
// a disk full of logs, must not affect the server.
import { errorCode } from "./builtins.ts";

const retryIntervalMs = 5;
/** Longest time for which `lineWriter` blocks its thread. */
const blockMsMax = 100;

export interface Output {
  /**
   * @returns the number of bytes written.
   * @throws EAGAIN if there is no space now.
   */
  writeSync(bytes: Uint8Array): number;
}

/** A write that is to be attempted after a delay. */
export interface Attempt<To extends Output> {
  readonly output: To;
  readonly bytes: Uint8Array;
  readonly delayMs: number;
}

/**
 * The caller performs each attempt, blocking or not, and passes back the bytes written or throws
 * the error.
 */
export type Attempts<To extends Output, Result> = Generator<Attempt<To>, Result, number>;

/**
 * @param waitMsMax longest wait for a reader. After a dropped line, the following ones do not wait.
 * @returns a function that writes a line and returns whether it succeeded.
 */
export function lineAttempts<To extends Output>(
  output: To,
  waitMsMax: number,
): (line: string) => Attempts<To, boolean> {
  let hasReader = true;
  /** Whether the end of the last line is missing. */
  let isTorn = false;

  return function* (line) {
    const whole: Uint8Array = Buffer.from(isTorn ? `\n${line}` : line);
    let bytes = whole;
    for (let waitedMs = 0, delayMs = 0; bytes.length > 0; waitedMs += delayMs) {
      try {
        const writtenBytes = yield { output, bytes, delayMs };
        bytes = bytes.subarray(writtenBytes);
        hasReader = true;
        delayMs = 0;
      } catch (error) {
        // Node's pipes return EAGAIN instead of blocking.
        hasReader = hasReader && waitedMs < waitMsMax && errorCode(error) === "EAGAIN";
        if (!hasReader) {
          isTorn ||= bytes.length < whole.length;
          return false;
        }
        delayMs = retryIntervalMs;
      }
    }

    isTorn = false;
    return true;
  };
}

/** Performs one attempt in this thread, and returns the next one. */
export function attemptSync<To extends Output, Result>(
  attempts: Attempts<To, Result>,
  { output, bytes, delayMs }: Attempt<To>,
): IteratorResult<Attempt<To>, Result> {
  if (delayMs > 0) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, delayMs);
  try {
    return attempts.next(output.writeSync(bytes));
  } catch (error) {
    return attempts.throw(error);
  }
}

/** @returns a function that writes a line immediately and returns whether it succeeded. */
export function lineWriter(writeSync: Output["writeSync"]): (line: string) => boolean {
  const attemptsFor = lineAttempts({ writeSync }, blockMsMax);
  return (line) => {
    const attempts = attemptsFor(line);
    let step = attempts.next();
    while (!step.done) step = attemptSync(attempts, step.value);
    return step.value;
  };
}
