// Keeps the memory of an unfinished message proportional to its length, however its sender divides
// it. Each part costs an object, and keeps the whole buffer alive of which it is a view.
import { joinBytes } from "../bytes.ts";

/** The objects of a part and its buffer, with the allocator's overhead. */
export const bytesPerPart = 256;
/** A few short parts are not worth a copy. */
const toleratedBytes = 1_024;

/** Whether a message would need less than half of its memory if its parts were joined. */
export const isWorthJoining = (length: number, memoryBytes: number): boolean =>
  memoryBytes > 2 * length + toleratedBytes;

/** Follows one list of parts. A join copies fewer bytes than it frees, so the work is linear. */
export class PartCompactor {
  #first: Uint8Array | undefined;
  #lastBuffer: ArrayBufferLike | undefined;
  #count = 0;
  #length = 0;
  #memoryBytes = 0;

  /**
   * Replaces the parts by one if that is worthwhile. Between calls, the owner may append parts and
   * remove or replace those at the front.
   * @returns the memory that the parts keep, without the object of the first.
   */
  compact(parts: Uint8Array[]): number {
    this.#measure(parts);
    if (isWorthJoining(this.#length, this.#memoryBytes)) {
      parts.splice(0, parts.length, joinBytes(parts));
      this.#measure(parts);
    }
    return this.#memoryBytes;
  }

  #measure(parts: readonly Uint8Array[]): void {
    if (parts[0] !== this.#first) {
      this.#first = parts[0];
      this.#lastBuffer = undefined;
      this.#count = 0;
      this.#length = 0;
      this.#memoryBytes = 0;
    }

    for (; this.#count < parts.length; this.#count++) {
      const { buffer, length } = parts[this.#count] as Uint8Array;
      if (this.#count > 0) this.#memoryBytes += bytesPerPart;
      if (buffer !== this.#lastBuffer) this.#memoryBytes += buffer.byteLength;
      this.#lastBuffer = buffer;
      this.#length += length;
    }
  }
}

/** The parts of a message that has not arrived completely. */
export class MessageParts {
  readonly #parts: Buffer[] = [];
  #compactor: PartCompactor | undefined;
  /** The bytes of the message so far. */
  length = 0;
  /** The most memory that the parts have kept. */
  memoryBytes = 0;

  /**
   * @param part must never change. The first one counts only with its length.
   * @returns the growth of `memoryBytes`.
   */
  add(part: Buffer): number {
    if (part.length === 0) return 0;
    this.#parts.push(part);
    this.length += part.length;

    if (this.#parts.length > 1) this.#compactor ??= new PartCompactor();
    const memoryBytes = this.#compactor?.compact(this.#parts) ?? part.length;
    const growthBytes = Math.max(0, memoryBytes - this.memoryBytes);
    this.memoryBytes += growthBytes;
    return growthBytes;
  }

  /** Removes the parts, and returns them joined. */
  take(): Buffer {
    const only = this.#parts.length === 1 ? this.#parts[0] : undefined;
    const message = only ?? Buffer.concat(this.#parts);
    this.clear();
    return message;
  }

  clear(): void {
    this.#parts.length = 0;
    this.#compactor = undefined;
    this.length = 0;
    this.memoryBytes = 0;
  }
}
