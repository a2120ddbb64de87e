// The file of a snapshot, read page by page. `snapshot save` appends the SHA-256 of the file to it;
// a copy from a data directory has none.

import { createHash } from "node:crypto";
import { closeSync, fstatSync, openSync, read, readSync } from "node:fs";
import { promisify } from "node:util";
import { equalBytes } from "../base/bytes.ts";
import type { OnProgress } from "../base/ports.ts";
import type { ByteSource } from "../storage/bolt/fileReader.ts";
import { startsLikeBoltFile } from "../storage/bolt/page.ts";
import { useNativeCrc } from "../storage/wal/nativeCrc.ts";
import { unpackingAdvice } from "./packaging.ts";

const sumBytes = 32;
/** The smallest sector size. Without its checksum, the file is a whole number of sectors. */
const sectorBytes = 512;
const chunkBytes = 1 << 20;

/** Why a file cannot be restored, in etcdutl's words where it has some. */
export class SnapshotFileError extends Error {
  override readonly name = "SnapshotFileError";
}

export class SnapshotFile implements ByteSource, Disposable {
  readonly length: number;
  readonly #fd: number;

  /**
   * @param file a path, or the descriptor of an open file.
   * @throws a system error if the file cannot be opened.
   * @throws {SnapshotFileError} if it is compressed, archived or encrypted.
   */
  constructor(file: string | number) {
    useNativeCrc();
    this.#fd = typeof file === "number" ? file : openSync(file, "r");
    const stats = fstatSync(this.#fd);
    this.length = stats.size;
    if (typeof file === "number") return;

    try {
      if (stats.isFile()) this.#checkUnpacked();
      if (!stats.isDirectory()) return;

      // The error of the first read would not name the file.
      const error = new Error(`EISDIR: is a directory, read '${file}'`);
      throw Object.assign(error, { code: "EISDIR", syscall: "read" });
    } catch (error) {
      closeSync(this.#fd);
      throw error;
    }
  }

  #checkUnpacked(): void {
    const head = this.read(0, sectorBytes);
    const advice = startsLikeBoltFile(head) ? undefined : unpackingAdvice(head);
    if (advice !== undefined) throw new SnapshotFileError(`the file is not a snapshot: ${advice}`);
  }

  /** Whether the file ends with a checksum. */
  get hasSum(): boolean {
    return this.length % sectorBytes === sumBytes;
  }

  read(at: number, length: number): Buffer {
    const bytes = Buffer.allocUnsafe(length);
    return bytes.subarray(0, readSync(this.#fd, bytes, 0, length, at));
  }

  /**
   * Verifies a file that may be a snapshot or a plain database, which has no checksum.
   *
   * @throws {SnapshotFileError} if the checksum is wrong, or the length fits neither kind of file.
   */
  async checkIntegrity(onProgress: OnProgress = () => {}): Promise<void> {
    if (this.hasSum) {
      await this.check(onProgress);
    } else if (this.length % sectorBytes !== 0) {
      throw new SnapshotFileError(
        `the file is truncated or has trailing data: its size must be a multiple of ${sectorBytes} bytes, plus ${sumBytes} if it has a checksum, but is ${this.length}`,
      );
    }
  }

  /** @throws {SnapshotFileError} if the sum is missing or wrong. */
  async check(onProgress: OnProgress): Promise<void> {
    if (!this.hasSum) {
      throw new SnapshotFileError("snapshot missing hash but --skip-hash-check=false");
    }

    const end = this.length - sumBytes;
    const found = await this.sha256(end, onProgress);
    const wanted = this.read(end, sumBytes);
    if (!equalBytes(found, wanted)) {
      throw new SnapshotFileError(`expected sha256 ${goBytes(wanted)}, got ${goBytes(found)}`);
    }
  }

  /** Computes the hash of the bytes before `end`. */
  async sha256(end: number, onProgress: OnProgress): Promise<Buffer> {
    const hash = createHash("sha256");
    const chunk = Buffer.allocUnsafe(chunkBytes);
    for (let at = 0; at < end;) {
      const wanted = Math.min(chunkBytes, end - at);
      const { bytesRead } = await promisify(read)(this.#fd, chunk, 0, wanted, at);
      if (bytesRead === 0) throw new SnapshotFileError("the file was truncated while being read");
      hash.update(chunk.subarray(0, bytesRead));
      at += bytesRead;
      onProgress(at, end);
    }
    return hash.digest();
  }

  [Symbol.dispose](): void {
    closeSync(this.#fd);
  }
}

const goBytes = (bytes: Uint8Array): string => `[${[...bytes].join(" ")}]`;
