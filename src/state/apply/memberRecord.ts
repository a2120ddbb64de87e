// Format of members' attributes: in rows of Table.members, and as context of a membership change.
//
//   context: | version u8 = 1 | origin: member u64, incarnation u48, sequence u48 | count u8 | members |
//   member:  | id u64 | log ID u48 | name | peer URLs: count u8, texts | client URLs: count u8, texts |
//   text:    | length u16 | UTF-8 |                                        all integers big endian
//
// An origin with member 0 means that no member requested the change.
import { MemberId, noMember } from "../../base/brand.ts";
import { isRangeError } from "../../base/builtins.ts";
import { asBuffer } from "../../base/bytes.ts";
import type { BatchOrigin } from "./command.ts";

/** Attributes of a member that raft does not need. */
export interface MemberAttributes {
  readonly id: MemberId;
  /**
   * Random number of the log with which this member began, 48 bits; 0 until the member has
   * published it. If it comes back with another log, it has lost acknowledged entries and is
   * rejected.
   */
  readonly logId: number;
  /** The name is empty until the member has started. */
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
}

export interface ChangeContext {
  /** Identifies the request, so that a repeated proposal is recognized. */
  readonly origin: BatchOrigin | undefined;
  /** Members that are new or get other peer URLs. */
  readonly members: readonly MemberAttributes[];
}

/** The maximum length of a name or URL. */
export const memberTextBytesMax = 4_096;
/** The maximum number of peer URLs, and of client URLs, of one member. */
export const memberUrlsMax = 32;

const version = 1;

/** Whether the attributes stay within the limits above. */
export function fitsRecord({ name, peerUrls, clientUrls }: MemberAttributes): boolean {
  if (peerUrls.length > memberUrlsMax || clientUrls.length > memberUrlsMax) return false;
  const texts = [name, ...peerUrls, ...clientUrls];
  return texts.every((text) => Buffer.byteLength(text) <= memberTextBytesMax);
}

export function encodeContext({ origin, members }: ChangeContext): Uint8Array {
  const head = Buffer.alloc(22);
  head[0] = version;
  head.writeBigUInt64BE(origin?.member ?? noMember, 1);
  head.writeUIntBE(origin?.incarnation ?? 0, 9, 6);
  head.writeUIntBE(origin?.sequence ?? 0, 15, 6);
  head[21] = members.length;
  return Buffer.concat([head, ...members.map(encodeAttributes)]);
}

/** @returns undefined for invalid bytes. */
export function decodeContext(bytes: Uint8Array): ChangeContext | undefined {
  return readWhole(bytes, (reader) => {
    if (reader.uint(1) !== version) return undefined;
    const member = reader.id();
    const origin = { member, incarnation: reader.uint(6), sequence: reader.uint(6) };
    const members = Array.from({ length: reader.uint(1) }, () => reader.attributes());
    return { origin: member === noMember ? undefined : origin, members };
  });
}

export function encodeAttributes(member: MemberAttributes): Uint8Array {
  const head = Buffer.alloc(14);
  head.writeBigUInt64BE(member.id);
  head.writeUIntBE(member.logId, 8, 6);
  const { name, peerUrls, clientUrls } = member;
  return Buffer.concat([head, encodeText(name), encodeTexts(peerUrls), encodeTexts(clientUrls)]);
}

/** @returns undefined for invalid bytes. */
export function decodeAttributes(bytes: Uint8Array): MemberAttributes | undefined {
  return readWhole(bytes, (reader) => reader.attributes());
}

/** @returns undefined if the record is truncated or has bytes after its end. */
function readWhole<T>(bytes: Uint8Array, read: (reader: RecordReader) => T): T | undefined {
  const reader = new RecordReader(bytes);
  try {
    const record = read(reader);
    return reader.atEnd ? record : undefined;
  } catch (error) {
    if (isRangeError(error)) return undefined;
    throw error;
  }
}

function encodeTexts(texts: readonly string[]): Buffer {
  return Buffer.concat([Buffer.of(texts.length), ...texts.map(encodeText)]);
}

function encodeText(text: string): Buffer {
  const bytes = Buffer.from(text);
  const head = Buffer.alloc(2);
  head.writeUInt16BE(bytes.length);
  return Buffer.concat([head, bytes]);
}

/** Like Buffer, throws a RangeError if the bytes end too early. */
class RecordReader {
  readonly #bytes: Buffer;
  #offset = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = asBuffer(bytes);
  }

  get atEnd(): boolean {
    return this.#offset === this.#bytes.length;
  }

  uint(byteCount: number): number {
    const value = this.#bytes.readUIntBE(this.#offset, byteCount);
    this.#offset += byteCount;
    return value;
  }

  id(): MemberId {
    const id = this.#bytes.readBigUInt64BE(this.#offset);
    this.#offset += 8;
    return MemberId(id);
  }

  attributes(): MemberAttributes {
    const id = this.id();
    const logId = this.uint(6);
    const name = this.#text();
    const peerUrls = this.#texts();
    return { id, logId, name, peerUrls, clientUrls: this.#texts() };
  }

  #texts(): readonly string[] {
    return Array.from({ length: this.uint(1) }, () => this.#text());
  }

  #text(): string {
    const length = this.uint(2);
    const end = this.#offset + length;
    if (end > this.#bytes.length) throw new RangeError("the text is truncated");
    const text = this.#bytes.toString("utf8", this.#offset, end);
    this.#offset = end;
    return text;
  }
}
