// Encodes and decodes any message of the API by its definition. It is used for JSON output and for
// commands that are not time-critical. Frequent messages have their own codecs in `proto`.
import { unreachable } from "../base/assert.ts";
import { emptyBytes, utf8Bytes } from "../base/bytes.ts";
import { errMalformed } from "../base/errors.ts";
import {
  type FieldDescriptor,
  FieldKind,
  findMessage,
  type MessageDescriptor,
} from "../protocol/proto/descriptors.ts";
import { Reader, WireType } from "../protocol/proto/reader.ts";
import { Writer } from "../protocol/proto/writer.ts";

/** 64-bit integers are bigints, enums and shorter integers are numbers. */
export type Value = bigint | number | boolean | string | Uint8Array | Message;

export class Message {
  readonly type: MessageDescriptor;
  readonly #values: ReadonlyMap<string, readonly Value[]>;

  constructor(type: MessageDescriptor, values: ReadonlyMap<string, readonly Value[]>) {
    this.type = type;
    this.#values = values;
  }

  /**
   * @param name full name, such as "etcdserverpb.MemberListResponse".
   * @throws {EtcdError} if the bytes are invalid.
   */
  static decode(name: string, bytes: Uint8Array): Message {
    const reader = new Reader(bytes);
    const message = readMessage(reader, findMessage(name));
    if (reader.fault !== undefined) throw errMalformed(reader.fault.why);
    return message;
  }

  /** All values of a field, by its name in the definition; empty if it is not set. */
  all(name: string): readonly Value[] {
    return this.#values.get(name) ?? [];
  }

  id(name: string): bigint {
    const value = this.all(name).at(-1);
    return typeof value === "bigint" ? value : 0n;
  }

  number(name: string): number {
    const value = this.all(name).at(-1);
    return typeof value === "bigint" || typeof value === "number" ? Number(value) : 0;
  }

  flag(name: string): boolean {
    return this.all(name).at(-1) === true;
  }

  text(name: string): string {
    return this.texts(name).at(-1) ?? "";
  }

  texts(name: string): readonly string[] {
    return this.all(name).filter((value) => typeof value === "string");
  }

  bytes(name: string): Uint8Array {
    return this.byteStrings(name).at(-1) ?? emptyBytes;
  }

  byteStrings(name: string): readonly Uint8Array[] {
    return this.all(name).filter((value) => value instanceof Uint8Array);
  }

  /** @returns undefined if the field is not set. */
  part(name: string): Message | undefined {
    return this.parts(name).at(-1);
  }

  parts(name: string): readonly Message[] {
    return this.all(name).filter((value) => value instanceof Message);
  }
}

function readMessage(reader: Reader, type: MessageDescriptor): Message {
  const values = new Map<string, Value[]>();
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    const field = type.byNumber.get(tag >>> 3);
    if (field === undefined) {
      reader.skip(tag, 0);
      continue;
    }
    const known = values.get(field.name) ?? [];
    values.set(field.name, known);
    const isPacked = (tag & 7) === WireType.bytes && !isDelimited(field.kind);
    if (!isPacked) known.push(readValue(reader, field));
    else {
      const outer = reader.enter();
      while (!reader.atEnd) known.push(readValue(reader, field));
      reader.leave(outer);
    }
  }
  return new Message(type, values);
}

const isDelimited = (kind: FieldKind): boolean =>
  kind === FieldKind.bytes || kind === FieldKind.string || kind === FieldKind.message;

function readValue(reader: Reader, { kind, message }: FieldDescriptor): Value {
  switch (kind) {
    case FieldKind.int64:
      return BigInt.asIntN(64, reader.uint64Exact());
    case FieldKind.uint64:
      return reader.uint64Exact();
    case FieldKind.int32:
    case FieldKind.enumeration:
      return reader.int32();
    case FieldKind.uint32:
      return reader.uint32();
    case FieldKind.bool:
      return reader.bool();
    case FieldKind.string:
      return reader.string();
    case FieldKind.bytes:
      return reader.bytes();
    case FieldKind.message: {
      const outer = reader.enter();
      const inner = readMessage(reader, message ?? unreachable("a message without a type"));
      reader.leave(outer);
      return inner;
    }
  }
}

export type Input = bigint | number | boolean | string | Uint8Array | Fields | readonly Input[];

/** Fields of a message to encode, by their names in the definition. */
export interface Fields {
  readonly [name: string]: Input | undefined;
}

/** @param name full name, such as "etcdserverpb.MemberAddRequest". */
export function encode(name: string, fields: Fields): Uint8Array {
  const writer = new Writer();
  writeMessage(writer, findMessage(name), fields);
  return writer.finish();
}

/** Writes the fields from the last to the first; see writer.ts. */
function writeMessage(writer: Writer, type: MessageDescriptor, fields: Fields): void {
  for (const name of Object.keys(fields)) {
    if (!type.byName.has(name)) unreachable(`${type.name} has no field ${name}`);
  }
  for (const field of type.fields.toReversed()) {
    const value = fields[field.name];
    if (value === undefined) continue;
    const values: readonly Input[] = Array.isArray(value) ? value : [value];
    for (const one of values.toReversed()) writeValue(writer, field, one);
  }
}

function writeValue(writer: Writer, field: FieldDescriptor, value: Input): void {
  const { number, repeated, message } = field;
  const delimited = (number << 3) | WireType.bytes;
  if (typeof value === "bigint") writer.id(number << 3, value);
  else if (typeof value === "number") writer.integer(number << 3, value);
  else if (typeof value === "boolean") writer.bool(number << 3, value);
  else if (typeof value === "string" || value instanceof Uint8Array) {
    const bytes = typeof value === "string" ? utf8Bytes(value) : value;
    if (repeated) writer.bytesPresent(delimited, bytes);
    else writer.bytes(delimited, bytes);
  } else {
    const mark = writer.mark();
    writeMessage(writer, message ?? unreachable(`${field.name} is not a message`), value as Fields);
    writer.message(delimited, mark);
  }
}
