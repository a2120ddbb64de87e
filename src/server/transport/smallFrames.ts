// Sends and receives small peer frames, each one binary WebSocket message (RFC 6455, 5.2), without the
// stream layers of ws and Node. ws handles all others: long, fragmented, masked, control and invalid frames.
import type { Duplex } from "node:stream";
import type { WebSocket } from "ws";
import { readDirectly, writeDirectly } from "../../protocol/net/directIo.ts";

/** With its header, a copied frame fits into Node's buffer pool. */
export const copiedBytesMax = 4_000;

const finalBinary = 0x82;
const maskedBit = 0x80;
const maskBytes = 4;
/** Announces a 16-bit length; shorter lengths take its place. */
const length16 = 126;
const open = 1;
const sendOptions = { binary: true, compress: false } as const;

/** The message that is being sent. */
const message = new Uint8Array(4 + maskBytes + copiedBytesMax);

interface FrameConnection {
  /** Must not use compression: ws then has no queue, so messages stay in order. */
  readonly socket: WebSocket;
  readonly stream: Duplex;
  /** The side that dialled must send a mask, which is zero (peerDialler.ts). */
  readonly isOutgoing: boolean;
}

/** The state of ws's parser, which is not public. Without these fields, ws receives every frame. */
interface Parser {
  readonly _state?: number;
  readonly _bufferedBytes?: number;
  readonly _fragmented?: number;
  readonly _errored?: boolean;
}

export function sendFrame(
  { socket, stream, isOutgoing }: FrameConnection,
  frame: Uint8Array,
): void {
  const { length } = frame;
  if (length > copiedBytesMax || socket.readyState !== open) {
    socket.send(frame, sendOptions);
    return;
  }
  const maskOffset = length < length16 ? 2 : 4;
  const payloadOffset = isOutgoing ? maskOffset + maskBytes : maskOffset;
  message[0] = finalBinary;
  message[1] = Math.min(length, length16) | (isOutgoing ? maskedBit : 0);
  message[2] = length >>> 8;
  message[3] = length;
  for (let i = maskOffset; i < payloadOffset; i++) message[i] = 0;
  message.set(frame, payloadOffset);
  const end = payloadOffset + length;
  const written = writeDirectly(stream, message, end);
  if (written < end) stream.write(Buffer.from(message.subarray(written, end)));
}

/**
 * Calls `onFrame` with a copy of each usual frame at the start of a read. The first other frame and the rest
 * of that read go to ws, which emits its messages synchronously, so the order is kept.
 */
export function receiveFrames(
  { socket, stream, isOutgoing }: FrameConnection,
  frameBytesMax: number,
  onFrame: (frame: Uint8Array) => void,
): void {
  const parser = (socket as { readonly _receiver?: Parser })._receiver ?? {};
  const expectedMask = isOutgoing ? 0 : maskedBit;
  readDirectly(stream, (bytes, end) => {
    const isBetweenMessages =
      parser._state === 0 &&
      parser._bufferedBytes === 0 &&
      parser._fragmented === 0 &&
      parser._errored === false;
    let at = 0;
    while (isBetweenMessages && at < end && bytes[at] === finalBinary) {
      // A header that is incomplete is read from stale bytes, but its frame then ends after `end`.
      let length = (bytes[at + 1] ?? 0) ^ expectedMask;
      let from = at + 2;
      if (length > length16 || socket.readyState !== open) break;
      if (length === length16) length = ((bytes[from++] ?? 0) << 8) | (bytes[from++] ?? 0);
      if (!isOutgoing && (bytes[from++] || bytes[from++] || bytes[from++] || bytes[from++])) break;
      if (from + length > end || length > frameBytesMax) break;
      at = from + length;
      onFrame(bytes.slice(from, at));
    }
    if (at < end) stream.emit("data", Buffer.from(bytes.subarray(at, end)));
  });
}
