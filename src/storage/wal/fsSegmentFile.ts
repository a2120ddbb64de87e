// One segment of the log as a real file.

import fs from "node:fs";
import { isError } from "../../base/builtins.ts";
import { totalBytes } from "../../base/bytes.ts";
import { systemClock } from "../../base/system.ts";
import type { BallastFile } from "./ballastFile.ts";
import type { DiskQueue, Finish, Step } from "./diskQueue.ts";
import type { SegmentFile } from "./logDisk.ts";

/** Throws if another process owns the files. */
export type Check = () => void;

/**
 * For this long after a sync has shown that the device responds, a write to the page cache is made
 * on the calling thread. An append then takes one pool operation instead of two, and a device that
 * hangs blocks the next sync rather than the write. A frozen file system does block the write.
 *
 * A single O_DIRECT|O_DSYNC write costs about the same CPU, but tools that trace or delay fdatasync
 * would not see it, and disks with 4 KiB sectors would reject the log's 512-byte alignment.
 */
const responsiveMs = 50;

/** Adjacent writes that wait in the queue, or are in progress. */
interface QueuedWrite extends Step {
  readonly offset: number;
  readonly parts: Uint8Array[];
  end: number;
}

export class FsSegmentFile implements SegmentFile {
  readonly name: string;
  readonly bytes: number;
  readonly isUnfilled: boolean;
  /** The descriptor, or -1 while the file is being created in the background. */
  fd: number;

  readonly #check: Check | undefined;
  readonly #queue: DiskQueue;
  readonly #ballast: BallastFile | undefined;
  readonly #writes: QueuedWrite[] = [];
  #syncedMs = Number.NEGATIVE_INFINITY;
  #closed = false;
  /** The sync of the directory with the new name, until a sync of the file has waited for it. */
  #nameSync: Promise<Error | undefined> | undefined;

  constructor(parts: {
    name: string;
    fd: number;
    bytes: number;
    isUnfilled: boolean;
    check: Check | undefined;
    queue: DiskQueue;
    ballast?: BallastFile | undefined;
  }) {
    this.name = parts.name;
    this.bytes = parts.bytes;
    this.isUnfilled = parts.isUnfilled;
    this.fd = parts.fd;
    this.#check = parts.check;
    this.#queue = parts.queue;
    this.#ballast = parts.ballast;
  }

