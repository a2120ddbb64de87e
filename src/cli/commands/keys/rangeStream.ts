// Reads a range as a stream of parts, which etcd 3.7 and Quorlet support.

import type { ClusterConnection } from "../../../admin/connection/clusterConnection.ts";
import { emptyBytes, joinBytes } from "../../../base/bytes.ts";
import { isUnimplemented } from "../../../client/callError.ts";
import { Reader } from "../../../protocol/proto/reader.ts";

/** The only field of a part. */
const responseTag = 0x0a;

/** @returns one RangeResponse; undefined if the member does not know the method. */
export async function rangeInParts(
  cluster: ClusterConnection,
  request: Uint8Array,
): Promise<Uint8Array | undefined> {
  const parts: Uint8Array[] = [];
  try {
    for await (const part of cluster.download("/etcdserverpb.KV/RangeStream", request)) {
      parts.push(responseIn(part));
    }
  } catch (error) {
    if (isUnimplemented(error)) return undefined;
    throw error;
  }

  // Concatenating protobuf messages merges them: lists are appended, and the last header applies.
  return joinBytes(parts);
}

function responseIn(part: Uint8Array): Uint8Array {
  const reader = new Reader(part);
  return reader.tag() === responseTag ? reader.bytes() : emptyBytes;
}
