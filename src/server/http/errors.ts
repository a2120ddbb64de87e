// Rejections over HTTP: etcd's status codes, and a body that all generations of clients can read.
import { STATUS_CODES } from "node:http";
import { EtcdError, StatusCode } from "../../base/errors.ts";
import { type Fields, type HttpReply, jsonType } from "./exchange.ts";

const httpStatuses: Readonly<Record<StatusCode, number>> = {
  [StatusCode.ok]: 200,
  [StatusCode.canceled]: 499,
  [StatusCode.unknown]: 500,
  [StatusCode.invalidArgument]: 400,
  [StatusCode.deadlineExceeded]: 504,
  [StatusCode.notFound]: 404,
  [StatusCode.alreadyExists]: 409,
  [StatusCode.permissionDenied]: 403,
  [StatusCode.resourceExhausted]: 429,
  [StatusCode.failedPrecondition]: 400,
  [StatusCode.aborted]: 409,
  [StatusCode.outOfRange]: 400,
  [StatusCode.unimplemented]: 501,
  [StatusCode.internal]: 500,
  [StatusCode.unavailable]: 503,
  [StatusCode.dataLoss]: 500,
  [StatusCode.unauthenticated]: 401,
};

export const errContextCanceled = new EtcdError(StatusCode.canceled, "context canceled");
export const errNotFound = new EtcdError(StatusCode.notFound, "Not Found");
export const errMethodNotAllowed = new EtcdError(StatusCode.unimplemented, "Method Not Allowed");
/** Too many bodies are incomplete at once. etcd has no such error. */
export const errBodyBacklog = new EtcdError(
  StatusCode.resourceExhausted,
  "too many bytes of unfinished requests",
);
/** The response to data that is not HTTP/1.1, or to a request that is not complete in time. */
export const badRequest =
  "HTTP/1.1 400 Bad Request\r\nconnection: close\r\ncontent-length: 0\r\n\r\n";
export const errBadTimeout = (text: string): EtcdError =>
  new EtcdError(StatusCode.invalidArgument, `invalid grpc-timeout: ${text}`);

/** Clients of 3.4 read `error`, later ones `message`. */
function rejectionBody({ code, message }: EtcdError): string {
  return JSON.stringify({ error: message, message, code });
}

/**
 * Formats a stream's last line. etcd up to 3.5 sends more status fields than its later releases,
 * which send only `code`.
 */
export function streamRejection(error: EtcdError): string {
  const { code, message } = error;
  const status = httpStatuses[error.code];
  const fields = {
    grpc_code: code,
    http_code: status,
    message,
    http_status: STATUS_CODES[status] ?? "Client Closed Request",
    code,
  };
  return `${JSON.stringify({ error: fields })}\n`;
}

export function rejectRequest(reply: HttpReply, error: EtcdError): void {
  reply.respond(httpStatuses[error.code], rejectionFields(error), rejectionBody(error));
}

/** Rejects a stream that has not sent anything yet. */
export function rejectStream(reply: HttpReply, error: EtcdError): void {
  reply.respond(httpStatuses[error.code], rejectionFields(error), streamRejection(error));
}

function rejectionFields({ code, message }: EtcdError): Fields {
  const isUnauthenticated = code === StatusCode.unauthenticated;
  return isUnauthenticated ? [jsonType, ["WWW-Authenticate", message]] : [jsonType];
}
