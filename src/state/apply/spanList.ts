// The spans of a series in memory. A store that is written once a second has a span for each
// revision, so all but the newest are encoded in blocks, where such a span takes three bytes.
//
// A block is a protobuf message that lists how each span differs from the one before it.
import { copyBytes } from "../../base/bytes.ts";
import { countLeading } from "../../base/collections/binarySearch.ts";
import { Reader } from "../../protocol/proto/reader.ts";
import { Writer } from "../../protocol/proto/writer.ts";

export interface Span {
  readonly first: number;
  readonly last: number;
  /** The revisions were written from this time on, within the same second. */
  readonly timeMs: number;
}

interface Block {
  readonly encoded: Uint8Array;
  readonly lastSpan: Span;
}

export const blockSpans = 256;
/** The memory of a block besides its encoded spans. */
const blockOverheadBytes = 320;
const origin: Span = { first: 0, last: 0, timeMs: 0 };

/** The time is the last field of a span. The others are omitted if they are zero. */
const Tag = { skippedRevisions: 0x08, furtherRevisions: 0x10, elapsedMs: 0x18 } as const;

export class SpanList {
  readonly #blocks: Block[] = [];
  /** The spans after the blocks. The newest span is always here, because it can be replaced. */
  #tail: Span[] = [];
  /** The number of spans at the start that have been removed, but are still in memory. */
  #removedCount = 0;
  #blockBytes = 0;
  #decoded: { readonly block: Block; readonly spans: readonly Span[] } | undefined;

  get length(): number {
    return this.#blocks.length * blockSpans + this.#tail.length - this.#removedCount;
  }

  /** The memory of the blocks. That of the other spans does not grow with the history. */
  get bytes(): number {
    return this.#blockBytes;
  }

  at(position: number): Span | undefined {
    if (position < 0 || position >= this.length) return undefined;
    const place = this.#removedCount + position;
    return this.#spansOf(Math.floor(place / blockSpans))[place % blockSpans];
  }

  push(span: Span): void {
    const lastSpan = this.#tail[blockSpans - 1];
    if (lastSpan !== undefined) {
      const block = { encoded: encodeSpans(this.#tail), lastSpan };
      this.#blocks.push(block);
      this.#blockBytes += bytesOf(block);
      this.#tail = [];
    }
    this.#tail.push(span);
  }

  replaceLast(span: Span): void {
    this.#tail[this.#tail.length - 1] = span;
  }

  removeFirst(count: number): void {
    this.#removedCount += count;
    for (const block of this.#blocks.splice(0, Math.floor(this.#removedCount / blockSpans))) {
      this.#removedCount -= blockSpans;
      this.#blockBytes -= bytesOf(block);
    }
  }

  /**
   * Returns the first position from `start` on whose field exceeds a value, or the length if there
   * is none. The field must ascend from `start` on.
   */
  firstAbove(field: keyof Span, value: number, start: number): number {
    const startPlace = this.#removedCount + start;
    const number = countLeading(
      this.#blocks,
      ({ lastSpan }, at) => (at + 1) * blockSpans <= startPlace || lastSpan[field] <= value,
    );

    const blockPlace = number * blockSpans;
    const offset = countLeading(
      this.#spansOf(number),
      (span, at) => blockPlace + at < startPlace || span[field] <= value,
    );
    return blockPlace + offset - this.#removedCount;
  }

  /** The tail has the number after the last block. */
  #spansOf(blockNumber: number): readonly Span[] {
    const block = this.#blocks[blockNumber];
    if (block === undefined) return this.#tail;
    if (this.#decoded?.block !== block) {
      this.#decoded = { block, spans: decodeSpans(block.encoded) };
    }
    return this.#decoded.spans;
  }
}

const bytesOf = ({ encoded }: Block): number => encoded.length + blockOverheadBytes;

function encodeSpans(spans: readonly Span[]): Uint8Array {
  const writer = new Writer();
  for (let at = spans.length - 1; at >= 0; at--) {
    const { first, last, timeMs } = spans[at] ?? origin;
    const previous = spans[at - 1] ?? origin;
    writer.integerPresent(Tag.elapsedMs, timeMs - previous.timeMs);
    writer.integer(Tag.furtherRevisions, last - first);
    writer.integer(Tag.skippedRevisions, first - previous.last - 1);
  }
  return copyBytes(writer.finish());
}

function decodeSpans(encoded: Uint8Array): readonly Span[] {
  const reader = new Reader(encoded);
  const spans: Span[] = [];
  let first = origin.last + 1;
  let furtherRevisions = 0;
  let { timeMs } = origin;

  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    const value = reader.int64();
    if (tag === Tag.skippedRevisions) {
      first += value;
    } else if (tag === Tag.furtherRevisions) {
      furtherRevisions = value;
    } else {
      timeMs += value;
      spans.push({ first, last: first + furtherRevisions, timeMs });
      first += furtherRevisions + 1;
      furtherRevisions = 0;
    }
  }
  return spans;
}
