// A range in parts, which a member of etcd 3.7 or Quorlet sends one by one instead of building one large response.
import { emptyBytes, joinBytes } from "../base/bytes.ts";
import { EtcdError, StatusCode } from "../base/errors.ts";
import { Reader } from "../protocol/proto/reader.ts";
import type { Cluster } from "./cluster.ts";

/** The only field of a part. */
const responseTag = 0x0a;

/** @returns one RangeResponse; undefined if the member does not know the method. */
export async function rangeInParts(
  cluster: Cluster,
  request: Uint8Array,
): Promise<Uint8Array | undefined> {
  const stream = await cluster.stream("/etcdserverpb.KV/RangeStream");
  const parts: Uint8Array[] = [];
  try {
    stream.send(request);
    stream.halfClose();
    for (let part = await stream.next(); part !== undefined; part = await stream.next()) {
      parts.push(responseIn(part));
    }
  } catch (error) {
    if (error instanceof EtcdError && error.code === StatusCode.unimplemented) return undefined;
    throw error;
  }
  // Encoded messages behind one another are their sum: lists grow, and the last header counts.
  return joinBytes(parts);
}

function responseIn(part: Uint8Array): Uint8Array {
  const reader = new Reader(part);
  return reader.tag() === responseTag ? reader.bytes() : emptyBytes;
}
