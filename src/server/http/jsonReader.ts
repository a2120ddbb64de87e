// Converts JSON to protobuf, for any message, with protojson's rules: fields under either name,
// unknown ones ignored. It reads the text in one pass without building a tree. Only invalid text is
// read again, to find etcd's error message.
import {
  type FieldDescriptor,
  FieldKind,
  type MessageDescriptor,
} from "../../protocol/proto/descriptors.ts";
import { leadingNumber, parseJsonInteger } from "./jsonDecimal.ts";
import { scanValue, unexpectedEnd } from "./jsonSyntax.ts";
import { JsonTokens, jsonRejection, type Scalar } from "./jsonTokens.ts";
import { ProtoBytes } from "./protoBytes.ts";

/** The maximum depth of nested messages. etcd's 10,000 would exceed our stack. */
const messageDepthMax = 1000;

const openBrace = 0x7b;
const closeBrace = 0x7d;
const openBracket = 0x5b;
const closeBracket = 0x5d;
const quote = 0x22;
const letterN = 0x6e;
const base64Suffix = "_base64";

export class JsonReader {
  readonly #out = new ProtoBytes();
  #tokens = new JsonTokens(Buffer.alloc(0), 0);
  #depth = 0;
  #utf8 = false;

  /**
   * Reads the first value of `text` as a message and ignores what follows.
   * @param utf8 whether bytes fields are plain text. Those whose name ends in `_base64` are base64.
   * @returns the message, which is valid until the next call, and empty for white space.
   * @throws {EtcdError} INVALID_ARGUMENT, with etcd's text.
   */
  read(text: Buffer, type: MessageDescriptor, utf8 = false, from = 0): Buffer {
    this.#utf8 = utf8;
    this.#out.clear();
    this.#depth = 0;
    this.#tokens = new JsonTokens(text, from);

    try {
      const isBlank = this.#tokens.peek() === 0 && this.#tokens.at >= text.length;
      if (!isBlank) this.#readMessage(type);
      return this.#out.view();
    } catch (rejection) {
      // etcd's encoding/json checks the whole value before protojson sees it, so its error wins.
      const scanned = scanValue(text, from);
      if (scanned.kind === "cut") throw jsonRejection(unexpectedEnd);
      if (scanned.kind === "fault") throw jsonRejection(scanned.reason);
      throw rejection;
    }
  }

  #readMessage(type: MessageDescriptor): void {
    const tokens = this.#tokens;
    this.#depth++;
    if (this.#depth > messageDepthMax) throw jsonRejection("proto: exceeded max recursion depth");
    tokens.expect(openBrace);

    // Duplicates are detected by one bit for each of the first 31 fields, and a set for the others.
    let seenBits = 0;
    let seenLaterFields: Set<FieldDescriptor> | undefined;
    let seenOneofs: Set<string> | undefined;
    for (let first = true; tokens.more(first, closeBrace); first = false) {
      tokens.peek();
      const start = tokens.at;
      const name = tokens.name();
      const field = type.byName.get(name);
      if (field === undefined) {
        this.#readUnknownField(name, type);
        continue;
      }

      const bit = field.index < 31 ? 1 << field.index : 0;
      if (seenBits & bit || seenLaterFields?.has(field)) {
        throw tokens.fault(start, `duplicate field ${tokens.raw(start)}`);
      }
      seenBits |= bit;
      if (bit === 0) {
        seenLaterFields ??= new Set();
        seenLaterFields.add(field);
      }

      // A field whose value is null counts as absent.
      if (tokens.peek() === letterN) {
        const word = tokens.scalar();
        if (word.kind === "null") continue;
        throw tokens.fault(word.start, `invalid value ${word.text}`, "syntax error ");
      }
      if (field.oneof !== undefined) {
        seenOneofs ??= new Set();
        if (seenOneofs.has(field.oneof)) {
          const token = tokens.raw(start);
          throw tokens.fault(start, `error parsing ${token}, oneof ${field.oneof} is already set`);
        }
        seenOneofs.add(field.oneof);
      }

      if (field.repeated) this.#readList(field);
      else this.#readValue(field, field.oneof !== undefined, this.#utf8);
    }

    this.#depth--;
  }

