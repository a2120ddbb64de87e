// Frames with which voters measure the links between them (peer protocol version 2). Integers are
// little endian.
//
//   0        1        2      3       4          8          12
//   | u8 = 1 | u8 = 6 | type | flags | sequence | delay ms | zeros, in a large frame |
//                     | u8   | u8    | u32      | u32      |
import { asBuffer } from "../../base/bytes.ts";
import { FrameKind } from "../peer/frame.ts";

/** The positions are on the wire: only append. */
const types = [
  "probe",
  "echo",
  "largeProbe",
  "largeEcho",
  "stalled",
  "offer",
  "replica",
  "watchers",
  "indexFull",
] as const;

export interface ProbeFrame {
  /**
   * Four types are reports to the leader. "stalled": forwarded writes are not committed. "offer":
   * the sender has a leader priority and could take over, or is an arbiter. "replica": it is a read replica.
   * "watchers": it has watchers or local reads, so the leader must not defer its messages.
   * "indexFull" goes to all voters (store/memoryAlarm.ts). Releases before 0.7.0 drop it.
   */
  readonly type: (typeof types)[number];
  /**
   * Probe and echo: the number of the probe, from 1. An echo with 0 reports a full or stalled disk to the
   * leader; releases before 0.8.0 ignore it. Offer: the sender's priority.
   */
  readonly sequence?: number;
  /** Probe: the leader requests large probes. Echo: the sender's large probes reach a quorum. */
  readonly large?: boolean;
  /** Large probe and echo: use the connection of heartbeats, where no log entries are queued. */
  readonly urgent?: boolean;
  /** Echo: the sender would acknowledge entries late, or not at all. */
  readonly slowDisk?: boolean;
  /** Offer: the sender is an arbiter. Its priority is 0, so releases before 0.7.0 ignore the offer. */
  readonly arbiter?: boolean;
  /**
   * Watchers: the frame is instead the leader's report of its backlog (turn/backlogSpace.ts), with two
   * sizes in the place of sequence and delay. Followers before 0.8.0 ignore it.
   */
  readonly backlog?: boolean;
  /** Echo: the sender's round trip to a quorum, if known. Offer: its disk latency. */
  readonly delayMs?: number | undefined;
}

const formatVersion = 1;
const Flag = { large: 1, urgent: 2, slowDisk: 4, arbiter: 8, backlog: 16 } as const;
const smallBytes = 12;
/** More than one Ethernet packet. */
const largeBytes = 2_048;
const unknownDelay = 0xffff_ffff;

export const isLarge = ({ type }: ProbeFrame): boolean =>
  type === "largeProbe" || type === "largeEcho";

export const isIndexFullFrame = (bytes: Uint8Array): boolean =>
  types[bytes[2] ?? 0] === "indexFull";

export const isBacklogFrame = (bytes: Uint8Array): boolean =>
  ((bytes[3] ?? 0) & Flag.backlog) !== 0;

/** The echo of a probe that is never sent. Releases before 0.8.0 ignore it, without counting an error. */
const indexLimitSequence = 0xffff_ffff;

/** Reports the limit of the sender's index (store/capacity.ts), in KiB in the place of the delay. */
export const encodeIndexLimitFrame = (bytes: number): Uint8Array =>
  encodeProbeFrame({ type: "echo", sequence: indexLimitSequence, delayMs: bytes / 1_024 });

/** @returns undefined for any other frame. */
export function indexLimitOf(bytes: Uint8Array): number | undefined {
  const frame = decodeProbeFrame(bytes);
  if (frame?.type !== "echo" || frame.sequence !== indexLimitSequence) return undefined;
  return 1_024 * (frame.delayMs ?? Number.POSITIVE_INFINITY);
}

export function encodeProbeFrame(frame: ProbeFrame): Uint8Array {
  const bytes = Buffer.allocUnsafeSlow(isLarge(frame) ? largeBytes : smallBytes).fill(0);
  bytes[0] = formatVersion;
  bytes[1] = FrameKind.probe;
  bytes[2] = types.indexOf(frame.type);
  bytes[3] =
    (frame.large ? Flag.large : 0) |
    (frame.urgent ? Flag.urgent : 0) |
    (frame.slowDisk ? Flag.slowDisk : 0) |
    (frame.arbiter ? Flag.arbiter : 0) |
    (frame.backlog ? Flag.backlog : 0);
  bytes.writeUInt32LE(frame.sequence ?? 0, 4);
  bytes.writeUInt32LE(Math.min(Math.ceil(frame.delayMs ?? unknownDelay), unknownDelay), 8);
  return bytes;
}

/** @returns undefined for an invalid frame. */
export function decodeProbeFrame(bytes: Uint8Array): Required<ProbeFrame> | undefined {
  const type = types[bytes[2] ?? types.length];
  if (bytes.length < smallBytes || type === undefined) return undefined;
  const frame = asBuffer(bytes);
  const delayMs = frame.readUInt32LE(8);
  return {
    type,
    sequence: frame.readUInt32LE(4),
    large: (frame.readUInt8(3) & Flag.large) !== 0,
    urgent: (frame.readUInt8(3) & Flag.urgent) !== 0,
    slowDisk: (frame.readUInt8(3) & Flag.slowDisk) !== 0,
    arbiter: (frame.readUInt8(3) & Flag.arbiter) !== 0,
    backlog: isBacklogFrame(bytes),
    delayMs: delayMs === unknownDelay ? undefined : delayMs,
  };
}
