// A log file that is rotated at a size limit, as in etcd: etcd.log becomes
// etcd-2026-01-31T23-59-59.000.log, and optionally .gz. It blocks on the disk, so use it in the log
// thread only.
import {
  closeSync,
  constants,
  createReadStream,
  createWriteStream,
  existsSync,
  fstatSync,
  mkdirSync,
  openSync,
  readdirSync,
  renameSync,
  rmSync,
  statSync,
  writeSync,
} from "node:fs";
import path from "node:path";
import { pipeline } from "node:stream/promises";
import { createGzip } from "node:zlib";
import type { LogRotation } from "./outputs.ts";

const megabyte = 1 << 20;
const dayMs = 86_400_000;
/**
 * Interval of the check whether the file was moved, for example by logrotate. Then a new one is
 * created.
 */
export const checkEveryMs = 5_000;
/** As in etcd: other users must not read the keys in a log. */
const fileMode = 0o600;
/**
 * Do not block if the log is a pipe without a reader, since a blocked thread could not be stopped.
 */
const appending =
  constants.O_WRONLY | constants.O_APPEND | constants.O_CREAT | constants.O_NONBLOCK;

export class RotatedFile {
  readonly #path: string;
  readonly #rotation: LogRotation | undefined;
  #fd: number | undefined;
  #bytes = 0;
  #checkedMs = 0;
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
    if (statSync(file, { throwIfNoEntry: false })?.isFIFO() === true) return;
    const one = new RotatedFile(file, rotation);
    closeSync(one.#open());
  }

  /** Resolves when no file is being removed or compressed. */
  get pruning(): Promise<void> {
    return this.#pruning;
  }

  /**
   * @returns the number of bytes written.
   * @throws the system's error.
   */
  write(bytes: Uint8Array): number {
    this.#closeIfMoved();
    const bytesMax = (this.#rotation?.maxsize ?? Number.POSITIVE_INFINITY) * megabyte;
    let fd = this.#open();
    if (this.#bytes > 0 && this.#bytes + bytes.length > bytesMax) {
      this.#rotate();
      fd = this.#open();
    }
    const taken = writeSync(fd, bytes);
    this.#bytes += taken;
    return taken;
  }

  /** Switches to the file that now has this path. After an error, the next write tries again. */
  reopen(): void {
    if (this.#fd === undefined) return;
    this.#checkedMs = 0;
    try {
      this.#closeIfMoved();
      this.#open();
    } catch {
      // `write` counts the lines that are lost.
    }
  }

  #closeIfMoved(): void {
    const nowMs = Date.now();
    if (this.#fd === undefined || nowMs - this.#checkedMs < checkEveryMs) return;
    this.#checkedMs = nowMs;
    const { ino } = fstatSync(this.#fd);
    if (statSync(this.#path, { throwIfNoEntry: false })?.ino === ino) return;
    closeSync(this.#fd);
    this.#fd = undefined;
  }

  #open(): number {
    if (this.#fd !== undefined) return this.#fd;
    if (this.#rotation !== undefined) mkdirSync(path.dirname(this.#path), { recursive: true });
    this.#fd = openSync(this.#path, appending, fileMode);
    this.#bytes = fstatSync(this.#fd).size;
    this.#checkedMs = Date.now();
    return this.#fd;
  }

  #rotate(): void {
    const rotation = this.#rotation;
    if (rotation === undefined || this.#fd === undefined) return;
    closeSync(this.#fd);
    this.#fd = undefined;
    const { dir, name, ext } = path.parse(this.#path);
    const asideAt = (ms: number): string =>
      path.join(dir, `${name}-${timeText(new Date(ms), rotation.localtime)}${ext}`);
    let nowMs = Date.now();
    while (existsSync(asideAt(nowMs))) nowMs++;
    renameSync(this.#path, asideAt(nowMs));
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
    const rotated = readdirSync(dir || ".")
      .filter(
        (file) => file.startsWith(`${name}-`) && rotatedSuffix.test(file) && file.includes(ext),
      )
      .sort()
      .reverse();
    for (const [i, file] of rotated.entries()) {
      const fullPath = path.join(dir, file);
      const isSpare = file < oldest || (maxbackups > 0 && i >= maxbackups);
      if (isSpare || file.endsWith(partialSuffix)) rmSync(fullPath);
      else if (compress && !file.endsWith(".gz")) await compressFile(fullPath);
    }
  }
}

const rotatedSuffix = /-\d{4}-\d\d-\d\dT\d\d-\d\d-\d\d\.\d{3}[^/]*$/;

/** Suffix of an unfinished compressed file; one is left if the process ended meanwhile. */
const partialSuffix = ".gz.half";

async function compressFile(file: string): Promise<void> {
  const half = `${file}${partialSuffix}`;
  await pipeline(createReadStream(file), createGzip(), createWriteStream(half, { mode: fileMode }));
  renameSync(half, `${file}.gz`);
  rmSync(file);
}

function timeText(time: Date, isLocal: boolean): string {
  const shown = isLocal ? new Date(time.getTime() - time.getTimezoneOffset() * 60_000) : time;
  return shown.toISOString().slice(0, 23).replaceAll(":", "-");
}
