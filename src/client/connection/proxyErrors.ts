// Errors that come from a proxy or another HTTP server instead of a member. They say nothing about
// the request, so they are temporary whatever their code.
import { EtcdError, StatusCode } from "../../base/errors.ts";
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

/** The `cause` of a proxy's error. */
class ProxyResponse {
  readonly status: number;
  /** Whether the error is handled like a member's. */
  readonly isFinal: boolean;

  constructor(status: number, isFinal: boolean) {
    this.status = status;
    this.isFinal = isFinal;
  }
}

export const proxyFailure = (
  status: number,
  detail = "",
  code = codesByHttpStatus[status] ?? StatusCode.unknown,
): Failure => ({
  code,
  message: `HTTP status ${status}${detail}`,
  cause: new ProxyResponse(status, false),
});

export const streamReset = { code: StatusCode.unavailable, message: "the stream was reset" };

/** A proxy can send any gRPC status, so only the text shows that an error is a member's. */
export const isFromMember = ({ message }: Failure): boolean =>
  /^(etcdserver|quorlet|grpc): /.test(message);

/** Keeps the knowledge that a proxy has responded. */
export const toError = ({ code, message, cause }: Failure): EtcdError =>
  new EtcdError(code, message, cause === undefined ? undefined : { cause });

/** Unlike `isFromProxy`, this is also true for an error that was made final. */
export const cameFromProxy = ({ cause }: Failure): boolean => cause instanceof ProxyResponse;

export const isFromProxy = ({ cause }: Failure): boolean =>
  cause instanceof ProxyResponse && !cause.isFinal;

/**
 * A proxy responds with a redirection or a client error before it forwards the request, except for
 * a timeout (408) and a cancellation (499).
 */
export function mayHaveForwarded({ cause }: Failure): boolean {
  if (!(cause instanceof ProxyResponse) || cause.isFinal) return false;
  const { status } = cause;
  return status < 300 || status >= 499 || status === 408;
}

const asFinal = ({ code, message, cause }: Failure): Failure => ({
  code,
  message: `received ${message}`,
  cause: new ProxyResponse((cause as ProxyResponse).status, true),
});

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
