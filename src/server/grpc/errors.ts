// Errors of the gRPC layer itself, with the codes and texts of grpc-go that etcd's clients know.

import type { MethodTable } from "../../api/call.ts";
import { EtcdError, errServiceNotServed, errUnknownMethod, StatusCode } from "../../base/errors.ts";

const { internal, invalidArgument, resourceExhausted, unimplemented } = StatusCode;

export const errTruncatedMessage = new EtcdError(internal, "unexpected EOF");
export const errNoRequestMessage = new EtcdError(
  internal,
  "cardinality violation: received no request message from non-client-streaming RPC",
);
export const errManyRequestMessages = new EtcdError(
  internal,
  "cardinality violation: received multiple request messages for non-client-streaming RPC",
);
export const errCompressedFlag = new EtcdError(
  internal,
  "grpc: compressed flag set with identity or empty encoding",
);

/** Too many request messages are unfinished at once. grpc-go has no such error. */
export const errRequestBacklog = new EtcdError(
  resourceExhausted,
  "grpc: too many bytes of unfinished request messages",
);
/** The connection has reached its limit of open calls. grpc-go has no such error. */
export const errTooManyStreams = new EtcdError(
  resourceExhausted,
  "grpc: too many open calls on this connection",
);

/** A batch calls a method of the wrong type. grpc-go has no such errors. */
export const errNotUnary = new EtcdError(unimplemented, "grpc: the method is a stream");
export const errNotStream = new EtcdError(unimplemented, "grpc: the method is not a stream");

export const errDecompressedTooLarge = (bytesMax: number): EtcdError =>
  new EtcdError(
    resourceExhausted,
    `grpc: received message after decompression larger than max ${bytesMax}`,
  );
export const errDecompress = (reason: unknown): EtcdError =>
  new EtcdError(internal, `grpc: failed to decompress the received message: ${reason}`);
export const errPayloadFormat = (format: number): EtcdError =>
  new EtcdError(internal, `grpc: received unexpected payload format ${format}`);
export const errNoDecompressor = (encoding: string): EtcdError =>
  new EtcdError(
    unimplemented,
    `grpc: Decompressor is not installed for grpc-encoding ${JSON.stringify(encoding)}`,
  );
export const errMalformedTimeout = (text: string): EtcdError =>
  new EtcdError(internal, `malformed grpc-timeout: ${JSON.stringify(text)}`);

/** The error for a path that is not in the table. */
export function errNotServed(path: string, { unary, stream }: MethodTable): EtcdError {
  const from = path.startsWith("/") ? 1 : 0;
  const slash = path.lastIndexOf("/");
  if (slash < from) {
    return new EtcdError(unimplemented, `malformed method name: ${JSON.stringify(path)}`);
  }

  const service = path.slice(from, slash);
  const isServed = [...unary.keys(), ...stream.keys()].some((one) => one.split("/")[1] === service);
  return isServed ? errUnknownMethod(service, path.slice(slash + 1)) : errServiceNotServed(service);
}

export const errContentType = (contentType: string): EtcdError =>
  new EtcdError(
    invalidArgument,
    `invalid gRPC request content-type: ${JSON.stringify(contentType)}`,
  );
export const errHttpMethod = (method: string): EtcdError =>
  new EtcdError(
    internal,
    `Received a HEADERS frame with :method ${JSON.stringify(method)} which should be POST`,
  );
