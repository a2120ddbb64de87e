// Protects the log if the lock is missing or lost: its file was deleted, it expired on NFS, or the
// other process ignores it. Each start of a member rewrites its identity and then waits for
// `leaseMs` before it reads the log. Whatever was durable within that time after a successful check
// is therefore found by the other process; after a failed one, this process must neither write nor
// respond.
import fs from "node:fs";
import path from "node:path";
import type { Clock } from "../../base/ports.ts";
import { systemClock } from "../../base/system.ts";
import { DataDirError } from "./dataDirError.ts";
import { identityName } from "./identityFile.ts";

/**
 * How long a check stays valid. Never raise it: a release that waits less may take over the log.
 */
export const leaseMs = 20;

export class IncarnationGuard {
  readonly #directory: string;
  readonly #file: string;
  readonly #incarnation: number;
  readonly #clock: Clock;
  #validUntilMs = Number.NEGATIVE_INFINITY;
  /** The file as it was last read. It is replaced, or overwritten if the disk is full. */
  #lastFileStat = { ino: 0, mtimeMs: 0 };

  /** @param directory the member's directory. */
  constructor(directory: string, incarnation: number, clock: Clock = systemClock) {
    this.#clock = clock;
    this.#directory = directory;
    this.#file = path.join(directory, identityName);
    this.#incarnation = incarnation;
  }

  /**
   * Blocks until an earlier incarnation's last check has expired. Call it before reading the log.
   */
  waitForPredecessor(): void {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, leaseMs);
  }

  /** Like `check`, but relies on a check that is still valid. */
  readonly checkIfExpired = (): void => {
    const nowMs = this.#clock.nowMs();
    if (nowMs < this.#validUntilMs) return;
    this.check();
    this.#validUntilMs = nowMs + leaseMs;
  };

  /** @throws {DataDirError} inUse, once the member was started elsewhere. */
  check(): void {
    const file = this.#file;
    const { ino, mtimeMs } = fs.statSync(file);
    if (ino === this.#lastFileStat.ino && mtimeMs === this.#lastFileStat.mtimeMs) return;

    const identity: { readonly incarnation?: unknown } = JSON.parse(fs.readFileSync(file, "utf8"));
    if (identity.incarnation !== this.#incarnation) {
      throw new DataDirError({ kind: "inUse", directory: this.#directory });
    }
    this.#lastFileStat = { ino, mtimeMs };
  }
}
