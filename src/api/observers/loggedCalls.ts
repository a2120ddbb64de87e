// Wrappers that report the outcome of calls to the access log. The methods use them like the
// original calls.

import { type EtcdError, StatusCode } from "../../base/errors.ts";
import { Malformed } from "../../protocol/proto/reader.ts";
import { decodeWatchHead } from "../../protocol/proto/watchCodec.ts";
import type { StreamCall, StreamedParts, UnaryCall } from "../call.ts";
import { StreamWrapper, UnaryWrapper } from "../callWrappers.ts";

/** A logged request. Only the first result counts. */
export interface LoggedRequest {
  onSuccess(message?: Uint8Array): void;
  onFailure(error: Pick<EtcdError, "code" | "message">): void;
}

export class LoggedCall extends UnaryWrapper {
  readonly #logged: LoggedRequest;

  constructor(call: UnaryCall, logged: LoggedRequest) {
    super(call);
    this.#logged = logged;
  }

  /** Logs the outcome even if the call is cancelled, since the change remains. */
  respond(message: Uint8Array): void {
    this.#logged.onSuccess(message);
    this.call.respond(message);
  }

  respondInParts(parts: readonly Uint8Array[], later?: StreamedParts): void {
    this.#logged.onSuccess(parts[0]);
    this.call.respondInParts(parts, later);
  }

  override fail(error: EtcdError): void {
    this.#logged.onFailure(error);
    this.call.fail(error);
  }
}

/** Above this many pending requests on a stream, the oldest is logged without its response. */
const pendingMax = 1_000;

/** The status is undefined if the message is not the response to a request. */
export type ResponseStatus = "OK" | Pick<EtcdError, "code" | "message"> | undefined;

export interface StreamLogger {
  /** @returns undefined if the request is not logged. */
  begin(message: Uint8Array): LoggedRequest | undefined;
  decodeStatus(response: Uint8Array): ResponseStatus;
}

/** Messages in parts are not inspected, since they are always events and never responses. */
export class LoggedStream extends StreamWrapper {
  readonly #streamLogger: StreamLogger;
  readonly #logged: LoggedRequest[] = [];

  constructor(call: StreamCall, streamLogger: StreamLogger) {
    super(call);
    this.#streamLogger = streamLogger;
  }

  protected onRequest(message: Uint8Array): void {
    if (this.#logged.length >= pendingMax) this.#logged.shift()?.onSuccess();
    const logged = this.#streamLogger.begin(message);
    if (logged !== undefined) this.#logged.push(logged);
  }

  protected onResponse(message: Uint8Array): void {
    const status = this.#logged.length > 0 ? this.#streamLogger.decodeStatus(message) : undefined;
    if (status === undefined) return;
    const logged = this.#logged.shift();
    if (status === "OK") logged?.onSuccess(message);
    else logged?.onFailure(status);
  }

  protected onEnd(error: EtcdError | undefined): void {
    for (const logged of this.#logged.splice(0)) {
      if (error === undefined) logged.onSuccess();
      else logged.onFailure(error);
    }
  }
}

/** The logger for streams whose first message is the response to the first request. */
export const plainStreamLogger = (begin: (message: Uint8Array) => LoggedRequest): StreamLogger => ({
  begin,
  decodeStatus: () => "OK",
});

/** The logger for watches. Each create request has its own response, with events in between. */
export const watchLogger = (begin: (message: Uint8Array) => LoggedRequest): StreamLogger => ({
  begin: (message) => (message[0] === createTag ? begin(message) : undefined),
  decodeStatus: watchStatus,
});

const createTag = 0x0a;

function watchStatus(response: Uint8Array): ResponseStatus {
  const head = decodeWatchHead(response);
  if (head instanceof Malformed || !head.created) return undefined;
  return head.canceled ? { code: StatusCode.canceled, message: head.cancelReason } : "OK";
}
