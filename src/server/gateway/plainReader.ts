// A fast path from JSON to protobuf for the plain form of requests, which nearly all clients send:
// one object of scalars, with bytes in padded standard base64, integers, and no escapes. For
// anything else it returns undefined, and the general reader takes over. Both give the same result
// for a text that both can read.
import {
  type FieldDescriptor,
  FieldKind,
  type MessageDescriptor,
} from "../../protocol/proto/descriptors.ts";
import { isSpace } from "./jsonSyntax.ts";

const openBrace = 0x7b;
const closeBrace = 0x7d;
const quote = 0x22;
const comma = 0x2c;
const colon = 0x3a;
const equals = 0x3d;
const zero = 0x30;
/** A JavaScript number holds integers with this many digits exactly. */
const digitsMax = 15;
/** Longer texts are left to the general reader. */
const plainBytesMax = 65_536;
/** More than a number and its tag need. */
const spareBytes = 32;

// Value of each base64 digit; 255 for any other byte.
const digits = base64Digits();
const trueBytes = Buffer.from("true");
const falseBytes = Buffer.from("false");

/** A converted message: its bytes, valid until the next call, and the end of its text. */
export interface JsonMessage {
  readonly bytes: Buffer;
  readonly end: number;
}

interface PlainField {
  readonly name: Buffer;
  readonly kind: FieldKind;
  readonly tag: number;
  readonly bit: number;
}

export class PlainReader {
  readonly #fields = new Map<MessageDescriptor, readonly PlainField[]>();
  readonly #out = Buffer.allocUnsafeSlow(plainBytesMax + spareBytes);
  #length = 0;

  /** Returns the same as `JsonReader.read`, or undefined if the text is not plain. */
  read(text: Buffer, type: MessageDescriptor, from: number): JsonMessage | undefined {
    if (text.length - from > plainBytesMax) return undefined;
    const fields = this.#fieldsOf(type);
    this.#length = 0;
    let at = behindSpace(text, from);
    if (text[at] !== openBrace) return undefined;
    at = behindSpace(text, at + 1);
    if (text[at] === closeBrace) return { bytes: this.#out.subarray(0, 0), end: at + 1 };
    let seen = 0;
    for (;;) {
      const field = fieldAt(fields, text, at);
      if (field === undefined || seen & field.bit) return undefined;
      seen |= field.bit;
      at = behindSpace(text, at + field.name.length);
      if (text[at] !== colon) return undefined;
      at = this.#value(field, text, behindSpace(text, at + 1));
      if (at < 0) return undefined;
      at = behindSpace(text, at);
      if (text[at] === closeBrace) break;
      if (text[at] !== comma) return undefined;
      at = behindSpace(text, at + 1);
    }
    return { bytes: this.#out.subarray(0, this.#length), end: at + 1 };
  }

  // These methods return the end of the value, or -1 if it is not plain.
  #value(field: PlainField, text: Buffer, at: number): number {
    if (field.kind === FieldKind.bytes) return this.#bytes(field.tag, text, at);
    if (field.kind === FieldKind.bool) return this.#bool(field.tag, text, at);
    return this.#number(field.tag, text, at);
  }

  #bool(tag: number, text: Buffer, at: number): number {
    if (isAt(trueBytes, text, at)) {
      this.#varint(tag);
      this.#varint(1);
      return at + trueBytes.length;
    }
    return isAt(falseBytes, text, at) ? at + falseBytes.length : -1;
  }

