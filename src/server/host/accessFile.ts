// Writes the access log to a file or stdout. Lines are collected here and written by libuv's thread
// pool, so that they never block this thread. The waiting lines are written as one batch, which is
// retried until the target accepts it. Lines are dropped and counted only above `waitingCharsMax`.
import { setTimeout as sleep } from "node:timers/promises";
import { fieldValuesMax, keyText } from "../../api/observers/accessFields.ts";
import type { AccessLog } from "../../api/observers/accessLog.ts";
import type { LeaseId } from "../../base/brand.ts";
import { errorCode, errorMessage } from "../../base/builtins.ts";
import { fromLatin1 } from "../../base/bytes.ts";
import type { Clock, Log } from "../../base/ports.ts";
import { RateLimitedLog } from "../../base/rateLimitedLog.ts";
import { StartError } from "../../base/startError.ts";
import { escapeLine } from "../../base/text/controlCharacters.ts";
import { type AsyncOutput, createLogOutput, RotatedFile } from "../../telemetry/logFile.ts";
import { onLogReopen } from "../../telemetry/reopen.ts";
import type { AccessLogSettings } from "../settings.ts";

/** The limit of characters that wait for the disk or for the reader of a pipe. */
const waitingCharsMax = 16 << 20;
/** These errors mean that a pipe is full, or has no reader yet. */
const pipeErrors: readonly unknown[] = ["EAGAIN", "ENXIO"];
/** The delay after a failed write doubles between these limits. */
const retryMsMin = 1;
const retryMsMax = 200;
/** The longest wait for unwritten lines at a stop, since a pipe's reader may never continue. */
const closeMsMax = 1_000;

export class AccessFile implements AccessLog {
  readonly hasReads: boolean;
  readonly #output: AsyncOutput;
  readonly #faults: RateLimitedLog;
  readonly #charsMax: number;
  readonly #unsubscribe: () => void;

  /** The lines of the next batch. */
  #waiting = "";
  #dropped = 0;
  /** The write loop, while there is something to write. */
  #writing: Promise<void> | undefined;
  #isClosed = false;

  /** @throws {StartError} if the file cannot be written. */
  constructor(
    { to, hasReads }: AccessLogSettings,
    { log, clock }: { readonly log: Log; readonly clock: Clock },
    { charsMax = waitingCharsMax } = {},
  ) {
    if (to !== "stdout") tryToOpen(to);
    this.hasReads = hasReads;
    this.#output = createLogOutput(to === "stdout" ? { stream: to } : { path: to });
    this.#faults = new RateLimitedLog(log, clock);
    this.#charsMax = charsMax;
    this.#unsubscribe = onLogReopen(() => this.#output.reopen?.());
  }

  write(line: string): void {
    if (this.#isClosed) return;
    if (this.#waiting.length + line.length > this.#charsMax) this.#dropped++;
    else this.#waiting += escapeLine(line);
    this.#writing ??= this.#writeBatches();
  }

  /** Logs the keys that were deleted because their lease expired. */
  logExpired(lease: LeaseId, keys: readonly string[]): void {
    const reported = keys.slice(0, fieldValuesMax).map((key) => keyText(fromLatin1(key)));
    const cut = reported.length < keys.length ? { cut: true } : {};
    const time = new Date().toISOString();
    const id = lease.toString(16);
    this.write(
      `${JSON.stringify({ time, method: "lease expired", lease: id, keys: reported, ...cut })}\n`,
    );
  }

  /** Resolves when all waiting lines are written, or after a timeout. */
  async close(): Promise<void> {
    this.#unsubscribe();
    const { promise: timeout, resolve } = Promise.withResolvers<void>();
    const timer = setTimeout(resolve, closeMsMax);

    await Promise.race([this.#writing, timeout]);
    this.#isClosed = true;
    await Promise.race([this.#output.close?.().catch(this.#warn), timeout]);
    clearTimeout(timer);
  }

  async #writeBatches(): Promise<void> {
    do {
      await this.#writeFully(this.#takeBatch());
    } while (!this.#isClosed && (this.#waiting !== "" || this.#dropped > 0));
    this.#writing = undefined;
  }

  /** The waiting lines, followed by the number of lines that did not fit. */
  #takeBatch(): Uint8Array {
    const dropped = this.#dropped;
    const report = dropped > 0 ? `${JSON.stringify({ time: new Date(), dropped })}\n` : "";
    const batch = Buffer.from(this.#waiting + report);
    this.#waiting = "";
    this.#dropped = 0;
    return batch;
  }

  /** Retries after every error, so that no line is cut short. */
  async #writeFully(batch: Uint8Array): Promise<void> {
    let rest = batch;
    let delayMs = retryMsMin;
    while (rest.length > 0 && !this.#isClosed) {
      try {
        rest = rest.subarray(await this.#output.write(rest));
        delayMs = retryMsMin;
      } catch (error) {
        if (!pipeErrors.includes(errorCode(error))) this.#warn(error);
        await sleep(delayMs, undefined, { ref: false });
        delayMs = Math.min(2 * delayMs, retryMsMax);
      }
    }
  }

  readonly #warn = (error: unknown): void =>
    this.#faults.warn("write", "the access log cannot be written", { why: errorMessage(error) });
}

function tryToOpen(path: string): void {
  try {
    RotatedFile.check(path);
  } catch (error) {
    throw new StartError(`--access-log: ${errorMessage(error)}`);
  }
}
