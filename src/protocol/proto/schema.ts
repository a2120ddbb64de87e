// A typed, descriptor-driven protobuf codec for messages off the hot path. A descriptor lists the
// fields in the order of their numbers, starting at 1, and determines the TypeScript type.
import { type LeaseId, noLease } from "../../base/brand.ts";
import { isUint8Array } from "../../base/builtins.ts";
import { copyBytes, emptyBytes, utf8Text } from "../../base/bytes.ts";
import { writeHeader } from "./encodeResponses.ts";
import { Malformed, Reader, WireType } from "./reader.ts";
import type { ReplyHeader } from "./responses.ts";
import type { Writer } from "./writer.ts";

export interface Field<T> {
  readonly wireType: number;
  /** The value of an absent field. */
  readonly zero: T;
  read(reader: Reader, previous: T): T;
  write(writer: Writer, tag: number, value: T): void;
}

type Descriptor<T> = { readonly [Name in keyof T]: Field<T[Name]> };
type Decoder<T> = (bytes: Uint8Array) => T | Malformed;
export type ValueOf<Type extends { readonly zero: unknown }> = Readonly<Type["zero"]>;

export interface MessageType<T> extends Field<T> {
  /** Byte strings in the result are views into the input, except for `ownedBytes`. */
  readonly decode: Decoder<T>;
  /** @returns a view into the writer. */
  readonly encode: (writer: Writer, value: T) => Uint8Array;
}

function scalar<T>(zero: T, read: Field<T>["read"], write: Field<T>["write"]): Field<T> {
  const isDelimited = typeof zero === "string" || isUint8Array(zero);
  return { wireType: isDelimited ? WireType.bytes : WireType.varint, zero, read, write };
}

const writeBool: Field<boolean>["write"] = (writer, tag, value) => writer.bool(tag, value);
const writeInteger: Field<number>["write"] = (writer, tag, value) => writer.integer(tag, value);
const writeId: Field<bigint>["write"] = (writer, tag, value) => writer.id(tag, value);
const writeString: Field<string>["write"] = (writer, tag, value) => writer.string(tag, value);
const writeBytes: Field<Uint8Array>["write"] = (writer, tag, value) => writer.bytes(tag, value);

export const bool = scalar<boolean>(false, (reader) => reader.bool(), writeBool);
/** Numbers that the enum does not define are preserved. */
export const enumeration = scalar<number>(0, (reader) => reader.int32(), writeInteger);
/** A 64-bit counter, clamped to the safe integers. */
export const integer = scalar<number>(0, (reader) => reader.int64(), writeInteger);
export const id = scalar<bigint>(0n, (reader) => reader.uint64Exact(), writeId);
export const leaseId = scalar<LeaseId>(noLease, (reader) => reader.leaseId(), writeId);
export const string = scalar<string>("", (reader) => reader.string(), writeString);
/** A bytes field that contains text. Invalid UTF-8 is replaced, not rejected. */
export const bytesAsText = scalar<string>("", (reader) => utf8Text(reader.bytes()), writeString);
export const bytes = scalar(emptyBytes, (reader) => reader.bytes(), writeBytes);
export const ownedBytes = scalar(emptyBytes, (reader) => copyBytes(reader.bytes()), writeBytes);
/** A string that is written even if it is empty, as in lists and map keys. */
export const presentString = scalar("", string.read, (writer, tag, value) =>
  writer.stringPresent(tag, value),
);
export const strings = repeated(presentString);

export function repeated<T>(item: Field<T>): Field<readonly T[]> {
  return {
    wireType: item.wireType,
    get zero() {
      return [];
    },
    read(reader, list) {
      (list as T[]).push(item.read(reader, item.zero));
      return list;
    },
    write(writer, tag, list) {
      for (const value of list.toReversed()) item.write(writer, tag, value);
    },
  };
}

/** A message that may be absent. If it occurs twice, the last one applies unless `merge` is set. */
export function optional<T>(type: MessageType<T>, { merge = false } = {}): Field<T | undefined> {
  return {
    wireType: type.wireType,
    zero: undefined,
    read: (reader, previous) => type.read(reader, (merge ? previous : undefined) ?? type.zero),
    write(writer, tag, value) {
      if (value !== undefined) type.write(writer, tag, value);
    },
  };
}

