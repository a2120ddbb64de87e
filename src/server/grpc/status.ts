// The end of a call on the wire: grpc-status and grpc-message, encoded once per rejection.
import type { EtcdError } from "../../base/errors.ts";
import { DefaultFields, literalFields } from "../../protocol/http2/responseBlocks.ts";

/** The header fields of every successful response. */
export const usualFields: DefaultFields = new DefaultFields({
  header: ["content-type", "application/grpc"],
  trailer: ["grpc-status", "0"],
});

/** Longest grpc-message after encoding; the rest is truncated. */
export const grpcMessageBytesMax = 4096;

// Most rejections are constants, so cache their trailers.
const fieldsByError = new WeakMap<EtcdError, Buffer>();

export function statusFields(error: EtcdError): Buffer {
  const known = fieldsByError.get(error);
  if (known !== undefined) return known;

  const fields = literalFields([
    ["grpc-status", `${error.code}`],
    ["grpc-message", percentEncode(error.message).slice(0, grpcMessageBytesMax)],
  ]);
  fieldsByError.set(error, fields);
  return fields;
}

/**
 * UTF-8 in which `%` and everything except printable ASCII is written as `%XX` (gRPC over HTTP/2).
 */
export function percentEncode(text: string): string {
  return Buffer.from(text)
    .toString("latin1")
    .replace(/[^ -$&-~]/g, percentEscape);
}

/** The `%XX` form of a character that stands for one byte. */
export const percentEscape = (char: string): string =>
  `%${char.charCodeAt(0).toString(16).toUpperCase().padStart(2, "0")}`;
