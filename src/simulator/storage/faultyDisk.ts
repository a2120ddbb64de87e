// An in-memory LogDisk with injectable lost, torn and failed writes.

import { assert } from "../../base/assert.ts";
import { emptyBytes, joinBytes } from "../../base/bytes.ts";
import type { LogDisk, SegmentFile } from "../../storage/wal/logDisk.ts";

export const sector = 512;

interface Write {
  readonly offset: number;
  readonly bytes: Uint8Array;
  /** The previously written bytes that it replaced, which a power cut may bring back. */
  readonly before: Uint8Array;
}

/**
 * A file. One array holds its current content, and undoing unsynced writes gives the durable one.
 */
class FileState {
  readonly length: number;
  /** The writes since the last sync, oldest first. */
  unsynced: Write[] = [];
  /** The beginning of the file; the rest is unwritten zeros. */
  #bytes: Uint8Array;
  /** Whether another disk shares the bytes, so that they must be copied before a write. */
  #isShared = false;
  #end: number;

  /** @param head the first bytes of the file, which are followed by zeros. */
  constructor(length: number, head: Uint8Array) {
    this.length = length;
    this.#bytes = head;
    this.#end = head.length;
  }

  /** The content that a read returns. */
  get current(): Uint8Array {
    const contents = new Uint8Array(this.length);
    contents.set(this.#bytes.subarray(0, this.#end));
    return contents;
  }

  /** The content that is certain to survive a power cut. */
  get durable(): Uint8Array {
    const contents = this.current;
    this.#undo(contents);
    return contents;
  }

  read(into: Uint8Array, offset: number): number {
    const count = Math.max(0, Math.min(into.length, this.length - offset));
    const written = Math.max(0, Math.min(count, this.#end - offset));
    if (written > 0) into.set(this.#bytes.subarray(offset, offset + written));
    if (written < count) into.fill(0, written, count);
    return count;
  }

  write(from: Uint8Array, count: number, offset: number): void {
    const end = offset + count;
    const bytes = from.slice(0, count);
    const before =
      offset < this.#end ? this.#bytes.slice(offset, Math.min(end, this.#end)) : emptyBytes;
    this.#overwrite(bytes, offset);
    this.unsynced.push({ offset, bytes, before });
  }

  /** Changes the durable content directly, without recording a write. */
  patch(offset: number, bytes: Uint8Array): void {
    assert(this.unsynced.length === 0, "corruption requires a fully synced file");
    this.#overwrite(bytes, offset);
  }

  /** Returns the file after a power cut. `landed` decides which unsynced sectors survive. */
  crash(landed: (write: number, sectorNumber: number) => boolean): FileState {
    // Most files are fully synced, and are copied only on the next write.
    if (this.unsynced.length === 0) {
      const same = new FileState(this.length, this.#bytes);
      same.#end = this.#end;
      this.#isShared = true;
      same.#isShared = true;
      return same;
    }

    const bytes = this.#bytes.slice(0, this.#end);
    this.#undo(bytes);
    this.unsynced.forEach((write, number) => {
      for (let from = 0; from < write.bytes.length; from += sector) {
        if (!landed(number, from / sector)) continue;
        bytes.set(write.bytes.subarray(from, from + sector), write.offset + from);
      }
    });
    return new FileState(this.length, bytes);
  }

  #undo(bytes: Uint8Array): void {
    for (const write of this.unsynced.toReversed()) {
      bytes.set(write.before, write.offset);
      bytes.fill(0, write.offset + write.before.length, write.offset + write.bytes.length);
    }
  }

  #overwrite(bytes: Uint8Array, offset: number): void {
    const end = offset + bytes.length;
    if (this.#isShared || end > this.#bytes.length) {
      const capacity = Math.max(end, Math.min(this.length, 2 * this.#end));
      const larger = new Uint8Array(capacity);
      larger.set(this.#bytes.subarray(0, this.#end));
      this.#bytes = larger;
      this.#isShared = false;
    }

    this.#bytes.set(bytes, offset);
    this.#end = Math.max(this.#end, end);
  }
}

/** While an error code is set here, every operation of that kind fails with it. */
export interface Faults {
  write?: string | undefined;
  sync?: string | undefined;
  create?: string | undefined;
  prepare?: string | undefined;
}

export class FaultyDisk implements LogDisk {
  readonly files = new Map<string, FileState>();
  readonly faults: Faults = {};
  readonly #removed: { readonly name: string; readonly file: FileState }[] = [];
  /** Pooled syncs under way; `completeSync` ends the oldest. */
  readonly syncs: (() => void)[] = [];
  readonly prepared: number[] = [];
  #unfilledSpareBytes: number | undefined;

  syncCount = 0;
  /** Every write, in order. */
  readonly writes: { readonly name: string; readonly offset: number; readonly bytes: number }[] =
    [];
  closedFiles = 0;
  /** The number of changes until the power is cut. From then on, everything fails. */
  stepsLeft = Number.POSITIVE_INFINITY;

  list(): readonly string[] {
    return [...this.files.keys()];
  }

  open(name: string): SegmentFile {
    return new FaultyFile(this, name, this.#file(name));
  }

  create(name: string, head: Uint8Array, bytes: number): SegmentFile {
    this.step();
    if (this.faults.create) throw systemError(this.faults.create);

    this.files.set(name, new FileState(bytes, head.slice()));
    const isUnfilled = this.#unfilledSpareBytes === bytes;
    if (isUnfilled) this.#unfilledSpareBytes = undefined;
    return new FaultyFile(this, name, this.#file(name), isUnfilled);
  }

  prepare(bytes: number, needsZeros: boolean, done: (error: Error | undefined) => void): void {
    this.prepared.push(bytes);
    const { prepare } = this.faults;
    this.#unfilledSpareBytes = needsZeros || prepare !== undefined ? undefined : bytes;
    this.syncs.push(() => done(prepare === undefined ? undefined : systemError(prepare)));
  }

  rename(from: string, to: string): void {
    this.step();
    this.files.set(to, this.#file(from));
    this.files.delete(from);
  }

  remove(name: string): void {
    this.step();
    const file = this.files.get(name);
    if (file) this.#removed.push({ name, file });
    this.files.delete(name);
  }

  /** Makes the removals so far final. */
  finishRemovals(): void {
    this.#removed.length = 0;
  }

  /** Brings back the files of the last removals, which a real disk performs in the background. */
  undoRemovals(count: number): void {
    const undone = this.#removed.splice(Math.max(0, this.#removed.length - count));
    for (const { name, file } of undone) this.files.set(name, file);
  }

  close(): void {}

  /** @throws after the power cut. */
  step(): void {
    if (this.stepsLeft <= 0) throw systemError("the power is cut");
    this.stepsLeft--;
  }

  completeSync(): void {
    this.syncs.shift()?.();
  }

  /** Returns the disk after a power cut. `landed` decides which unsynced sectors survive. */
  crash(landed: (write: number, sectorNumber: number) => boolean): FaultyDisk {
    const after = new FaultyDisk();
    let before = 0;
    for (const [name, file] of this.files) {
      const first = before;
      after.files.set(
        name,
        file.crash((write, sectorNumber) => landed(first + write, sectorNumber)),
      );
      before += file.unsynced.length;
    }
    return after;
  }

  /** Returns a copy that includes all unsynced writes, so that the log can be opened again. */
  clone(): FaultyDisk {
    return this.crash(() => true);
  }

  /** Changes the durable content of a file directly, without recording a write. */
  patch(name: string, offset: number, bytes: Uint8Array): void {
    this.#file(name).patch(offset, bytes);
  }

  flip(name: string, offset: number, bit: number): void {
    const byte = Uint8Array.of(0);
    this.#file(name).read(byte, offset);
    this.patch(name, offset, Uint8Array.of((byte[0] ?? 0) ^ (1 << bit)));
  }

  #file(name: string): FileState {
    const file = this.files.get(name);
    if (!file) throw systemError("ENOENT");
    return file;
  }
}

class FaultyFile implements SegmentFile {
  readonly name: string;
  readonly isUnfilled: boolean;
  readonly #disk: FaultyDisk;
  readonly #file: FileState;

  constructor(disk: FaultyDisk, name: string, file: FileState, isUnfilled = false) {
    this.isUnfilled = isUnfilled;
    this.#disk = disk;
    this.name = name;
    this.#file = file;
  }

  get bytes(): number {
    return this.#file.length;
  }

  read(into: Uint8Array, offset: number): number {
    return this.#file.read(into, offset);
  }

  write(from: Uint8Array, count: number, offset: number): void {
    this.#disk.step();
    if (this.#disk.faults.write) throw systemError(this.#disk.faults.write);
    if (offset + count > this.bytes) throw systemError("EFBIG");

    this.#disk.writes.push({ name: this.name, offset, bytes: count });
    this.#file.write(from, count, offset);
  }

  writeParts(parts: readonly Uint8Array[], offset: number): void {
    const bytes = joinBytes(parts);
    this.write(bytes, bytes.length, offset);
  }

  syncNow(): void {
    this.#disk.step();
    if (this.#disk.faults.sync) throw systemError(this.#disk.faults.sync);
    this.#disk.syncCount++;
    this.#file.unsynced = [];
  }

  // A sync covers only the writes that were made before it started.
  sync(done: (error: Error | undefined) => void): void {
    const newest = this.#file.unsynced.at(-1);
    this.#disk.syncs.push(() => {
      if (this.#disk.faults.sync) {
        done(systemError(this.#disk.faults.sync));
        return;
      }

      this.#disk.syncCount++;
      const { unsynced } = this.#file;
      // If the write is no longer listed, another sync has covered it and all earlier ones.
      const count = newest === undefined ? 0 : unsynced.indexOf(newest) + 1;
      unsynced.splice(0, count);
      done(undefined);
    });
  }

  close(): void {
    this.#disk.closedFiles++;
  }
}

function systemError(code: string): Error {
  return Object.assign(new Error(`${code}: injected`), { code });
}