  #number(tag: number, text: Buffer, start: number): number {
    const isQuoted = text[start] === quote;
    const from = isQuoted ? start + 1 : start;
    let at = from;
    let value = 0;
    for (let digit = (text[at] ?? 0) - zero; digit >= 0 && digit <= 9; ) {
      value = value * 10 + digit;
      digit = (text[++at] ?? 0) - zero;
    }
    const count = at - from;
    if (count === 0 || count > digitsMax || (count > 1 && text[from] === zero)) return -1;
    if (isQuoted && text[at++] !== quote) return -1;
    const next = text[at] ?? 0;
    if (next !== comma && next !== closeBrace && !isSpace(next)) return -1;
    if (value !== 0) {
      this.#varint(tag);
      this.#varint(value);
    }
    return at;
  }

  #bytes(tag: number, text: Buffer, start: number): number {
    if (text[start] !== quote) return -1;
    const from = start + 1;
    const end = text.indexOf(quote, from);
    const count = end - from;
    if (end < 0 || count % 4 !== 0) return -1;
    if (count === 0) return end + 1;
    const padding = text[end - 1] !== equals ? 0 : text[end - 2] !== equals ? 1 : 2;
    this.#varint(tag);
    this.#varint((count / 4) * 3 - padding);
    return this.#base64(text, from, end - padding) ? end + 1 : -1;
  }

  /** @param to start of the padding. */
  #base64(text: Buffer, from: number, to: number): boolean {
    const out = this.#out;
    const whole = to - ((to - from) & 3);
    let length = this.#length;
    let bad = 0;
    let at = from;
    for (; at < whole; at += 4) {
      const a = digits[text[at] ?? 0] ?? 0;
      const b = digits[text[at + 1] ?? 0] ?? 0;
      const c = digits[text[at + 2] ?? 0] ?? 0;
      const d = digits[text[at + 3] ?? 0] ?? 0;
      bad |= a | b | c | d;
      out[length++] = (a << 2) | (b >> 4);
      out[length++] = (b << 4) | (c >> 2);
      out[length++] = (c << 6) | d;
    }
    if (at < to) {
      const a = digits[text[at] ?? 0] ?? 0;
      const b = digits[text[at + 1] ?? 0] ?? 0;
      const c = to - at === 3 ? (digits[text[at + 2] ?? 0] ?? 0) : 0;
      bad |= a | b | c;
      out[length++] = (a << 2) | (b >> 4);
      if (to - at === 3) out[length++] = (b << 4) | (c >> 2);
    }
    this.#length = length;
    return bad < 64;
  }

  #varint(value: number): void {
    let rest = value;
    for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) {
      this.#out[this.#length++] = (rest % 0x80) | 0x80;
    }
    this.#out[this.#length++] = rest;
  }

  #fieldsOf(type: MessageDescriptor): readonly PlainField[] {
    let fields = this.#fields.get(type);
    if (fields === undefined) {
      fields = type.fields.flatMap(plainFields);
      this.#fields.set(type, fields);
    }
    return fields;
  }
}

// The field under both names, in quotes; empty if its values are never plain.
function plainFields(field: FieldDescriptor): readonly PlainField[] {
  const { kind, number, index } = field;
  const isPlain = kind === FieldKind.bytes || kind === FieldKind.bool || kind === FieldKind.int64;
  if (!isPlain || field.repeated || field.oneof !== undefined || index > 30) return [];
  const tag = (number << 3) | (kind === FieldKind.bytes ? 2 : 0);
  return [...new Set([field.name, field.jsonName])].map((name) => ({
    kind,
    tag,
    bit: 1 << index,
    name: Buffer.from(JSON.stringify(name)),
  }));
}

function fieldAt(fields: readonly PlainField[], text: Buffer, at: number): PlainField | undefined {
  for (const field of fields) if (isAt(field.name, text, at)) return field;
  return undefined;
}

function isAt(wanted: Buffer, text: Buffer, at: number): boolean {
  for (let i = 0; i < wanted.length; i++) if (text[at + i] !== wanted[i]) return false;
  return true;
}

function behindSpace(text: Buffer, from: number): number {
  let at = from;
  while (isSpace(text[at] ?? 0)) at++;
  return at;
}

function base64Digits(): Uint8Array {
  const alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
  const table = new Uint8Array(256).fill(255);
  for (let i = 0; i < alphabet.length; i++) table[alphabet.charCodeAt(i)] = i;
  return table;
}
