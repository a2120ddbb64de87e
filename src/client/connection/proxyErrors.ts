// Errors that come from a proxy or another HTTP server instead of a member. They say nothing about
// the request, so they are temporary whatever their code.
import { StatusCode } from "../../base/errors.ts";
import type { Failure } from "../../protocol/batch/callBatch.ts";

/** The gRPC specification defines this mapping. */
const codesByHttpStatus: Readonly<Record<number, StatusCode>> = {
  400: StatusCode.internal,
  401: StatusCode.unauthenticated,
  403: StatusCode.permissionDenied,
  404: StatusCode.unimplemented,
  429: StatusCode.unavailable,
  502: StatusCode.unavailable,
  503: StatusCode.unavailable,
  504: StatusCode.unavailable,
};

const messagePrefix = "HTTP status ";

export const proxyFailure = (
  status: number,
  detail = "",
  code = codesByHttpStatus[status] ?? StatusCode.unknown,
): Failure => ({ code, message: `${messagePrefix}${status}${detail}` });

export const isFromProxy = ({ message }: Failure): boolean => message.startsWith(messagePrefix);

/**
 * A proxy responds with a redirection or a client error before it forwards the request, except for
 * a timeout (408) and a cancellation (499).
 */
export const mayHaveForwarded = (error: Failure): boolean =>
  isFromProxy(error) && !/^(?!408|499)[34]/.test(error.message.slice(messagePrefix.length));

const finalPrefix = "received ";

/** Changes the message so that `isFromProxy` is false and the error is handled like a member's. */
const asFinal = ({ code, message }: Failure): Failure => ({ code, message: finalPrefix + message });

/** Unlike `isFromProxy`, this is also true for an error that was made final. */
export const cameFromProxy = (error: Failure): boolean =>
  isFromProxy(error) || error.message.startsWith(finalPrefix + messagePrefix);

/**
 * A proxy may have routes only for etcd's own services. Callers of the others can do without them,
 * as with etcd, and must not wait for a route.
 */
export function finalIfUnrouted(path: string, outcome: Failure): Failure {
  const isUnrouted = isFromProxy(outcome) && outcome.code === StatusCode.unimplemented;
  return isUnrouted && path.startsWith("/quorlet.") ? asFinal(outcome) : outcome;
}

/** Receives the status in each header block of a response, or undefined if the call continues. */
export type OutcomeFilter = (outcome: Failure | undefined) => Failure | undefined;

/** Until a member has responded, a rejection most likely means that the address is wrong. */
export function finalUntilMemberResponds(): OutcomeFilter {
  let hasMemberResponded = false;
  return (outcome) => {
    if (outcome === undefined || !isFromProxy(outcome)) {
      hasMemberResponded = true;
    } else if (!hasMemberResponded && outcome.code !== StatusCode.unavailable) {
      return asFinal(outcome);
    }
    return outcome;
  };
}
