// Errors that come from a proxy or another HTTP server instead of a member. They say nothing about
// the request, so they are temporary whatever their code.
import { StatusCode } from "../../base/errors.ts";
import type { Failure } from "../../protocol/batch/callBatch.ts";

/** From the gRPC specification. */
const codesOfHttp: Readonly<Record<number, StatusCode>> = {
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
  code = codesOfHttp[status] ?? StatusCode.unknown,
): Failure => ({ code, message: `${messagePrefix}${status}${detail}` });

export const isFromProxy = ({ message }: Failure): boolean => message.startsWith(messagePrefix);

/** A proxy responds with a redirection or a client error before it forwards the request. */
export const mayHaveForwarded = (error: Failure): boolean =>
  isFromProxy(error) && !/^[34]/.test(error.message.slice(messagePrefix.length));
