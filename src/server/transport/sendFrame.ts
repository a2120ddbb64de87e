// Sends a peer frame as one binary WebSocket message. ws passes header and payload to the socket
// separately, which costs more than copying a small payload behind its header (RFC 6455, 5.2).
import type { Writable } from "node:stream";
import type { WebSocket } from "ws";

/** With its header, a copied frame fits into Node's buffer pool. */
export const copiedBytesMax = 4_000;

const finalBinary = 0x82;
const maskedBit = 0x80;
/** Announces a 16-bit length; shorter lengths take its place. */
const length16 = 126;
const sendOptions = { binary: true, compress: false } as const;

interface FrameTarget {
  /** Must not use compression: ws then has no queue, so messages stay in order. */
  readonly socket: WebSocket;
  readonly stream: Writable;
  /** The side that dialled must send a mask, which is zero (peerDialler.ts). */
  readonly isOutgoing: boolean;
}

export function sendFrame({ socket, stream, isOutgoing }: FrameTarget, frame: Uint8Array): void {
  const { length } = frame;
  if (length > copiedBytesMax || socket.readyState !== socket.OPEN) {
    socket.send(frame, sendOptions);
    return;
  }
  const maskOffset = length < length16 ? 2 : 4;
  const payloadOffset = isOutgoing ? maskOffset + 4 : maskOffset;
  const message = Buffer.allocUnsafe(payloadOffset + length);
  message[0] = finalBinary;
  message[1] = Math.min(length, length16) | (isOutgoing ? maskedBit : 0);
  if (length >= length16) message.writeUInt16BE(length, 2);
  for (let i = maskOffset; i < payloadOffset; i++) message[i] = 0;
  message.set(frame, payloadOffset);
  stream.write(message);
}
