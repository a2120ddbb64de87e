// Joins HEADERS and its CONTINUATION frames into one block, within limits.
import { ConnectionFault, ErrorCode, Flag, type Frame } from "./frames.ts";
import type { Http2Limits } from "./limits.ts";

/** The range `[from, to)` of a frame's content, without padding and priority fields. */
export interface Fragment {
  from: number;
  to: number;
}

/** Removes padding, and for HEADERS the priority fields. Writes the result to `into`. */
export function stripPadding(frame: Frame, into: Fragment, withPriority: boolean): void {
  let from = frame.from;
  let to = frame.to;
  if (frame.flags & Flag.padded) {
    if (from >= to) {
      throw new ConnectionFault(ErrorCode.frameSizeError, "frame too short for padding");
    }
    // The first byte is the length of the padding at the end.
    to -= frame.bytes[from] as number;
    from += 1;
  }

  if (withPriority && frame.flags & Flag.priority) from += 5;
  if (from > to) throw new ConnectionFault(ErrorCode.protocolError, "padding beyond the frame");

  into.from = from;
  into.to = to;
}

type BlockLimits = Pick<Http2Limits, "continuationFramesMax" | "headerBlockBytesMax">;

export class HeaderAssembly {
  readonly #limits: BlockLimits;
  #parts: Buffer[] = [];
  #bytes = 0;
  /** The stream of the open block, or 0 if none is open. */
  streamId = 0;
  /** Whether the block's HEADERS frame ends its stream. */
  ended = false;

  constructor(limits: BlockLimits) {
    this.#limits = limits;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Opens a block; copies the bytes. */
  start(frame: Frame, fragment: Fragment): void {
    this.streamId = frame.streamId;
    this.ended = (frame.flags & Flag.endStream) !== 0;
    this.#add(frame.bytes, fragment.from, fragment.to);
  }

  /** @returns the complete block after its last frame. */
  append(frame: Frame): Buffer | undefined {
    if (this.#parts.length > this.#limits.continuationFramesMax) {
      throw new ConnectionFault(ErrorCode.enhanceYourCalm, "too many CONTINUATION frames");
    }

    this.#add(frame.bytes, frame.from, frame.to);
    if (!(frame.flags & Flag.endHeaders)) return undefined;

    const block = Buffer.concat(this.#parts);
    this.#parts = [];
    this.#bytes = 0;
    this.streamId = 0;
    return block;
  }

  #add(bytes: Buffer, from: number, to: number): void {
    this.#bytes += to - from;
    if (this.#bytes > this.#limits.headerBlockBytesMax) {
      throw new ConnectionFault(ErrorCode.enhanceYourCalm, "header block too large");
    }
    this.#parts.push(Buffer.from(bytes.subarray(from, to)));
  }
}
