// Receives peer frames and sends small ones, each one binary WebSocket message (RFC 6455, 5.2),
// without the stream layers of ws and Node. The same applies to empty pings and pongs. ws handles
// all other frames.

import type { Duplex } from "node:stream";
import type { WebSocket } from "ws";
import type { MemberId } from "../../base/brand.ts";
import { emptyBytes, freeBuffer } from "../../base/bytes.ts";
import { uint32BeAt } from "../../base/integers.ts";
import type { PeerLink } from "../../member/peer/link.ts";
import { queuedBytes, readDirectly, writeDirectly } from "../../net/directIo.ts";

/** With its header, a copied frame fits into Node's buffer pool. */
export const copiedBytesMax = 4_000;
/** Frames from this size are freed once written. They would be almost half a leader's garbage. */
export const freedBytesMin = 32_768;

/** The first byte of each kind of unfragmented frame. */
const finalBinary = 0x82;
const ping = 0x89;
const pong = 0x8a;

const maskedBit = 0x80;
const maskBytes = 4;
/** This value announces a 16-bit length. A length below it is stored in its place. */
const length16 = 126;
const length64 = 127;

const openState = 1;
const sendOptions = { binary: true, compress: false } as const;

/** The message that is being sent. */
const message = new Uint8Array(4 + maskBytes + copiedBytesMax);

export interface FrameConnection {
  /** Must not use compression: ws then has no queue, so messages stay in order. */
  readonly socket: WebSocket;
  readonly stream: Duplex;
  /** The side that dialled must send a mask, which is zero (peerDialler.ts). */
  readonly isOutgoing: boolean;
  /** Set when a complete message or a ping arrives. */
  hasReceived: boolean;
  /** Set when a frame or a pong is sent. */
  hasSent: boolean;
}

interface Receiver {
  readonly peer: MemberId;
  readonly link: Pick<PeerLink, "onFrame">;
  readonly frameBytesMax: number;
}

/** The state of ws's parser, which is not public. Without these fields, ws receives every frame. */
interface Parser {
  readonly _state?: number;
  readonly _bufferedBytes?: number;
  readonly _fragmented?: number;
  readonly _errored?: boolean;
}

/** Reads a private field of ws. If that field is missing, ws sends and receives every frame. */
const isOpen = (socket: WebSocket): boolean =>
  (socket as { readonly _readyState?: number })._readyState === openState;

/** @param mayFree must be false if the caller still uses the frame. */
export function sendFrame(connection: FrameConnection, frame: Uint8Array, mayFree: boolean): void {
  connection.hasSent = true;
  if (frame.length <= copiedBytesMax && isOpen(connection.socket)) {
    write(connection, finalBinary, frame);
  } else if (mayFree && frame.length >= freedBytesMin) {
    connection.socket.send(frame, sendOptions, (error) => {
      if (!error) freeBuffer(frame);
    });
  } else {
    connection.socket.send(frame, sendOptions);
  }
}

export function sendPing(connection: FrameConnection): void {
  if (isOpen(connection.socket)) write(connection, ping, emptyBytes);
  else connection.socket.ping();
}

function write({ stream, isOutgoing }: FrameConnection, type: number, frame: Uint8Array): void {
  const { length } = frame;
  const maskOffset = length < length16 ? 2 : 4;
  const payloadOffset = isOutgoing ? maskOffset + maskBytes : maskOffset;

  message[0] = type;
  message[1] = Math.min(length, length16) | (isOutgoing ? maskedBit : 0);
  // A short frame has no 16-bit length, so its mask or payload overwrites these two bytes.
  message[2] = length >>> 8;
  message[3] = length;
  for (let i = maskOffset; i < payloadOffset; i++) message[i] = 0;
  message.set(frame, payloadOffset);

  const end = payloadOffset + length;
  const written = writeDirectly(stream, message, end);
  if (written < end) stream.write(Buffer.from(message.subarray(written, end)));
}

/**
 * Passes a copy of each usual frame at the start of a read to the link. The first other frame and
 * the rest of that read go to ws, which emits its messages synchronously, so the order is kept.
 */
export function receiveFrames(
  connection: FrameConnection,
  { peer, link, frameBytesMax }: Receiver,
): void {
  const { socket, stream, isOutgoing } = connection;
  const parser = (socket as { readonly _receiver?: Parser })._receiver ?? {};
  const expectedMask = isOutgoing ? 0 : maskedBit;

  /** The frame that is being received, and how much of it has arrived. */
  let partial: Uint8Array | undefined;
  let partialBytes = 0;

  /** @returns the end of the bytes that belong to the frame. */
  const collect = (frame: Uint8Array, bytes: Uint8Array, from: number, end: number): number => {
    const to = Math.min(end, from + frame.length - partialBytes);
    frame.set(bytes.subarray(from, to), partialBytes);
    partial = frame;
    partialBytes += to - from;
    if (partialBytes < frame.length) return to;

    partial = undefined;
    partialBytes = 0;
    connection.hasReceived = true;
    if (isOpen(socket)) link.onFrame?.(peer, frame);
    return to;
  };

  readDirectly(stream, (bytes, end) => {
    const isBetweenMessages =
      parser._state === 0 &&
      parser._bufferedBytes === 0 &&
      parser._fragmented === 0 &&
      parser._errored === false;

    let at = partial === undefined ? 0 : collect(partial, bytes, 0, end);
    while (isBetweenMessages && at < end && isOpen(socket)) {
      const type = bytes[at];
      // An incomplete header is read from stale bytes, which the check `from > end` detects below.
      // The XOR clears the expected mask bit, and makes the length invalid if that bit is wrong.
      let length = (bytes[at + 1] ?? 0) ^ expectedMask;
      let from = at + 2;

      // While output is queued, pings are left to ws, which limits the pongs for a peer that does
      // not read.
      const isControl = type === pong || (type === ping && queuedBytes(stream) === 0);
      const isSupported = type === finalBinary ? length <= length64 : isControl && length === 0;
      if (!isSupported) break;

      if (length === length16) {
        length = ((bytes[from] ?? 0) << 8) | (bytes[from + 1] ?? 0);
        from += 2;
      } else if (length === length64) {
        length = uint32BeAt(bytes, from) * 2 ** 32 + uint32BeAt(bytes, from + 4);
        from += 8;
      }

      if (!isOutgoing) {
        // Members mask their frames with a key of zeros. Any other key is left to ws.
        if (uint32BeAt(bytes, from) !== 0) break;
        from += 4;
      }

      if (from > end || length > frameBytesMax) break;
      if (from + length > end) {
        at = collect(Buffer.allocUnsafeSlow(length), bytes, from, end);
        break;
      }

      at = from + length;
      if (type === pong) continue;
      connection.hasReceived = true;
      if (type === finalBinary) {
        link.onFrame?.(peer, bytes.slice(from, at));
      } else {
        connection.hasSent = true;
        write(connection, pong, emptyBytes);
      }
    }

    if (at < end) stream.emit("data", Buffer.from(bytes.subarray(at, end)));
  });
}