  /** The first sync of the file runs beside that of its name, and ends when both have. */
  onRenamed(fd: number, nameSync: Promise<void>): void {
    this.fd = fd;
    this.#nameSync = nameSync.then(
      () => undefined,
      (error: Error) => error,
    );
  }

  read(into: Uint8Array, offset: number): number {
    const count = this.#readFile(into, offset);

    // Queued writes may not have reached the file yet.
    for (const write of this.#writes) {
      let at = write.offset - offset;
      for (const part of write.parts) {
        if (at < count && at + part.length > 0) {
          into.set(part.subarray(Math.max(0, -at), count - at), Math.max(0, at));
        }
        at += part.length;
      }
    }
    return count;
  }

  write(from: Uint8Array, count: number, offset: number): void {
    this.#queue.lastWriteBytes = count;
    if (!this.#mayBlock) {
      this.#enqueue([Buffer.from(from.subarray(0, count))], offset);
    } else {
      this.#check?.();
      try {
        writeAll(this.fd, from, count, offset);
      } catch (error) {
        this.#repeatWrite(error, [from.subarray(0, count)], offset);
      }
    }
  }

  writeParts(parts: readonly Uint8Array[], offset: number): void {
    this.#queue.lastWriteBytes = totalBytes(parts);
    if (!this.#mayBlock) {
      this.#enqueue([...parts], offset);
    } else {
      this.#check?.();
      try {
        writeAllParts(this.fd, parts, offset);
      } catch (error) {
        this.#repeatWrite(error, parts, offset);
      }
    }
  }

  syncNow(): void {
    if (this.#queue.isBackground) {
      this.#queue.add({ run: this.#sync, isBarrier: true });
    } else {
      fs.fdatasyncSync(this.fd);
      this.#check?.();
    }
  }

  sync(done: (error: Error | undefined) => void): void {
    this.#queue.add({ run: this.#sync, onDurable: done });
  }

  // The number of a closed file may be reused, so close it only after the last operation.
  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#queue.after(() => {
      if (this.fd >= 0) fs.closeSync(this.fd);
    });
  }

  readonly #sync = (finish: Finish): void => {
    fs.fdatasync(this.fd, (error) => {
      this.#syncedMs = systemClock.nowMs();
      const nameSync = this.#nameSync;
      this.#nameSync = undefined;

      if (nameSync === undefined) {
        finish(error ?? this.#checkOwnership());
      } else {
        void nameSync.then((failure) =>
          // An error of the callback must not become a rejected promise.
          setImmediate(() => finish(error ?? failure ?? this.#checkOwnership())),
        );
      }
    });
  };

  /** @throws the error of the first attempt, unless the ballast file can make space. */
  #repeatWrite(error: unknown, parts: readonly Uint8Array[], offset: number): void {
    if (this.#ballast?.releaseFor(error) !== true) throw error;
    writeAllParts(this.fd, parts, offset);
  }

  /** @returns an error if another process owns the files. */
  #checkOwnership(): Error | undefined {
    return this.#check && catchError(this.#check);
  }

  get #mayBlock(): boolean {
    return !this.#queue.isBackground || (this.#queue.isIdle && this.#isResponsive);
  }

  get #isResponsive(): boolean {
    return systemClock.nowMs() - this.#syncedMs < responsiveMs;
  }

  #readFile(into: Uint8Array, offset: number): number {
    if (this.fd < 0) {
      into.fill(0);
      return Math.max(0, Math.min(into.length, this.bytes - offset));
    }

    let got = 0;
    while (got < into.length) {
      const count = fs.readSync(this.fd, into, got, into.length - got, offset + got);
      if (count === 0) break;
      got += count;
    }
    return got;
  }

  #enqueue(parts: Uint8Array[], offset: number): void {
    const end = offset + totalBytes(parts);
    const last = this.#writes.at(-1);
    if (last?.end === offset && this.#queue.isWaitingLast(last)) {
      for (const part of parts) last.parts.push(part);
      last.end = end;
      return;
    }

    const run = (finish: Finish): void => {
      const done: Finish = (firstError) => {
        const error = firstError && catchError(() => this.#repeatWrite(firstError, parts, offset));
        if (!error) this.#writes.shift();
        finish(error);
      };
      const lost = this.#checkOwnership();
      if (lost !== undefined) done(lost);
      else if (!this.#isResponsive) writeAsync(this.fd, parts, offset, done);
      else done(catchError(() => writeAllParts(this.fd, parts, offset)));
    };

    const write = { offset, end, parts, run };
    this.#writes.push(write);
    this.#queue.add(write);
  }
}

function catchError(run: () => void): Error | undefined {
  try {
    run();
    return undefined;
  } catch (error) {
    return isError(error) ? error : new Error(String(error));
  }
}

export function writeAll(fd: number, from: Uint8Array, count: number, offset: number): void {
  let written = 0;
  while (written < count) {
    written += fs.writeSync(fd, from, written, count - written, offset + written);
  }
}

function writeAllParts(fd: number, parts: readonly Uint8Array[], offset: number): void {
  let rest = parts;
  let at = offset;
  while (rest.length > 0) {
    const written = fs.writevSync(fd, rest, at);
    rest = partsAfter(rest, written);
    at += written;
  }
}

/** Writes all parts, off the event loop. */
export function writeAsync(
  fd: number,
  parts: readonly Uint8Array[],
  offset: number,
  finish: Finish,
): void {
  fs.writev(fd, parts, offset, (error, written) => {
    const rest = error ? [] : partsAfter(parts, written);
    if (rest.length === 0) finish(error);
    else writeAsync(fd, rest, offset + written, finish);
  });
}

/** What remains of the parts after a write of `count` bytes. */
function partsAfter(parts: readonly Uint8Array[], count: number): readonly Uint8Array[] {
  const rest: Uint8Array[] = [];
  let skipped = count;
  for (const part of parts) {
    if (skipped < part.length) rest.push(part.subarray(skipped));
    skipped = Math.max(0, skipped - part.length);
  }
  return rest;
}
