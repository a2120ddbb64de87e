// Converts protobuf to JSON, for any message, in the form of etcd's gateway: original names, fields
// in the order of the definition, no zero values, 64-bit numbers as strings.
//
// With `utf8`, bytes fields are plain text. If they are not valid text, or longer than
// `textBytesMax`, they are written as base64, and `_base64` is added to their name.
import { isUtf8 } from "node:buffer";
import { assert, unreachable } from "../../base/assert.ts";
import { isRangeError } from "../../base/builtins.ts";
import { asBuffer } from "../../base/bytes.ts";
import { type EtcdError, errResponseTooLarge } from "../../base/errors.ts";
import {
  type FieldDescriptor,
  FieldKind,
  type MessageDescriptor,
} from "../../protocol/proto/descriptors.ts";
import { Reader, WireType } from "../../protocol/proto/reader.ts";

/** JSON text may be six times as long as its bytes, and V8's strings end at 512 MiB. */
const textBytesMax = 32 << 20;

/** Converts a whole message, unless it is too long; `JsonParts` writes longer ones. */
export function writeBufferedJson(
  bytes: Uint8Array,
  type: MessageDescriptor,
  { utf8, bytesMax }: { readonly utf8: boolean; readonly bytesMax: number },
): string | EtcdError {
  if (bytes.length > bytesMax) return errResponseTooLarge(bytes.length, bytesMax);

  try {
    return writeJson(bytes, type, utf8);
  } catch (error) {
    // The text of many short fields can exceed V8's longest string.
    if (isRangeError(error)) return errResponseTooLarge(bytes.length, bytesMax);
    throw error;
  }
}

/** @param bytes a valid message: our own response, or a part of a request that was checked. */
export function writeJson(bytes: Uint8Array, type: MessageDescriptor, utf8: boolean): string {
  const reader = new Reader(bytes);
  const text = writeMessage(reader, type, utf8);
  if (reader.fault !== undefined) unreachable(`malformed response: ${reader.fault.reason}`);
  return text;
}

/** A message of which only the start was written. */
interface OpenMessage {
  readonly type: MessageDescriptor;
  /** Offset from the first byte of the first part. */
  readonly endOffset: number;
  /** Index of the member written last; its array is still open. */
  last: number;
}

/**
 * Writes the same text in chunks, for a message that arrives in parts. Parts consist of whole
 * fields. Only the first field of a part may be a message that continues in the following parts,
 * which again consist of whole fields.
 */
export class JsonParts {
  readonly #utf8: boolean;
  /** The outer message, and the open messages within it. */
  readonly #open: [OpenMessage, ...OpenMessage[]];
  #convertedBytes = 0;

  constructor(type: MessageDescriptor, utf8: boolean) {
    this.#open = [{ type, endOffset: Number.POSITIVE_INFINITY, last: -1 }];
    this.#utf8 = utf8;
  }

  /**
   * Returns the JSON for the next part of the message. A part may begin within the last field of
   * the previous one.
   */
  next(part: Uint8Array): string {
    let text = this.#convertedBytes === 0 && part.length > 0 ? "{" : "";
    let rest = part;
    // Open the nested messages that begin in this part and end in a later one.
    for (
      let head = this.#findUnfinishedField(rest);
      head !== undefined;
      head = this.#findUnfinishedField(rest)
    ) {
      const { field, type, from, length } = head;
      text += this.#joinMember(field.index, `"${field.name}":${field.repeated ? "[" : ""}{`);
      this.#convertedBytes += from;
      this.#open.push({ type, endOffset: this.#convertedBytes + length, last: -1 });
      rest = rest.subarray(from);
    }

    const reader = new Reader(rest);
    const members = readMembers(reader, this.#innermost.type, this.#utf8);
    if (reader.fault !== undefined) unreachable(`malformed response: ${reader.fault.reason}`);
    for (const [i, member] of members.entries()) {
      if (member !== undefined) text += this.#joinMember(i, member);
    }

    // Close the nested messages that end with this part.
    this.#convertedBytes += rest.length;
    while (this.#innermost.endOffset === this.#convertedBytes) {
      text += `${this.#closeArray()}}`;
      this.#open.pop();
    }
    return text;
  }

  end(): string {
    return `${this.#convertedBytes === 0 ? "{" : this.#closeArray()}}`;
  }

  get #innermost(): OpenMessage {
    return this.#open.at(-1) ?? this.#open[0];
  }

