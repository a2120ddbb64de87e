// Writes log lines immediately, and drops those that cannot be written: a reader that has left or
// is stuck, or a disk full of logs, must not affect the server.
import { errorCode } from "./builtins.ts";

/** Longest wait for a reader. After a dropped line, the following ones do not wait. */
const readerWaitMsMax = 100;
const retryIntervalMs = 5;

/**
 * @param write returns the number of bytes written, and throws EAGAIN if there is no space now.
 * @returns a function that writes a line and returns whether it succeeded.
 */
export function lineWriter(
  write: (bytes: Uint8Array) => number,
  waitMsMax = readerWaitMsMax,
): (line: string) => boolean {
  const bell = new Int32Array(new SharedArrayBuffer(4));
  let isRead = true;
  /** Whether the end of the last line is missing. */
  let isTorn = false;
  return (line) => {
    const whole: Uint8Array = Buffer.from(isTorn ? `\n${line}` : line);
    let rest = whole;
    for (let waitedMs = 0; rest.length > 0; ) {
      try {
        rest = rest.subarray(write(rest));
        isRead = true;
      } catch (error) {
        isRead = isRead && waitedMs < waitMsMax && isFull(error);
        if (!isRead) {
          isTorn ||= rest.length < whole.length;
          return false;
        }
        Atomics.wait(bell, 0, 0, retryIntervalMs);
        waitedMs += retryIntervalMs;
      }
    }
    isTorn = false;
    return true;
  };
}

/** Node's pipes return EAGAIN instead of blocking. */
const isFull = (error: unknown): boolean => errorCode(error) === "EAGAIN";
