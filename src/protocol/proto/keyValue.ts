// Decodes a complete mvccpb.KeyValue; row.ts encodes it and reads single fields.
import { noLease } from "../../base/brand.ts";
import { emptyBytes } from "../../base/bytes.ts";
import type { KeyValue } from "./kv.ts";
import { type Malformed, Reader } from "./reader.ts";
import { RowTag } from "./row.ts";

/** Byte strings are views into `row`. */
export function decodeKeyValue(row: Uint8Array): KeyValue | Malformed {
  const reader = new Reader(row);
  const keyValue = readKeyValue(reader);
  return reader.fault ?? keyValue;
}

/** Reads a field whose value is a key-value. */
export function readKeyValueField(reader: Reader): KeyValue {
  const outer = reader.enter();
  const keyValue = readKeyValue(reader);
  reader.leave(outer);
  return keyValue;
}

/** Reads the key-value that fills the present message. */
export function readKeyValue(reader: Reader): KeyValue {
  let key = emptyBytes;
  let createRevision = 0;
  let modRevision = 0;
  let version = 0;
  let value = emptyBytes;
  let lease = noLease;

  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    switch (tag) {
      case RowTag.key:
        key = reader.bytes();
        break;
      case RowTag.create:
        createRevision = reader.int64();
        break;
      case RowTag.mod:
        modRevision = reader.int64();
        break;
      case RowTag.version:
        version = reader.int64();
        break;
      case RowTag.value:
        value = reader.bytes();
        break;
      case RowTag.lease:
        lease = reader.leaseId();
        break;
      default:
        reader.skip(tag, 6);
    }
  }

  return { key, createRevision, modRevision, version, value, lease };
}
