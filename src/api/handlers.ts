// The steps that the handlers of several services have in common.
import { copyBytes } from "../base/bytes.ts";
import { EtcdError, errMalformed } from "../base/errors.ts";
import type { MemberService } from "../member/service.ts";
import { Malformed } from "../protocol/proto/reader.ts";
import type { StreamCall, UnaryCall, UnaryMethod } from "./call.ts";

type Decode<Request> = (message: Uint8Array) => Request | Malformed;

/** Creates a method that decodes its request, and fails the call if the request is malformed. */
export function unaryMethod<Request>(
  decode: Decode<Request>,
  handle: (call: UnaryCall, request: Request, message: Uint8Array) => void,
): UnaryMethod {
  return (call, message) => {
    const request = decode(message);
    if (request instanceof Malformed) call.fail(errMalformed(request.reason));
    else handle(call, request, message);
  };
}

/** Decodes a copy of the message, for a request that is still needed after the method returns. */
export function fromCopy<Request>(decode: Decode<Request>): Decode<Request> {
  return (message) => decode(copyBytes(message));
}

/** Calls `onReady` when the state is at least as new as the call, or else fails the call. */
export function whenCurrent(
  member: MemberService,
  call: UnaryCall | StreamCall,
  onReady: () => void,
): void {
  member.readIndex({ onReady, onRejected: (error) => call.fail(error) });
}

/** Fails the call instead if `encode` throws a rejection, as for a response above the send limit. */
export function respondOrFail(call: UnaryCall, encode: () => Uint8Array): void {
  try {
    call.respond(encode());
  } catch (error) {
    if (!(error instanceof EtcdError)) throw error;
    call.fail(error);
  }
}
