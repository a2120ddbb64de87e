// One frame per peer and turn: all raft messages of the turn for that peer.
//
//   0         1        2               6
//   | format  | kind   | header length | header       | payload                       |
//   | u8 = 1  | u8 = 1 | u32 LE        | msgpack      | bytes of entries, end to end  |
//
// The header is one flat array of counters (counters.ts): | message kind | term | fields | for each
// message. Ids of sender and receiver are not in it: the link knows both. Entry data is opaque: it
// is copied once, into the payload, and never looked at.

import { assert } from "../../base/assert.ts";
import type { MemberId } from "../../base/brand.ts";
import { uint32LeAt } from "../../base/integers.ts";
import { requestBytesCeiling } from "../../base/requestLimits.ts";
import type { Message } from "../../raft/message.ts";
import {
  arrayHeadBytesMax,
  counterBytesMax,
  FrameFault,
  packCounters,
  rejectFrame,
  unpackCounters,
} from "./counters.ts";
import {
  entryCountersMax,
  type FrameParts,
  messageCountersMax,
  readMessage,
  writeMessage,
} from "./raftCodec.ts";

export interface FrameLimits {
  readonly frameBytesMax: number;
  /**
   * Messages share a frame up to this size; a longer one is sent alone, so that the peer can
   * already answer the earlier ones.
   */
  readonly sharedBytesMax: number;
  readonly messagesMax: number;
  /** Entries, forwarded proposals and ids, in all messages together. */
  readonly entriesMax: number;
}

/** Both ends of a link must use the same limits. */
export const defaultFrameLimits: FrameLimits = {
  frameBytesMax: requestBytesCeiling + 1_048_576,
  sharedBytesMax: 1_048_576,
  messagesMax: 4_096,
  entriesMax: 65_536,
};

/** Result of decoding a peer's bytes. */
export type DecodedFrame =
  | { readonly kind: "messages"; readonly messages: readonly Message[] }
  /** No member sends such bytes, so the frame is dropped and counted. */
  | { readonly kind: "bad"; readonly reason: string };

/** The first byte of every frame. */
export const frameFormat = 1;
/** The second byte. Other frames hold one message (messageFrame.ts). */
const raftKind = 1;
export const prefixBytes = 6;

/** Shorter frames share a buffer, since allocating one costs more than filling it. */
const pooledBytesMax = 1_023;
const poolBytes = 16_384;

const countersMax = ({ messagesMax, entriesMax }: FrameLimits): number =>
  messageCountersMax * messagesMax + entryCountersMax * entriesMax;

/** Collects the messages for one peer. Entry data must not change before `finish`. */
export class FrameWriter {
  readonly #limits: FrameLimits;
  #parts: FrameParts = { counters: [], payload: [] };
  #payloadBytes = 0;
  #count = 0;
  #entries = 0;
  #pool = new ArrayBuffer(0);
  #poolOffset = 0;

  constructor(limits: FrameLimits = defaultFrameLimits) {
    this.#limits = limits;
  }

  /** Number of messages in the frame. */
  get count(): number {
    return this.#count;
  }

