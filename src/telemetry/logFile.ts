// Writes the files of the server log and the access log. A file can be rotated at a size limit, as
// in etcd: etcd.log becomes etcd-2026-01-31T23-59-59.000.log, and optionally .gz. The methods use
// libuv's thread pool, except `check` and `writeSync`.
import * as fs from "node:fs";
import { mkdir, readdir, rename, rm, stat } from "node:fs/promises";
import path from "node:path";
import { pipeline } from "node:stream/promises";
import { promisify } from "node:util";
import { createGzip } from "node:zlib";
import type { Output } from "../base/lineWriter.ts";
import type { LogRotation, LogTarget } from "./outputs.ts";

const megabyte = 1 << 20;
const dayMs = 86_400_000;
/** How often to check whether the file was moved, as by logrotate, and must be created again. */
export const checkEveryMs = 5_000;
/** As in etcd: other users must not read the keys in a log. */
const fileMode = 0o600;
/**
 * Do not block if the log is a pipe without a reader, since a blocked thread could not be stopped.
 */
const appending =
  fs.constants.O_WRONLY | fs.constants.O_APPEND | fs.constants.O_CREAT | fs.constants.O_NONBLOCK;

export interface AsyncOutput extends Output {
  write(bytes: Uint8Array): Promise<number>;
  reopen?(): void;
  close?(): Promise<void>;
}

export function createLogOutput(target: LogTarget): AsyncOutput {
  if ("path" in target) return new RotatedFile(target.path, target.rotation);
  const fd = target.stream === "stdout" ? 1 : 2;
  return {
    write: async (bytes) => (await promisify(fs.write)(fd, bytes)).bytesWritten,
    writeSync: (bytes) => fs.writeSync(fd, bytes),
  };
}

export class RotatedFile implements AsyncOutput {
  readonly #path: string;
  readonly #rotation: LogRotation | undefined;
  #fd: number | undefined;
  #bytes = 0;
  #checkedMs = 0;
  /** Writes and reopenings run one after the other. */
  #last: Promise<unknown> = Promise.resolve();
  /** Clean-ups run one after the other. */
  #pruning: Promise<void> = Promise.resolve();

  constructor(file: string, rotation?: LogRotation) {
    this.#path = file;
    this.#rotation = rotation;
  }

  /**
   * Checks that the file can be opened. Skips pipes, whose reader may connect later.
   * @throws the system's error.
   */
  static check(file: string, rotation?: LogRotation): void {
    if (fs.statSync(file, { throwIfNoEntry: false })?.isFIFO() === true) return;
    if (rotation !== undefined) fs.mkdirSync(path.dirname(file), { recursive: true });
    fs.closeSync(fs.openSync(file, appending, fileMode));
  }

  /** Resolves when no file is being removed or compressed. */
  get pruning(): Promise<void> {
    return this.#pruning;
  }

