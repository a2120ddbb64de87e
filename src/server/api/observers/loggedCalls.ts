// Wrappers that report the outcome of calls to the access log. The methods use them like the
// original calls.

import { type EtcdError, StatusCode } from "../../../base/errors.ts";
import { Malformed } from "../../../protocol/proto/reader.ts";
import { decodeWatchHead } from "../../../protocol/proto/watchCodec.ts";
import type { StreamCall, StreamedParts, UnaryCall } from "../call.ts";
import { StreamWrapper, UnaryWrapper } from "../callWrappers.ts";

/** A logged request. Only the first result counts. */
export interface LoggedRequest {
  onSuccess(message?: Uint8Array): void;
  failed(error: Pick<EtcdError, "code" | "message">): void;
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
    this.#logged.failed(error);
    this.call.fail(error);
  }
}

/**
 * Most unanswered requests of one stream. Above this, the oldest is logged without its response.
 */
const pendingMax = 1_000;

/** undefined if the message does not answer a request. */
export type ResponseStatus = "OK" | Pick<EtcdError, "code" | "message"> | undefined;

export interface StreamLogger {
  /** @returns undefined if the request is not logged. */
  begin(message: Uint8Array): LoggedRequest | undefined;
  statusOf(response: Uint8Array): ResponseStatus;
}

/** Only events come in parts, and they answer no request. */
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
    const status = this.#logged.length > 0 ? this.#streamLogger.statusOf(message) : undefined;
    if (status === undefined) return;
    const logged = this.#logged.shift();
    if (status === "OK") logged?.onSuccess(message);
    else logged?.failed(status);
  }

  protected onEnd(error: EtcdError | undefined): void {
    for (const logged of this.#logged.splice(0)) {
      if (error === undefined) logged.onSuccess();
      else logged.failed(error);
    }
  }
}

/** For streams whose first message answers the first request. */
export const plainStreamLogger = (begin: (message: Uint8Array) => LoggedRequest): StreamLogger => ({
  begin,
  statusOf: () => "OK",
});

/** For watches: each request to create one has its own answer, and events may come in between. */
export const watchLogger = (begin: (message: Uint8Array) => LoggedRequest): StreamLogger => ({
  begin: (message) => (message[0] === createTag ? begin(message) : undefined),
  statusOf: watchStatus,
});

const createTag = 0x0a;

function watchStatus(response: Uint8Array): ResponseStatus {
  const head = decodeWatchHead(response);
  if (head instanceof Malformed || !head.created) return undefined;
  return head.canceled ? { code: StatusCode.canceled, message: head.cancelReason } : "OK";
}