  /**
   * @returns false if the message does not fit: finish this frame and add it to the next.
   * @throws {AssertionFailure} if the message alone exceeds the limits of a frame.
   */
  add(message: Message): boolean {
    const { counters, payload } = this.#parts;
    const countersBefore = counters.length;
    const payloadBefore = payload.length;
    const entries = this.#entries + writeMessage(this.#parts, message);
    let payloadBytes = this.#payloadBytes;
    for (let i = payloadBefore; i < payload.length; i++) payloadBytes += payload[i]?.length ?? 0;

    if (!this.#fits(entries, payloadBytes)) {
      assert(this.#count > 0, `a ${message.kind} message is larger than a frame may be`);
      counters.length = countersBefore;
      payload.length = payloadBefore;
      return false;
    }

    this.#count++;
    this.#entries = entries;
    this.#payloadBytes = payloadBytes;
    return true;
  }

  /** @returns the frame, which owns its buffer unless it is short. The writer is then empty. */
  finish(): Uint8Array {
    const { counters, payload } = this.#parts;
    const header = packCounters(counters);
    const headerBytes = header.to - header.from;
    const frame = this.#allocate(prefixBytes + headerBytes + this.#payloadBytes);

    frame[0] = frameFormat;
    frame[1] = raftKind;
    for (let i = 0; i < 4; i++) frame[2 + i] = headerBytes >>> (8 * i);
    // The header is too short for creating a view to pay off.
    for (let i = 0; i < headerBytes; i++) {
      frame[prefixBytes + i] = header.bytes[header.from + i] ?? 0;
    }

    let offset = prefixBytes + headerBytes;
    for (const data of payload) {
      frame.set(data, offset);
      offset += data.length;
    }

    this.#clear();
    return frame;
  }

  #allocate(length: number): Uint8Array {
    if (length > pooledBytesMax) return Buffer.allocUnsafeSlow(length);

    if (this.#poolOffset + length > this.#pool.byteLength) {
      this.#pool = new ArrayBuffer(poolBytes);
      this.#poolOffset = 0;
    }
    this.#poolOffset += length;
    return new Uint8Array(this.#pool, this.#poolOffset - length, length);
  }

  #fits(entries: number, payloadBytes: number): boolean {
    const { frameBytesMax, sharedBytesMax, messagesMax, entriesMax } = this.#limits;
    const headerBytesMax = arrayHeadBytesMax + counterBytesMax * this.#parts.counters.length;
    const bytesMax = this.#count === 0 ? frameBytesMax : sharedBytesMax;
    return (
      this.#count < messagesMax &&
      entries <= entriesMax &&
      prefixBytes + headerBytesMax + payloadBytes <= bytesMax
    );
  }

  #clear(): void {
    this.#parts = { counters: [], payload: [] };
    this.#payloadBytes = 0;
    this.#count = 0;
    this.#entries = 0;
  }
}

export const isRaftFrame = (bytes: Uint8Array): boolean =>
  bytes[1] === raftKind && bytes[0] === frameFormat && bytes.length >= prefixBytes;

/**
 * Returns the first message's kind if this is a Raft frame with a short header, as a heartbeat has.
 */
export function firstMessageKind(bytes: Uint8Array): number | undefined {
  // The tag of a msgpack array of up to 15 items begins with 0x9.
  const isShort = bytes[1] === raftKind && (bytes[prefixBytes] ?? 0) >> 4 === 0x9;
  return isShort ? bytes[prefixBytes + 1] : undefined;
}

/**
 * Messages of a raft frame, in the order in which they were added. Every length is checked against
 * the bytes at hand before anything is allocated. Entry data are views into `bytes`, or into a copy
 * if they are a small part of it.
 *
 * @param frame its sender and receiver come from the link. The messages take over its bytes.
 */
export function decodeFrame(
  frame: { readonly from: MemberId; readonly to: MemberId; readonly bytes: Uint8Array },
  limits: FrameLimits = defaultFrameLimits,
): DecodedFrame {
  try {
    return { kind: "messages", messages: readMessages(frame, limits) };
  } catch (error) {
    if (error instanceof FrameFault) return { kind: "bad", reason: error.message };
    throw error;
  }
}

function readMessages(
  frame: { readonly from: MemberId; readonly to: MemberId; readonly bytes: Uint8Array },
  limits: FrameLimits,
): readonly Message[] {
  const { from, to, bytes } = frame;
  if (bytes.length > limits.frameBytesMax) rejectFrame("the frame is too large");
  if (!isRaftFrame(bytes)) rejectFrame("not a raft frame of this version");
  const offset = prefixBytes + uint32LeAt(bytes, 2);
  if (offset > bytes.length) rejectFrame("the header is truncated");

  const counters = unpackCounters({ bytes, from: prefixBytes, to: offset }, countersMax(limits));
  const reader = {
    from,
    to,
    bytes,
    counters,
    nextCounter: 0,
    offset,
    entriesLeft: limits.entriesMax,
  };

  // Most frames hold one message, and pushing to an empty array reserves capacity for many.
  const messages: Message[] = counters.length > 0 ? [readMessage(reader)] : [];
  while (reader.nextCounter < counters.length) {
    if (messages.length >= limits.messagesMax) rejectFrame("the frame holds too many messages");
    messages.push(readMessage(reader));
  }
  if (reader.offset < bytes.length) rejectFrame("the frame has bytes after its end");
  return messages;
}
