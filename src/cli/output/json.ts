// The format "json": messages as Go encodes etcd's structures. Integers are numbers, bytes are
// base64, and fields of messages with the value zero are omitted.

import { isUint8Array } from "../../base/builtins.ts";
import { asBuffer } from "../../base/bytes.ts";
import { FieldKind } from "../../protocol/proto/descriptors.ts";
import { Message, type Value } from "../../protocol/proto/message.ts";

/** Values outside of messages: the structures of etcd's client, which include zeros. */
export type Json = Value | null | readonly Json[] | { readonly [name: string]: Json | undefined };

export interface JsonStyle {
  /** Names the field of a oneof as etcdctl 3.4 does: ResponsePut instead of response_put. */
  readonly hasGoNames: boolean;
}

/** Omits undefined properties. */
export function jsonText(value: Json, style: JsonStyle): string {
  if (value === null) return "null";
  if (typeof value === "string") return quoteString(value);
  if (isUint8Array(value)) return `"${asBuffer(value).toString("base64")}"`;
  if (value instanceof Message) return messageText(value, style);
  if (Array.isArray(value)) return `[${value.map((item) => jsonText(item, style)).join(",")}]`;
  if (typeof value !== "object") return String(value);

  const members = Object.entries(value).flatMap(([name, member]) =>
    member === undefined ? [] : [`${quoteString(name)}:${jsonText(member, style)}`],
  );
  return `{${members.join(",")}}`;
}

/** Go escapes characters that could end a script in HTML. */
const quoteString = (text: string): string =>
  JSON.stringify(text).replaceAll(
    /[<>&\u2028\u2029]/g,
    (letter) => `\\u${letter.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );

function messageText(message: Message, style: JsonStyle): string {
  const members: string[] = [];
  for (const field of message.type.fields) {
    const values = message.all(field.name);
    if (field.oneof !== undefined) {
      // Go has one property for the oneof, which contains an object with the chosen field.
      const choice = goName(field.oneof.slice(field.oneof.lastIndexOf(".") + 1));
      const [value] = values;
      const name = style.hasGoNames ? goName(field.name) : field.name;
      if (value !== undefined) members.push(`"${choice}":{"${name}":${jsonText(value, style)}}`);
    } else if (field.repeated) {
      if (values.length > 0) members.push(`"${field.name}":${jsonText(values, style)}`);
    } else {
      const value = values.at(-1);
      if (value !== undefined && (field.kind === FieldKind.message || !isZero(value))) {
        members.push(`"${field.name}":${jsonText(value, style)}`);
      }
    }
  }
  return `{${members.join(",")}}`;
}

const goName = (name: string): string =>
  name.replaceAll(/(?:^|_)(\w)/g, (_, letter: string) => letter.toUpperCase());

const isZero = (value: Value): boolean =>
  isUint8Array(value) ? value.length === 0 : value === 0n || !value;
