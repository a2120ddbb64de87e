// Frames that probe routes and carry other frames through a third member (protocol version 2).
//
//   probe:    | 1 | kind | type: ping, pong       | time of the ping f64 |
//   envelope: | 1 | kind | type: forward, deliver | long u8 | member u64 | log ID f64 | frame |
//
// Numbers are little-endian. `member` is the destination in `forward` and the origin in `deliver`.
// The sign of the time is `confirms`. Releases up to 0.4.0 never set it, and copy it into the pong.
// The lowest byte of the time is `version`. Releases before 0.9.0 copy the 0 of the ping into the pong.
import { MemberId } from "../../base/brand.ts";
import { FrameKind } from "./frame.ts";

export interface Probe {
  readonly type: "ping" | "pong";
  /** On the clock of the member that sent the ping. */
  readonly sentMs: number;
  /** Whether that member has received the pong for its previous ping. */
  readonly confirms: boolean;
  /** In a pong: the highest protocol version of its sender, or 0. */
  readonly version: number;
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

/** Probes are converted here, since a view of a new small array would move it off the heap. */
const probe = new Uint8Array(probeBytes);
const probeView = new DataView(probe.buffer);

export function encodeRelayFrame(message: Probe | Envelope): Uint8Array {
  const prefix = [1, FrameKind.relay, types.indexOf(message.type)];
  if (!("frame" in message)) {
    probe.set(prefix);
    probeView.setFloat64(3, message.confirms ? -message.sentMs : message.sentMs, true);
    probe[3] = message.version;
    return probe.slice();
  }
  const bytes = new Uint8Array(envelopeBytes + message.frame.length);
  const view = new DataView(bytes.buffer);
  bytes.set(prefix);
  view.setUint8(3, Number(message.isLong));
  view.setBigUint64(4, message.member, true);
  view.setFloat64(12, message.logId, true);
  bytes.set(message.frame, envelopeBytes);
  return bytes;
}

/** @returns undefined for a malformed frame, or one of another kind. */
export const decodeRelayFrame = (bytes: Uint8Array): Probe | Envelope | undefined =>
  bytes[1] === FrameKind.relay && bytes[0] === 1 ? decodeBody(bytes) : undefined;

function decodeBody(bytes: Uint8Array): Probe | Envelope | undefined {
  const type = types[bytes[2] ?? types.length];
  if (type === "ping" || type === "pong") {
    if (bytes.length !== probeBytes) return undefined;
    probe.set(bytes);
    const version = probeView.getUint8(3);
    probe[3] = 0;
    const sentMs = Math.abs(probeView.getFloat64(3, true));
    const confirms = probeView.getInt8(probeBytes - 1) < 0;
    return Number.isFinite(sentMs) ? { type, sentMs, confirms, version } : undefined;
  }
  if (type === undefined || bytes.length <= envelopeBytes) return undefined;
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  const member = MemberId(view.getBigUint64(4, true));
  const logId = view.getFloat64(12, true);
  if (!Number.isSafeInteger(logId) || logId < 0) return undefined;
  return { type, isLong: bytes[3] === 1, member, logId, frame: bytes.subarray(envelopeBytes) };
}
