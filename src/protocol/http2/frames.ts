// The frame layer of RFC 9113: codes, and splitting the byte stream into frames.

import { uint32BeAt } from "../../base/integers.ts";
export const FrameType = {
  data: 0,
  headers: 1,
  priority: 2,
  rstStream: 3,
  settings: 4,
  pushPromise: 5,
  ping: 6,
  goaway: 7,
  windowUpdate: 8,
  continuation: 9,
} as const;

export const Flag = {
  none: 0,
  endStream: 0x1,
  ack: 0x1,
  endHeaders: 0x4,
  padded: 0x8,
  priority: 0x20,
} as const;

export const ErrorCode = {
  noError: 0,
  protocolError: 1,
  internalError: 2,
  flowControlError: 3,
  settingsTimeout: 4,
  streamClosed: 5,
  frameSizeError: 6,
  refusedStream: 7,
  cancel: 8,
  compressionError: 9,
  connectError: 10,
  enhanceYourCalm: 11,
  inadequateSecurity: 12,
  http11Required: 13,
} as const;
export type ErrorCode = (typeof ErrorCode)[keyof typeof ErrorCode];

export const Setting = {
  headerTableSize: 1,
  enablePush: 2,
  maxConcurrentStreams: 3,
  initialWindowSize: 4,
  maxFrameSize: 5,
  maxHeaderListSize: 6,
} as const;

export const frameHeaderBytes = 9;
/** Largest payload in both directions: the protocol's initial value, which we never raise. */
export const framePayloadBytesMax = 16_384;
/** Size of every window before SETTINGS and WINDOW_UPDATE. */
export const initialWindowBytes = 65_535;
export const windowBytesMax = 0x7fff_ffff;
export const streamIdMax = 0x7fff_ffff;

export const connectionPreface: Uint8Array = Buffer.from(
  "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
  "latin1",
);

/** A violation by the peer that ends the connection. It never leaves this module. */
export class ConnectionFault {
  readonly code: ErrorCode;
  /** The text that the peer receives as debug data of GOAWAY. */
  readonly reason: string;

  constructor(code: ErrorCode, reason: string) {
    this.code = code;
    this.reason = reason;
  }
}

/** A complete frame. Its payload is `bytes[from, to)`, valid only during the call. */
export interface Frame {
  type: number;
  flags: number;
  streamId: number;
  bytes: Buffer;
  from: number;
  to: number;
}

export interface FrameSink {
  /**
   * The frame object is reused.
   * @returns false to stop reading frames.
   */
  onFrame(frame: Frame): boolean;
}

/** Splits chunks into frames. A frame that spans chunks is completed in a separate buffer. */
export class Http2FrameReader {
  readonly #header = Buffer.alloc(frameHeaderBytes);
  readonly #frame: Frame = {
    type: 0,
    flags: 0,
    streamId: 0,
    bytes: this.#header,
    from: 0,
    to: 0,
  };
  #partialFrame: Buffer = this.#header;
  #partialFrameBytes = 0;

  /**
   * Reads `chunk[from, end)`, which the caller may then reuse.
   * @returns the end of the bytes that were read: `end`, unless the sink stopped.
   * @throws {ConnectionFault} FRAME_SIZE_ERROR, as soon as the length is known.
   */
  push(chunk: Buffer, from: number, sink: FrameSink, end: number = chunk.length): number {
    let at = from;
    if (this.#partialFrameBytes > 0) {
      at = this.#completePartial(chunk, at, end);
      if (at < 0) return end;
      if (!sink.onFrame(this.#frame)) return at;
    }

    while (end - at >= frameHeaderBytes) {
      const length = payloadLength(chunk, at);
      const next = at + frameHeaderBytes + length;
      if (next > end) break;
      this.#parseHeader(chunk, at, next);
      if (!sink.onFrame(this.#frame)) return next;
      at = next;
    }

    if (at < end) this.#beginPartial(chunk, at, end);
    return end;
  }

  #parseHeader(bytes: Buffer, at: number, to: number): void {
    const frame = this.#frame;
    frame.type = bytes[at + 3] as number;
    frame.flags = bytes[at + 4] as number;
    frame.streamId = uint32BeAt(bytes, at + 5) & streamIdMax;
    frame.bytes = bytes;
    frame.from = at + frameHeaderBytes;
    frame.to = to;
  }

  #beginPartial(chunk: Buffer, at: number, end: number): void {
    const length = end - at;
    if (length < frameHeaderBytes) {
      this.#partialFrame = this.#header;
    } else {
      this.#partialFrame = Buffer.allocUnsafe(frameHeaderBytes + payloadLength(chunk, at));
    }
    chunk.copy(this.#partialFrame, 0, at, end);
    this.#partialFrameBytes = length;
  }

  // Returns the offset after the completed frame, or -1 if more bytes are needed.
  #completePartial(chunk: Buffer, from: number, end: number): number {
    let at = this.#appendToPartial(chunk, from, end);
    if (this.#partialFrameBytes < this.#partialFrame.length) return -1;

    // Only the header is complete so far. It gives the size of the buffer for the whole frame.
    if (this.#partialFrame === this.#header) {
      const length = payloadLength(this.#header, 0);
      this.#partialFrame = Buffer.allocUnsafe(frameHeaderBytes + length);
      this.#header.copy(this.#partialFrame);
      at = this.#appendToPartial(chunk, at, end);
      if (this.#partialFrameBytes < this.#partialFrame.length) return -1;
    }

    this.#parseHeader(this.#partialFrame, 0, this.#partialFrame.length);
    this.#partialFrame = this.#header;
    this.#partialFrameBytes = 0;
    return at;
  }

  #appendToPartial(chunk: Buffer, from: number, end: number): number {
    const count = Math.min(this.#partialFrame.length - this.#partialFrameBytes, end - from);
    chunk.copy(this.#partialFrame, this.#partialFrameBytes, from, from + count);
    this.#partialFrameBytes += count;
    return from + count;
  }
}

function payloadLength(bytes: Buffer, at: number): number {
  const length = uint32BeAt(bytes, at) >>> 8;
  if (length > framePayloadBytesMax) {
    throw new ConnectionFault(ErrorCode.frameSizeError, `frame of ${length} bytes`);
  }
  return length;
}
