// Writes the access log to a file or stdout. Lines are collected here and written by libuv's thread
// pool, so that they never block this thread.
import { appendFile, stat } from "node:fs";
import { pino } from "pino";
import type { LeaseId } from "../../base/brand.ts";
import { errorMessage } from "../../base/builtins.ts";
import { fromLatin1 } from "../../base/bytes.ts";
import { escapeLine } from "../../base/controlCharacters.ts";
import type { Clock, Log } from "../../base/ports.ts";
import { RateLimitedLog } from "../../base/rateLimitedLog.ts";
import { fieldValuesMax, keyText } from "../api/accessFields.ts";
import type { AccessLog } from "../api/accessLog.ts";
import { RotatedFile } from "../logging/logFile.ts";
import { onLogReopen } from "../logging/reopen.ts";
import type { AccessLogSettings } from "./settings.ts";

/**
 * Most characters that wait for the disk or for the reader of a pipe. Further lines are dropped and
 * counted.
 */
const waitingCharsMax = 16 << 20;
const stdoutFd = 1;
/** Other users must not read the keys. */
const fileMode = 0o600;
/** Interval of the check whether the file was moved. Then a new one is created. */
const checkEveryMs = 5_000;
/**
 * Longest wait for unwritten lines when the member stops, since the reader of a pipe may never
 * continue.
 */
const closeMsMax = 1_000;

/** An error whose message is shown to the user. */
export class AccessFileError extends Error {
  override readonly name = "AccessFileError";
}

export class AccessFile implements AccessLog {
  readonly hasReads: boolean;
  readonly #destination: ReturnType<typeof pino.destination>;
  readonly #checkTimer: NodeJS.Timeout | undefined;
  readonly #unsubscribe: (() => void) | undefined;
  #isClosed = false;
  #dropped = 0;
  /** Inode of the open file. */
  #inode: number | undefined;

  /** @throws {AccessFileError} if the file cannot be written. */
  constructor(
    { to, hasReads }: AccessLogSettings,
    { log, clock }: { readonly log: Log; readonly clock: Clock },
    { charsMax = waitingCharsMax, checkMs = checkEveryMs } = {},
  ) {
    this.hasReads = hasReads;
    const isFile = to !== "stdout";
    if (isFile) tryToOpen(to);
    this.#destination = pino.destination({
      dest: isFile ? to : stdoutFd,
      sync: false,
      maxLength: charsMax,
      mode: fileMode,
    });
    const faults = new RateLimitedLog(log, clock);
    this.#destination.on("drop", () => {
      this.#dropped++;
    });
    this.#destination.on("drain", () => this.#reportDropped());
    this.#destination.on("error", (error: Error) =>
      faults.warn("write", "the access log cannot be written", { why: error.message }),
    );
    if (!isFile) return;
    this.#destination.on("ready", () => {
      stat(to, (_error, found) => {
        this.#inode = found?.ino;
      });
    });
    this.#checkTimer = setInterval(() => this.#reopenIfMoved(to), checkMs).unref();
    this.#unsubscribe = onLogReopen(() => this.#reopenIfMoved(to));
  }

  write(line: string): void {
    this.#destination.write(escapeLine(line));
  }

  /** Logs the keys that were deleted because their lease expired. */
  logExpired(lease: LeaseId, keys: readonly string[]): void {
    const reported = keys.slice(0, fieldValuesMax).map((key) => keyText(fromLatin1(key)));
    const cut = reported.length < keys.length ? { cut: true } : {};
    const [time, id] = [new Date().toISOString(), lease.toString(16)];
    this.write(
      `${JSON.stringify({ time, method: "lease expired", lease: id, keys: reported, ...cut })}\n`,
    );
  }

  /** Resolves when all waiting lines are written, or after a timeout. */
  close(): Promise<void> {
    this.#isClosed = true;
    clearInterval(this.#checkTimer);
    this.#unsubscribe?.();
    this.#reportDropped();
    return new Promise((resolve) => {
      const late = setTimeout(resolve, closeMsMax);
      this.#destination.once("close", () => {
        clearTimeout(late);
        resolve();
      });
      this.#destination.end();
    });
  }

  #reportDropped(): void {
    if (this.#dropped === 0) return;
    const line = { time: new Date().toISOString(), dropped: this.#dropped };
    this.#dropped = 0;
    this.write(`${JSON.stringify(line)}\n`);
  }

  #reopenIfMoved(path: string): void {
    const inode = this.#inode;
    if (inode === undefined) return;
    // The program that moved the file may have created an empty one in its place.
    stat(path, (error, found) => {
      if (error?.code !== "ENOENT" && found?.ino === inode) return;
      // Keep the old file until the new one is writable; the next check tries again.
      appendFile(path, "", { mode: fileMode }, (failure) => {
        if (failure !== null || this.#isClosed || this.#inode !== inode) return;
        this.#inode = undefined;
        this.#destination.reopen(path);
      });
    });
  }
}

function tryToOpen(path: string): void {
  try {
    RotatedFile.check(path);
  } catch (error) {
    throw new AccessFileError(`--access-log: ${errorMessage(error)}`);
  }
}
