// A movable window over a segment file, for recovery: large reads into a buffer that stays in the
// processor's cache.
import type { SegmentFile } from "./logDisk.ts";
import { dataViewOf } from "./record.ts";

const windowBytes = 256 * 1024;

export class SegmentWindow {
  #file: SegmentFile;
  #buffer = new Uint8Array(0);
  /** Content of the window, which starts at `offset` in the file. */
  bytes: Uint8Array = new Uint8Array(0);
  view: DataView = dataViewOf(this.bytes);
  offset = 0;

  constructor(file: SegmentFile) {
    this.#file = file;
  }

  /** Switches to another file and discards the content. */
  switchTo(file: SegmentFile): void {
    this.#file = file;
    this.bytes = this.#buffer.subarray(0, 0);
    this.view = dataViewOf(this.bytes);
    this.offset = 0;
  }

  /**
   * Makes the window show [offset, offset + count).
   * @returns false beyond the end of the file.
   */
  cover(offset: number, count: number): boolean {
    const within = offset >= this.offset && offset + count <= this.offset + this.bytes.length;
    if (within) return true;
    if (offset + count > this.#file.bytes) return false;

    const want = Math.min(Math.max(windowBytes, count), this.#file.bytes - offset);
    if (this.#buffer.length < want) this.#buffer = new Uint8Array(want);
    const got = this.#file.read(this.#buffer.subarray(0, want), offset);

    this.bytes = this.#buffer.subarray(0, got);
    this.view = dataViewOf(this.bytes);
    this.offset = offset;
    return got >= count;
  }
}