  /**
   * @returns the number of bytes written.
   * @throws the system's error.
   */
  write(bytes: Uint8Array): Promise<number> {
    return this.#inOrder(async () => {
      await this.#switchIfMoved();

      const bytesMax = (this.#rotation?.maxsize ?? Number.POSITIVE_INFINITY) * megabyte;
      let fd = await this.#open();
      if (this.#bytes > 0 && this.#bytes + bytes.length > bytesMax) {
        await this.#rotate();
        fd = await this.#open();
      }

      const { bytesWritten } = await promisify(fs.write)(fd, bytes);
      this.#bytes += bytesWritten;
      return bytesWritten;
    });
  }

  /** Writes the last lines before the process exits, without rotating the file. */
  writeSync(bytes: Uint8Array): number {
    this.#fd ??= fs.openSync(this.#path, appending, fileMode);
    return fs.writeSync(this.#fd, bytes);
  }

  /** Switches to the file that now has this path. After an error, a later write tries again. */
  reopen(): void {
    void this.#inOrder(async () => {
      this.#checkedMs = 0;
      await this.#switchIfMoved();
    });
  }

  close(): Promise<void> {
    return this.#inOrder(() => this.#close());
  }

  #inOrder<Result>(operation: () => Promise<Result>): Promise<Result> {
    const result = this.#last.then(operation);
    this.#last = result.catch(() => undefined);
    return result;
  }

  /** Keeps the old file until the new one is writable. */
  async #switchIfMoved(): Promise<void> {
    const nowMs = Date.now();
    // The clock may have been set back.
    if (this.#fd === undefined || Math.abs(nowMs - this.#checkedMs) < checkEveryMs) return;
    this.#checkedMs = nowMs;

    const { ino } = await promisify(fs.fstat)(this.#fd);
    if ((await readInode(this.#path)) === ino) return;

    const moved = this.#fd;
    const isOpen = await this.#openPath().then(
      () => true,
      () => false,
    );
    if (isOpen) await promisify(fs.close)(moved);
  }

  async #open(): Promise<number> {
    return this.#fd ?? (await this.#openPath());
  }

  async #openPath(): Promise<number> {
    if (this.#rotation !== undefined) await mkdir(path.dirname(this.#path), { recursive: true });
    this.#fd = await promisify(fs.open)(this.#path, appending, fileMode);
    this.#bytes = (await promisify(fs.fstat)(this.#fd)).size;
    this.#checkedMs = Date.now();
    return this.#fd;
  }

  async #close(): Promise<void> {
    const fd = this.#fd;
    this.#fd = undefined;
    if (fd !== undefined) await promisify(fs.close)(fd);
  }

  async #rotate(): Promise<void> {
    const rotation = this.#rotation;
    if (rotation === undefined) return;
    await this.#close();

    const { dir, name, ext } = path.parse(this.#path);
    const rotatedPathAt = (ms: number): string =>
      path.join(dir, `${name}-${timeText(new Date(ms), rotation.localtime)}${ext}`);
    let nowMs = Date.now();
    while ((await readInode(rotatedPathAt(nowMs))) !== undefined) nowMs++;
    await rename(this.#path, rotatedPathAt(nowMs));

    this.#pruning = this.#pruning.then(() => this.#prune(rotation)).catch(() => undefined);
  }

  /**
   * Removes rotated files that are too old or too many, and compresses the others. After an error,
   * the next rotation tries again.
   */
  async #prune({ maxage, maxbackups, localtime, compress }: LogRotation): Promise<void> {
    const { dir, name, ext } = path.parse(this.#path);
    const oldestMs = maxage > 0 ? Date.now() - maxage * dayMs : 0;
    const oldest = `${name}-${timeText(new Date(oldestMs), localtime)}`;

    // The names sort by time.
    const rotated = (await readdir(dir || "."))
      .filter(
        (file) => file.startsWith(`${name}-`) && rotatedSuffix.test(file) && file.includes(ext),
      )
      .sort()
      .reverse();

    for (const [i, file] of rotated.entries()) {
      const fullPath = path.join(dir, file);
      const isObsolete = file < oldest || (maxbackups > 0 && i >= maxbackups);
      if (isObsolete || file.endsWith(partialSuffix)) await rm(fullPath);
      else if (compress && !file.endsWith(".gz")) await compressFile(fullPath);
    }
  }
}

/** @returns undefined if the file is missing or cannot be examined. */
const readInode = (file: string): Promise<number | undefined> =>
  stat(file).then(
    ({ ino }) => ino,
    () => undefined,
  );

const rotatedSuffix = /-\d{4}-\d\d-\d\dT\d\d-\d\d-\d\d\.\d{3}[^/]*$/;

/** Suffix of an unfinished compressed file; one is left if the process ended meanwhile. */
const partialSuffix = ".gz.half";

async function compressFile(file: string): Promise<void> {
  const partialFile = `${file}${partialSuffix}`;
  await pipeline(
    fs.createReadStream(file),
    createGzip(),
    fs.createWriteStream(partialFile, { mode: fileMode }),
  );
  await rename(partialFile, `${file}.gz`);
  await rm(file);
}

function timeText(time: Date, isLocal: boolean): string {
  const shown = isLocal ? new Date(time.getTime() - time.getTimezoneOffset() * 60_000) : time;
  return shown.toISOString().slice(0, 23).replaceAll(":", "-");
}
