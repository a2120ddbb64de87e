// The content of a request for the access log, with etcd's field names. It never contains values or
// passwords, and its size is limited.
import { isUtf8 } from "node:buffer";
import { asBuffer, utf8Text } from "../../base/bytes.ts";
import {
  type FieldDescriptor,
  FieldKind,
  type MessageDescriptor,
} from "../../protocol/proto/descriptors.ts";
import { Reader, WireType } from "../../protocol/proto/reader.ts";

export type LogField = string | number | boolean | LogFields | readonly LogField[];
export interface LogFields {
  readonly [name: string]: LogField;
}

/** Longer keys are cut off. */
export const keyBytesMax = 1_024;
/** The most values that are logged for one request. If it has more, `"cut": true` follows. */
export const fieldValuesMax = 1_000;

/** Fields with users' data or credentials, which are left out. */
const secrets: ReadonlySet<string> = new Set(["value", "by", "password", "hashedPassword"]);
/** Ids that are formatted as by `etcdctl`. */
const ids: ReadonlySet<string> = new Set(["ID", "lease", "memberID", "targetID"]);

interface Budget {
  left: number;
}

/** If the client's message is malformed, the result contains the fields before the error. */
export function decodeLogFields(message: Uint8Array, type: MessageDescriptor): LogFields {
  return readLogFields(new Reader(message), type, { left: fieldValuesMax });
}

function readLogFields(reader: Reader, type: MessageDescriptor, budget: Budget): LogFields {
  const fields: Record<string, LogField> = {};
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    const field = type.byNumber.get(tag >>> 3);
    if (field === undefined || secrets.has(field.name) || isPacked(field, tag)) {
      reader.skip(tag, 0);
      continue;
    }
    if (budget.left <= 0) {
      fields.cut = true;
      break;
    }

    budget.left--;
    const logField = readLogField(reader, field, budget);
    const known = fields[field.name];
    if (!field.repeated) fields[field.name] = logField;
    else if (Array.isArray(known)) known.push(logField);
    else fields[field.name] = [logField];
  }
  return fields;
}

/** Only the filters of a watch are packed, and they are not logged. */
const isPacked = ({ repeated, kind }: FieldDescriptor, tag: number): boolean =>
  repeated && kind === FieldKind.enumeration && (tag & 7) === WireType.bytes;

function readLogField(reader: Reader, field: FieldDescriptor, budget: Budget): LogField {
  switch (field.kind) {
    case FieldKind.message: {
      const outer = reader.enter();
      const fields =
        field.message === undefined ? {} : readLogFields(reader, field.message, budget);
      reader.leave(outer);
      return fields;
    }
    case FieldKind.bytes:
      return keyText(reader.bytes());
    case FieldKind.string:
      return keyText(Buffer.from(reader.string()));
    case FieldKind.bool:
      return reader.bool();
    case FieldKind.enumeration: {
      const number = reader.int32();
      return field.values?.names.get(number) ?? number;
    }
    case FieldKind.int64:
    case FieldKind.uint64:
      return ids.has(field.name)
        ? BigInt(reader.uint64Text()).toString(16)
        : Number(reader.int64Text());
    default:
      return reader.int32();
  }
}

/** Formats valid UTF-8 as text, and other bytes in hexadecimal after `0x`. */
export function keyText(bytes: Uint8Array): string {
  const shown = bytes.subarray(0, keyBytesMax);
  const text = isUtf8(bytes) ? utf8Text(shown) : `0x${asBuffer(shown).toString("hex")}`;
  return shown.length < bytes.length ? `${text}…` : text;
}
