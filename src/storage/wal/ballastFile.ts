// Holds space for the log on a copy-on-write file system. There, even an append to a prepared
// segment needs free blocks, so a full disk shows only when a write fails. Removing this file lets
// that write succeed, and the member then rejects writes as on any full disk.
import { randomBytes } from "node:crypto";
import fs from "node:fs";
import { attempt } from "../../base/attempt.ts";
import { isDiskFullError } from "../../base/fileError.ts";
import { canWrite } from "../fileSystemSpace.ts";

/** Enough for the writes in progress, and for votes afterwards. */
const ballastBytes = 8 << 20;
const pieceBytes = 256 << 10;

export class BallastFile {
  readonly #directory: string;
  readonly #file: string;
  #isHeld = false;

  constructor(directory: string, file: string) {
    this.#directory = directory;
    this.#file = file;
  }

  get isHeld(): boolean {
    return this.#isHeld;
  }

  /**
   * Creates the file if as much space remains free. It blocks, so that no append finds the disk
   * filled by an unfinished attempt.
   *
   * @returns whether the file exists.
   */
  hold(): boolean {
    if (this.#isHeld) return true;
    if (!canWrite(this.#directory, 2 * ballastBytes)) return false;

    try {
      // Zeros would take no space on a file system that compresses.
      const piece = randomBytes(pieceBytes);
      for (let bytes = 0; bytes < ballastBytes; bytes += pieceBytes) {
        fs.appendFileSync(this.#file, piece, { mode: 0o600 });
      }
      this.#isHeld = true;
    } catch {
      this.remove();
    }
    return this.#isHeld;
  }

  /** @returns whether the write that has failed with this error now has space. */
  releaseFor(error: unknown): boolean {
    if (!this.#isHeld || !isDiskFullError(error)) return false;
    this.remove();
    return true;
  }

  remove(): void {
    this.#isHeld = false;
    attempt(() => fs.unlinkSync(this.#file));
  }
}
