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
/** A start on a nearly full disk holds only this, so that keys can still be deleted. */
const smallBallastBytes = 2 << 20;
const pieceBytes = 256 << 10;

export class BallastFile {
  readonly #directory: string;
  readonly #file: string;
  #heldBytes = 0;

  constructor(directory: string, file: string) {
    this.#directory = directory;
    this.#file = file;
    if (!this.hold()) this.hold(smallBallastBytes);
  }

  get isHeld(): boolean {
    return this.#heldBytes > 0;
  }

  /**
   * Creates or extends the file if as much space remains free. It blocks, so that no append finds
   * the disk filled by an unfinished attempt.
   *
   * @returns whether the file exists.
   */
  hold(bytes = ballastBytes): boolean {
    if (this.#heldBytes >= bytes || !canWrite(this.#directory, 2 * bytes)) return this.isHeld;

    try {
      // Zeros would take no space on a file system that compresses.
      const piece = randomBytes(pieceBytes);
      while (this.#heldBytes < bytes) {
        fs.appendFileSync(this.#file, piece, { mode: 0o600 });
        this.#heldBytes += pieceBytes;
      }
    } catch {
      this.remove();
    }
    return this.isHeld;
  }

  /** @returns whether the write that has failed with this error now has space. */
  releaseFor(error: unknown): boolean {
    if (!this.isHeld || !isDiskFullError(error)) return false;
    this.remove();
    return true;
  }

  remove(): void {
    this.#heldBytes = 0;
    attempt(() => fs.unlinkSync(this.#file));
  }
}
