// The frame that carries one message of messages.ts. It begins like a Raft frame (frame.ts).
//
//   0        1                2               6
//   | format | message number | header length | header  | CRC32C of all before | payload |
//   | u8 = 1 | u8             | u32 LE        | msgpack | u32 LE               | bytes   |
//
// The header is an array of the message's fields. The field `payload` follows it instead, so that
// msgpackr does not copy it. Unknown messages, extra fields and an unexpected payload are ignored.
import { assert, unreachable } from "../../base/assert.ts";
import type { MemberId } from "../../base/brand.ts";
import { asBuffer, type ByteSpan, emptyBytes } from "../../base/bytes.ts";
import { crc32c } from "../../base/crc.ts";
import { FrameFault, rejectFrame } from "./counters.ts";
import { record } from "./fields.ts";
import { frameFormat, isRaftFrame, prefixBytes } from "./frame.ts";
import type { PeerLink } from "./link.ts";
import { type MessageKind, type MessageType, messageTypes, type PeerMessage } from "./messages.ts";
import { packHeader, unpackHeader } from "./msgpack.ts";

/** "unknown" is a message of a later release. */
export type FrameKind = MessageKind | "raft" | "unknown" | "bad";

export type DecodedMessage =
  | PeerMessage
  | { readonly kind: "unknown" }
  /** No member sends such bytes, so the frame is dropped and counted. */
  | { readonly kind: "bad"; readonly reason: string };

/** The maximum number of bytes before the payload of a message that has one. */
export const headroomBytes = 64;
const checksumBytes = 4;

const codecs = Object.entries<MessageType>(messageTypes).map(([kind, type]) => {
  const { payload, ...others } = type.fields;
  return { ...type, kind: kind as MessageKind, header: record(others), payload };
});
const codecsByKind = new Map(codecs.map((codec) => [codec.kind, codec]));
const codecsByNumber = new Map(codecs.map((codec) => [codec.number, codec]));
const numberMin = Math.min(...codecsByNumber.keys());

/** Reads only the first two bytes, so a frame of any kind may still be malformed. */
export function frameKind(frame: Uint8Array): FrameKind {
  if (isRaftFrame(frame)) return "raft";
  const number = frame[1] ?? 0;
  if (frame[0] !== frameFormat || number < numberMin) return "bad";
  return codecsByNumber.get(number)?.kind ?? "unknown";
}

/** See `PeerLink.send`. */
export const sendMessage = (
  link: Pick<PeerLink, "send">,
  to: MemberId,
  message: PeerMessage,
  isLong = false,
): boolean => link.send(to, encodeMessage(message), isLong);

/** @returns a frame that owns its memory. */
export function encodeMessage(message: PeerMessage): Uint8Array {
  const payload = "payload" in message ? message.payload : emptyBytes;
  const head = packHead(message);
  const frame = Buffer.allocUnsafeSlow(head.bytes + payload.length);
  frame.set(payload, head.bytes);
  return writeHead(frame, head);
}

/** Allocates a payload with space before it, for `encodeInPlace`. */
export const allocatePayload = (bytes: number): Buffer =>
  Buffer.allocUnsafeSlow(headroomBytes + bytes).subarray(headroomBytes);

/** Builds the frame without a copy, around a payload that begins where `allocatePayload` put it. */
export function encodeInPlace(message: PeerMessage & { readonly payload: Uint8Array }): Uint8Array {
  const { buffer, byteOffset, length } = message.payload;
  assert(byteOffset === headroomBytes, "the payload has space before it");
  const head = packHead(message);
  return writeHead(Buffer.from(buffer, byteOffset - head.bytes, head.bytes + length), head);
}

/** Everything before the payload. */
interface Head {
  readonly number: number;
  readonly header: ByteSpan;
  readonly bytes: number;
}

function packHead(message: PeerMessage): Head {
  const codec = codecsByKind.get(message.kind) ?? unreachable("every message is in the table");
  const header = packHeader(codec.header.write(message));
  const bytes = prefixBytes + header.to - header.from + checksumBytes;
  return { number: codec.number, header, bytes };
}

function writeHead(frame: Buffer, { number, header, bytes }: Head): Uint8Array {
  const headerEnd = bytes - checksumBytes;
  frame[0] = frameFormat;
  frame[1] = number;
  frame.writeUInt32LE(headerEnd - prefixBytes, 2);
  frame.set(header.bytes.subarray(header.from, header.to), prefixBytes);
  frame.writeUInt32LE(crc32c(frame, 0, headerEnd), headerEnd);
  return frame;
}

/** Checks the frame against the table. The message's payload is a view of it. */
export function decodeMessage(frame: Uint8Array): DecodedMessage {
  try {
    return frameKind(frame) === "unknown" ? { kind: "unknown" } : readMessage(asBuffer(frame));
  } catch (error) {
    if (error instanceof FrameFault) return { kind: "bad", reason: error.message };
    throw error;
  }
}

/** @returns undefined if the frame is malformed, or of another kind, which is not decoded. */
export function decodeIfKind<Kind extends MessageKind>(
  frame: Uint8Array,
  kinds: readonly Kind[],
): PeerMessage<Kind> | undefined {
  if (!kinds.includes(frameKind(frame) as Kind)) return undefined;
  const message = decodeMessage(frame);
  return message.kind === "bad" ? undefined : (message as PeerMessage<Kind>);
}

function readMessage(frame: Buffer): PeerMessage {
  const codec = frame[0] === frameFormat ? codecsByNumber.get(frame[1] ?? 0) : undefined;
  if (codec === undefined) rejectFrame("not a message of this format");
  if (frame.length < prefixBytes) rejectFrame("the frame is truncated");

  const headerBytes = frame.readUInt32LE(2);
  const headerEnd = prefixBytes + headerBytes;
  if (headerBytes > codec.headerBytesMax) rejectFrame("the header is too large");
  if (headerEnd + checksumBytes > frame.length) rejectFrame("the frame is truncated");
  if (frame.readUInt32LE(headerEnd) !== crc32c(frame, 0, headerEnd)) {
    rejectFrame("the checksum is wrong");
  }

  const header = unpackHeader(frame.subarray(prefixBytes, headerEnd));
  const message: Record<string, unknown> = codec.header.read(header, "header");
  message.kind = codec.kind;
  if (codec.payload !== undefined) {
    message.payload = codec.payload.read(frame.subarray(headerEnd + checksumBytes), "payload");
  }

  if (codec.isValid?.(message) === false) rejectFrame(`the ${codec.kind} message is inconsistent`);
  return message as PeerMessage;
}
