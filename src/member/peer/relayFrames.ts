// Frames that probe routes and carry other frames through a third member (protocol version 2).
//
//   probe:    | 1 | kind | type: ping, pong       | time of the ping f64 |
//   envelope: | 1 | kind | type: forward, deliver | long u8 | member u64 | log ID f64 | frame |
//
// Numbers are little-endian. `member` is the destination in `forward` and the origin in `deliver`.
import { MemberId } from "../../base/brand.ts";
import { FrameKind } from "./frame.ts";

export interface Probe {
  readonly type: "ping" | "pong";
  /** On the clock of the member that sent the ping. */
  readonly sentMs: number;
}

export interface Envelope {
  readonly type: "forward" | "deliver";
  /** Whether it travels on the connection for long frames. */
  readonly isLong: boolean;
  readonly member: MemberId;
  /** ID of the origin's log, which a direct connection presents in its handshake. */
  readonly logId: number;
  readonly frame: Uint8Array;
}

/** The positions are on the wire. */
const types = ["ping", "pong", "forward", "deliver"] as const;
const probeBytes = 11;
export const envelopeBytes = 20;

const isRelayFrame = (bytes: Uint8Array): boolean => bytes[1] === FrameKind.relay && bytes[0] === 1;

export function encodeRelayFrame(message: Probe | Envelope): Uint8Array {
  const bytes = new Uint8Array(
    "frame" in message ? envelopeBytes + message.frame.length : probeBytes,
  );
  const view = new DataView(bytes.buffer);
  bytes.set([1, FrameKind.relay, types.indexOf(message.type)]);
  if ("frame" in message) {
    view.setUint8(3, Number(message.isLong));
    view.setBigUint64(4, message.member, true);
    view.setFloat64(12, message.logId, true);
    bytes.set(message.frame, envelopeBytes);
  } else view.setFloat64(3, message.sentMs, true);
  return bytes;
}

/** @returns undefined for a malformed frame, or one of another kind. */
export function decodeRelayFrame(bytes: Uint8Array): Probe | Envelope | undefined {
  const type = isRelayFrame(bytes) ? types[bytes[2] ?? types.length] : undefined;
  if (type === undefined) return undefined;
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  if (type === "ping" || type === "pong") {
    const sentMs = bytes.length === probeBytes ? view.getFloat64(3, true) : Number.NaN;
    return Number.isFinite(sentMs) ? { type, sentMs } : undefined;
  }
  if (bytes.length <= envelopeBytes) return undefined;
  const member = MemberId(view.getBigUint64(4, true));
  const logId = view.getFloat64(12, true);
  if (!Number.isSafeInteger(logId) || logId < 0) return undefined;
  return { type, isLong: bytes[3] === 1, member, logId, frame: bytes.subarray(envelopeBytes) };
}