  // Handles a name that no field has.
  #readUnknownField(name: string, type: MessageDescriptor): void {
    if (this.#utf8 && name.endsWith(base64Suffix)) {
      const field = type.byName.get(name.slice(0, -base64Suffix.length));
      if (field?.kind === FieldKind.bytes && !field.repeated) {
        this.#readValue(field, field.oneof !== undefined, false);
        return;
      }
    }
    this.#tokens.skip();
  }

  #readList(field: FieldDescriptor): void {
    const tokens = this.#tokens;
    tokens.expect(openBracket);
    for (let first = true; tokens.more(first, closeBracket); first = false) {
      this.#readValue(field, true, this.#utf8);
    }
  }

  /** @param writesZero true for list elements and oneof members, whose presence matters. */
  #readValue(field: FieldDescriptor, writesZero: boolean, utf8: boolean): void {
    const out = this.#out;
    switch (field.kind) {
      case FieldKind.message: {
        // The tag has wire type 2, which is length-delimited.
        out.varint((field.number << 3) | 2);
        const start = out.open();
        if (field.message !== undefined) this.#readMessage(field.message);
        out.close(start);
        break;
      }
      case FieldKind.bytes:
        this.#readBytes(field, writesZero, utf8);
        break;
      case FieldKind.string:
        this.#readString(field, writesZero);
        break;
      case FieldKind.bool: {
        const scalar = this.#tokens.scalar();
        if (scalar.kind !== "true" && scalar.kind !== "false") {
          throw this.#invalid(field, scalar.start);
        }
        this.#writeInteger(field, scalar.kind === "true" ? 1 : 0, writesZero);
        break;
      }
      case FieldKind.enumeration:
        this.#readEnum(field, writesZero);
        break;
      default: {
        const scalar = this.#tokens.scalar();
        const value = parseIntegerField(scalar, field.kind);
        if (value === undefined) throw this.#invalid(field, scalar.start);
        this.#writeInteger(field, value, writesZero);
      }
    }
  }

  #writeInteger(field: FieldDescriptor, value: number | bigint, writesZero: boolean): void {
    if (!writesZero && (value === 0 || value === 0n)) return;
    this.#out.varint(field.number << 3);
    this.#out.integer(value);
  }

  #readEnum(field: FieldDescriptor, writesZero: boolean): void {
    const scalar = this.#tokens.scalar();
    if (scalar.kind === "string") {
      // Some builds of etcd use the first value for an unknown name, which changes the condition.
      const number = field.values?.numbers.get(scalar.text);
      if (number === undefined) throw errUnknownName(scalar.text, field);
      this.#writeInteger(field, number, writesZero);
      return;
    }

    const value = scalar.kind === "number" ? parseIntegerField(scalar, FieldKind.int32) : undefined;
    if (value === undefined) throw this.#invalid(field, scalar.start);
    this.#writeInteger(field, value, writesZero);
  }

  #readString(field: FieldDescriptor, writesZero: boolean): void {
    const scalar = this.#tokens.scalar();
    if (scalar.kind !== "string") throw this.#invalid(field, scalar.start);
    if (scalar.text === "" && !writesZero) return;

    this.#out.varint((field.number << 3) | 2);
    const start = this.#out.open();
    this.#out.utf8(scalar.text);
    this.#out.close(start);
  }

  #readBytes(field: FieldDescriptor, writesZero: boolean, utf8: boolean): void {
    const tokens = this.#tokens;
    if (tokens.peek() !== quote) throw this.#invalid(field, tokens.at);
    const tokenAt = tokens.at;
    const text = tokens.string(utf8);
    if (text === "" && !writesZero) return;

    this.#out.varint((field.number << 3) | 2);
    const start = this.#out.open();
    if (utf8) this.#out.utf8(text);
    else if (!this.#writeBase64(text)) throw this.#invalid(field, tokenAt);
    this.#out.close(start);
  }

  // Go's rules: padding is complete or absent, and a text uses only one of the two alphabets. Line
  // breaks, which many encoders insert, are ignored, as in 3.4 and the official 3.5.
  #writeBase64(text: string): boolean {
    const base64 = text.includes("\n") || text.includes("\r") ? text.replace(/[\r\n]/g, "") : text;
    const padded = base64.length % 4 === 0;
    let digitCount = base64.length;
    if (padded && base64.endsWith("=")) digitCount -= base64.endsWith("==") ? 2 : 1;
    if (digitCount % 4 === 1) return false;

    const usesUrlAlphabet = base64.includes("-") || base64.includes("_");
    if (usesUrlAlphabet && (base64.includes("+") || base64.includes("/"))) return false;
    if (!padded && base64.includes("=")) return false;

    // Node skips invalid characters; the result is then shorter than the text's length implies.
    return this.#out.base64(base64) === Math.floor((digitCount * 3) / 4);
  }

  #invalid(field: FieldDescriptor, start: number): Error {
    const { kind, jsonName } = field;
    const token = this.#tokens.raw(start);
    return this.#tokens.fault(
      start,
      `invalid value for ${kindNames[kind]} field ${jsonName}: ${token}`,
    );
  }
}

/** The text of etcd 3.4 and the official 3.5, with Go's name of the type. */
function errUnknownName(text: string, { values }: FieldDescriptor): Error {
  const [packageName, ...types] = (values?.name ?? "").split(".");
  const type = `${packageName}.${types.join("_")}`;
  return jsonRejection(`unknown value ${JSON.stringify(text)} for enum ${type}`);
}

const kindNames: Readonly<Record<FieldKind, string>> = {
  [FieldKind.int64]: "int64",
  [FieldKind.uint64]: "uint64",
  [FieldKind.int32]: "int32",
  [FieldKind.uint32]: "uint32",
  [FieldKind.bool]: "bool",
  [FieldKind.string]: "string",
  [FieldKind.bytes]: "bytes",
  [FieldKind.enumeration]: "enum",
  [FieldKind.message]: "message",
};

interface Bounds {
  readonly min: bigint;
  readonly max: bigint;
}

const bounds: ReadonlyMap<FieldKind, Bounds> = new Map([
  [FieldKind.int64, { min: -(2n ** 63n), max: 2n ** 63n - 1n }],
  [FieldKind.uint64, { min: 0n, max: 2n ** 64n - 1n }],
  [FieldKind.int32, { min: -(2n ** 31n), max: 2n ** 31n - 1n }],
  [FieldKind.uint32, { min: 0n, max: 2n ** 32n - 1n }],
]);

/** @returns undefined if the value is not an integer of that type. */
function parseIntegerField({ kind, text }: Scalar, wanted: FieldKind): number | bigint | undefined {
  let token: string | undefined = text;
  if (kind === "string") {
    if (text.trim() !== text) return undefined;
    token = leadingNumber(text);
  } else if (kind !== "number") {
    return undefined;
  }

  const value = token === undefined ? undefined : parseJsonInteger(token);
  const range = bounds.get(wanted);
  if (value === undefined || range === undefined) return undefined;
  return value >= range.min && value <= range.max ? value : undefined;
}