  /** The first field, if it is a message that continues after these bytes. */
  #findUnfinishedField(bytes: Uint8Array) {
    const reader = new Reader(bytes);
    const field = this.#innermost.type.byNumber.get(reader.tag() >>> 3);
    if (field?.message === undefined) return undefined;
    const { length, from } = reader.lengthAhead();
    return from + length > bytes.length ? { field, type: field.message, from, length } : undefined;
  }

  #joinMember(index: number, member: string): string {
    const message = this.#innermost;
    assert(index >= message.last, "fields must be in order");

    const continuesArray = index === message.last;
    let separator = "";
    if (message.last >= 0) separator = continuesArray ? "," : `${this.#closeArray()},`;
    message.last = index;
    // An array that is already open must not repeat its name and bracket.
    return separator + (continuesArray ? member.slice(member.indexOf("[") + 1) : member);
  }

  #closeArray(): string {
    const { type, last } = this.#innermost;
    return type.fields[last]?.repeated === true ? "]" : "";
  }
}

function writeMessage(reader: Reader, type: MessageDescriptor, utf8: boolean): string {
  const members = readMembers(reader, type, utf8);

  let text = "{";
  for (let i = 0; i < members.length; i++) {
    const member = members[i];
    if (member === undefined) continue;
    const closed = type.fields[i]?.repeated === true ? `${member}]` : member;
    text += text.length === 1 ? closed : `,${closed}`;
  }
  return `${text}}`;
}

// Returns the members in the order of the definition, which may differ from that on the wire.
// Arrays are left open.
function readMembers(
  reader: Reader,
  type: MessageDescriptor,
  utf8: boolean,
): (string | undefined)[] {
  const members: (string | undefined)[] = [];
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    const field = type.byNumber.get(tag >>> 3);
    if (field === undefined) {
      reader.skip(tag, 0);
      continue;
    }

    const { index } = field;
    if (field.repeated) members[index] = withElement(members[index], reader, field, tag, utf8);
    else members[index] = writeMember(reader, field, utf8);
  }
  return members;
}

function writeMember(reader: Reader, field: FieldDescriptor, utf8: boolean): string {
  if (!utf8 || field.kind !== FieldKind.bytes) {
    return `"${field.name}":${writeValue(reader, field, utf8)}`;
  }

  const bytes = reader.bytes();
  if (bytes.length <= textBytesMax && isUtf8(bytes)) {
    return `"${field.name}":${JSON.stringify(asBuffer(bytes).toString("utf8"))}`;
  }
  return `"${field.name}_base64":"${asBuffer(bytes).toString("base64")}"`;
}

// Adds one value, or several packed ones, to an array that is still open.
function withElement(
  openArray: string | undefined,
  reader: Reader,
  field: FieldDescriptor,
  tag: number,
  utf8: boolean,
): string {
  let text = openArray ?? `"${field.name}":[`;
  const isPacked = (tag & 7) === WireType.bytes && !isDelimited(field.kind);
  const outer = isPacked ? reader.enter() : 0;

  let separator = openArray === undefined ? "" : ",";
  do {
    text += separator + writeValue(reader, field, utf8);
    separator = ",";
  } while (isPacked && !reader.atEnd);

  if (isPacked) reader.leave(outer);
  return text;
}

function isDelimited(kind: FieldKind): boolean {
  return kind === FieldKind.bytes || kind === FieldKind.string || kind === FieldKind.message;
}

function writeValue(reader: Reader, field: FieldDescriptor, utf8: boolean): string {
  switch (field.kind) {
    case FieldKind.message: {
      const outer = reader.enter();
      const type = field.message ?? unreachable("message field without a type");
      const text = writeMessage(reader, type, utf8);
      reader.leave(outer);
      return text;
    }
    case FieldKind.bytes:
      return `"${reader.base64Text()}"`;
    case FieldKind.string:
      return JSON.stringify(reader.string());
    case FieldKind.int64:
      return `"${reader.int64Text()}"`;
    case FieldKind.uint64:
      return `"${reader.uint64Text()}"`;
    case FieldKind.uint32:
      return `${reader.uint32()}`;
    case FieldKind.int32:
      return `${reader.int32()}`;
    case FieldKind.bool:
      return reader.bool() ? "true" : "false";
    case FieldKind.enumeration: {
      const number = reader.int32();
      const name = field.values?.names.get(number);
      return name === undefined ? `${number}` : `"${name}"`;
    }
  }
}
