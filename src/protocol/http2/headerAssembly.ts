// Joins HEADERS and its CONTINUATION frames into one block, within limits.
import { MessageParts } from "../../base/memory/partCompactor.ts";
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
  readonly #parts = new MessageParts();
  #continuationCount = 0;
  /** The stream of the open block, or 0 if none is open. */
  streamId = 0;
  /** Whether the block's HEADERS frame ends its stream. */
  ended = false;

  constructor(limits: BlockLimits) {
    this.#limits = limits;
  }

  get memoryBytes(): number {
    return this.#parts.memoryBytes;
  }

  /** Opens a block; copies the bytes. */
  start(frame: Frame, fragment: Fragment): void {
    this.streamId = frame.streamId;
    this.ended = (frame.flags & Flag.endStream) !== 0;
    this.#add(frame.bytes, fragment.from, fragment.to);
  }

  /** @returns the complete block after its last frame. */
  append(frame: Frame): Buffer | undefined {
    this.#continuationCount++;
    if (this.#continuationCount > this.#limits.continuationFramesMax) {
      throw new ConnectionFault(ErrorCode.enhanceYourCalm, "too many CONTINUATION frames");
    }

    this.#add(frame.bytes, frame.from, frame.to);
    if (!(frame.flags & Flag.endHeaders)) return undefined;

    this.#continuationCount = 0;
    this.streamId = 0;
    return this.#parts.take();
  }

  #add(bytes: Buffer, from: number, to: number): void {
    if (this.#parts.length + to - from > this.#limits.headerBlockBytesMax) {
      throw new ConnectionFault(ErrorCode.enhanceYourCalm, "header block too large");
    }
    this.#parts.add(Buffer.from(bytes.subarray(from, to)));
  }
}
