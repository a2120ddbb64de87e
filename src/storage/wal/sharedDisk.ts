// LogDisk in memory that outlives its thread: segments are shared buffers, which the main thread
// keeps. A member without a data directory thus keeps its votes and acknowledged entries when its
// thread crashes.
import type { LogDisk, SegmentFile } from "./logDisk.ts";

/** A member's files by name. The main thread holds the map, and passes it to each new thread. */
export type SharedFiles = Map<string, SharedArrayBuffer>;

export interface SharedDiskHooks {
  /** The main thread must keep this file before the member acknowledges anything in it. */
  onCreate(name: string, buffer: SharedArrayBuffer): void;
  onRemove(name: string): void;
  /** Runs the function in a later turn. */
  defer(run: () => void): void;
}

/** More than one compaction of a log with the default bounds removes. */
const removedFilesMax = 64;

export class SharedDisk implements LogDisk {
  readonly #files: SharedFiles;
  readonly #hooks: SharedDiskHooks;
  /**
   * The buffers of removed files, for reuse. Their memory would be freed only by a full garbage
   * collection of the main thread, which may be idle.
   */
  readonly #removed: SharedArrayBuffer[] = [];

  constructor(files: SharedFiles, hooks: SharedDiskHooks) {
    this.#files = files;
    this.#hooks = hooks;
  }

  list(): readonly string[] {
    return [...this.#files.keys()];
  }

  open(name: string): SegmentFile {
    const buffer = this.#files.get(name);
    if (buffer === undefined) throw Object.assign(new Error(`no file ${name}`), { code: "ENOENT" });
    return new SharedSegment(name, buffer, this.#hooks);
  }

  create(name: string, head: Uint8Array, bytes: number): SegmentFile {
    const buffer = this.#allocate(bytes);
    new Uint8Array(buffer).set(head);

    this.#files.set(name, buffer);
    this.#hooks.onCreate(name, buffer);
    return new SharedSegment(name, buffer, this.#hooks);
  }

  /** Memory needs no preparation. */
  prepare(): void {}

  rename(from: string, to: string): void {
    const buffer = this.#files.get(from);
    if (buffer === undefined) return;
    this.#files.set(to, buffer);
    this.#hooks.onCreate(to, buffer);
    this.#files.delete(from);
    this.#hooks.onRemove(from);
  }

  remove(name: string): void {
    const buffer = this.#files.get(name);
    if (buffer === undefined) return;
    this.#files.delete(name);
    this.#hooks.onRemove(name);

    this.#removed.push(buffer);
    if (this.#removed.length > removedFilesMax) this.#removed.shift();
  }

  close(): void {}

  /** @returns a buffer of zeros. */
  #allocate(bytes: number): SharedArrayBuffer {
    const at = this.#removed.findLastIndex(({ byteLength }) => byteLength === bytes);
    const [reused] = at < 0 ? [] : this.#removed.splice(at, 1);
    if (reused !== undefined) {
      new Uint8Array(reused).fill(0);
      return reused;
    }

    // V8 maps a growable buffer itself, so only the written pages are resident. malloc would clear
    // all of a block that it reuses.
    return Reflect.construct(SharedArrayBuffer, [bytes, { maxByteLength: bytes }]);
  }
}

class SharedSegment implements SegmentFile {
  readonly name: string;
  readonly bytes: number;
  readonly #memory: Uint8Array;
  readonly #hooks: SharedDiskHooks;

  constructor(name: string, buffer: SharedArrayBuffer, hooks: SharedDiskHooks) {
    this.name = name;
    this.bytes = buffer.byteLength;
    this.#hooks = hooks;
    this.#memory = new Uint8Array(buffer, 0, buffer.byteLength);
  }

  read(into: Uint8Array, offset: number): number {
    const from = this.#memory.subarray(offset, offset + into.length);
    into.set(from);
    return from.length;
  }

  write(from: Uint8Array, count: number, offset: number): void {
    this.#memory.set(from.subarray(0, count), offset);
  }

  writeParts(parts: readonly Uint8Array[], offset: number): void {
    let at = offset;
    for (const part of parts) {
      this.#memory.set(part, at);
      at += part.length;
    }
  }

  /** Shared memory has no sync: a write survives the thread at once. */
  syncNow(): void {}

  sync(done: (error: Error | undefined) => void): void {
    this.#hooks.defer(() => done(undefined));
  }

  close(): void {}
}