/** A field whose type in the program differs from its type on the wire. */
export function mapped<Wire, T>(
  field: Field<Wire>,
  from: (value: Wire) => T,
  to: (value: T) => Wire,
): Field<T> {
  return {
    wireType: field.wireType,
    zero: from(field.zero),
    read: (reader) => from(field.read(reader, field.zero)),
    write: (writer, tag, value) => field.write(writer, tag, to(value)),
  };
}

const numbered = <T>(descriptor: Descriptor<T>, first: number): ReadonlyMap<number, keyof T> =>
  new Map(Object.keys(descriptor).map((name, at) => [first + at, name as keyof T]));

/** @param names the field names by field number, if the numbers have gaps. */
export function message<T>(
  descriptor: Descriptor<T>,
  names = numbered(descriptor, 1),
): MessageType<T> {
  const writeFields = fieldWriter(descriptor, names);
  const empty = (): T =>
    Object.fromEntries([...names.values()].map((name) => [name, descriptor[name].zero])) as T;

  const readFields = (reader: Reader, value: T): T => {
    for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
      const name = names.get(tag >>> 3);
      if (name !== undefined && descriptor[name].wireType === (tag & 7)) {
        value[name] = descriptor[name].read(reader, value[name]);
      } else {
        reader.skip(tag, name === undefined ? 0 : tag >>> 3);
      }
    }
    return value;
  };

  return {
    wireType: WireType.bytes,
    get zero() {
      return empty();
    },
    read(reader, value) {
      const outer = reader.enter();
      readFields(reader, value);
      reader.leave(outer);
      return value;
    },
    write(writer, tag, value) {
      const mark = writer.mark();
      writeFields(writer, value);
      writer.message(tag, mark);
    },
    decode(input) {
      const reader = new Reader(input);
      const value = readFields(reader, empty());
      return reader.fault ?? value;
    },
    encode(writer, value) {
      writeFields(writer, value);
      return writer.finish();
    },
  };
}

function fieldWriter<T>(
  descriptor: Descriptor<T>,
  names: ReadonlyMap<number, keyof T>,
): (writer: Writer, value: T) => void {
  // The writer fills its buffer backwards, so the last field comes first.
  const fields = [...names].reverse().map(([number, name]) => {
    const field = descriptor[name];
    return { name, field, tag: (number << 3) | field.wireType };
  });

  return (writer, value) => {
    for (const { name, field, tag } of fields) field.write(writer, tag, value[name]);
  };
}

const header = message({ clusterId: id, memberId: id, revision: integer, term: integer });

export interface ResponseType<T, Decoded = T & { header: ValueOf<typeof header> }> {
  readonly decode: Decoder<Decoded>;
  /** @returns a view into the writer; without `head`, the response has no header. */
  readonly encode: (writer: Writer, head: ReplyHeader | undefined, value: T) => Uint8Array;
}

/**
 * A response: field 1 is the header, and the descriptor starts at field 2.
 *
 * @param extensions the numbers of the last fields, if Quorlet has added them to a message of etcd.
 */
export function response<T>(
  descriptor: Descriptor<T>,
  extensions: Partial<Record<keyof NoInfer<T>, number>> = {},
): ResponseType<T> {
  const names = new Map(
    [...numbered(descriptor, 2)].map(([number, name]) => [extensions[name] ?? number, name]),
  );
  const all = new Map([[1, "header"], ...names] as [number, never][]);
  const writeFields = fieldWriter(descriptor, names);

  return {
    decode: message<object>({ header, ...descriptor }, all).decode as ResponseType<T>["decode"],
    encode(writer, head, value) {
      writeFields(writer, value);
      if (head !== undefined) writeHeader(writer, head);
      return writer.finish();
    },
  };
}

/** A response with one field after the header, represented by the value of that field. */
export function singleResponse<T>(field: Field<T>): ResponseType<T, T> {
  const type = response<{ value: T }>({ value: field });
  return {
    decode: decodeAs(type, ({ value }) => value),
    encode: (writer, head, value) => type.encode(writer, head, { value }),
  };
}

/** A decoder that converts valid messages. */
export function decodeAs<T, Result>(
  { decode }: { readonly decode: Decoder<T> },
  convert: (value: T) => Result,
): Decoder<Result> {
  return (input) => {
    const value = decode(input);
    return value instanceof Malformed ? value : convert(value);
  };
}
