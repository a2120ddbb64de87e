// The message of a revision with very many changes. It is encoded while they are read, some hundred
// events to a part: no event stays an object, and sending copies nothing at once.
import { joinBytes, totalBytes } from "../../base/bytes.ts";

/** Consecutive events. */
interface Part {
  readonly bytes: Uint8Array;
  readonly lengths: Uint32Array;
}

/** The encoded events of one message, each including the tag of its field. */
export interface MessageBody {
  readonly events: Iterable<Uint8Array>;
  /** The same bytes in pieces of whole events; they never change. */
  readonly parts: readonly Uint8Array[];
  readonly count: number;
  readonly bytes: number;
}

export class LongMessage {
  readonly #fragmentBytesMax: number;
  readonly #fragments: MessageBody[] = [];
  /** Parts and size of the fragment that is being filled. */
  #parts: Part[] = [];
  #bytes = 0;

  /** @param fragmentBytesMax fragments stay below it, unless one event is longer; may be infinite. */
  constructor(fragmentBytesMax: number) {
    this.#fragmentBytesMax = fragmentBytesMax;
  }

  add(events: readonly Uint8Array[]): void {
    let from = 0;
    for (const [at, { length }] of events.entries()) {
      if (this.#bytes > 0 && this.#bytes + length >= this.#fragmentBytesMax) {
        this.#pack(events.slice(from, at));
        this.#endFragment();
        from = at;
      }
      this.#bytes += length;
    }
    this.#pack(events.slice(from));
  }

  /** @returns its fragments; none if it has no event. */
  end(): readonly MessageBody[] {
    if (this.#bytes > 0) this.#endFragment();
    return this.#fragments;
  }

  #pack(events: readonly Uint8Array[]): void {
    if (events.length === 0) return;
    const lengths = new Uint32Array(events.map(({ length }) => length));
    this.#parts.push({ bytes: joinBytes(events), lengths });
  }

  #endFragment(): void {
    const packed = this.#parts;
    const parts = packed.map(({ bytes }) => bytes);
    this.#fragments.push({
      events: { [Symbol.iterator]: () => eventsOf(packed) },
      parts,
      count: packed.reduce((sum, { lengths }) => sum + lengths.length, 0),
      bytes: totalBytes(parts),
    });
    this.#parts = [];
    this.#bytes = 0;
  }
}

function* eventsOf(parts: readonly Part[]): Generator<Uint8Array> {
  for (const { bytes, lengths } of parts) {
    let at = 0;
    for (const length of lengths) {
      yield bytes.subarray(at, at + length);
      at += length;
    }
  }
}
