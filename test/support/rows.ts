// A pair as the bytes that the store keeps of it.
import type { KeyValue } from "../../src/protocol/proto/kv.ts";
import { rowFieldBytesMax, toKeyValueSpans, writeRow } from "../../src/protocol/proto/row.ts";

export function encodeKeyValue(pair: KeyValue): Buffer {
  const target = Buffer.alloc(rowFieldBytesMax + pair.key.length + pair.value.length);
  const head = { created: pair.createRevision, main: pair.modRevision, version: pair.version };
  return target.subarray(
    0,
    writeRow(target, 0, head, toKeyValueSpans(pair.key, pair.value), pair.lease),
  );
}
