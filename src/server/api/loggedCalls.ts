// Wrappers that report the outcome of calls to the access log. The methods use them like the
// original calls.
import { type EtcdError, errCanceled, StatusCode } from "../../base/errors.ts";
import { Reader } from "../../protocol/proto/reader.ts";
import {
  type CallMetadata,
  type StreamCall,
  type StreamHandler,
  type StreamMethod,
  type UnaryCall,
  writeParts,
} from "./call.ts";

/** A logged request. Only the first result counts. */
export interface LoggedRequest {
  onSuccess(message?: Uint8Array): void;
  failed(error: Pick<EtcdError, "code" | "message">): void;
}

export class CallWrapper<Call extends CallMetadata> implements CallMetadata {
  protected readonly call: Call;

  constructor(call: Call) {
    this.call = call;
  }

  metadata(name: string): string | undefined {
    return this.call.metadata(name);
  }

  commonName(): string | undefined {
    return this.call.commonName?.();
  }

  get isOwner(): boolean {
    return this.call.isOwner === true;
  }

  get address(): string {
    return this.call.address ?? "";
  }
}

export class LoggedCall extends CallWrapper<UnaryCall> implements UnaryCall {
  readonly #logged: LoggedRequest;

  constructor(call: UnaryCall, logged: LoggedRequest) {
    super(call);
    this.#logged = logged;
  }

  get responseBytesMax(): number {
    return this.call.responseBytesMax;
  }

  get cancelled(): boolean {
    return this.call.cancelled;
  }

  mustWait(isLong: boolean, read: { onCapacity(): void }): boolean {
    return this.call.mustWait(isLong, read);
  }

  onCancel(listener: () => void): void {
    this.call.onCancel(listener);
  }

  /** Logs the outcome even if the call is cancelled, since the change remains. */
  respond(message: Uint8Array): void {
    this.#logged.onSuccess(message);
    this.call.respond(message);
  }

  respondInParts(parts: readonly Uint8Array[]): void {
    this.#logged.onSuccess(parts[0]);
    this.call.respondInParts(parts);
  }

  fail(error: EtcdError): void {
    this.#logged.failed(error);
    this.call.fail(error);
  }
}

/** Most unanswered requests of one stream. Above this, the oldest is logged without its response. */
const pendingMax = 1_000;

/** undefined if the message does not answer a request. */
export type ResponseStatus = "OK" | Pick<EtcdError, "code" | "message"> | undefined;

export interface StreamLogger {
  /** @returns undefined if the request is not logged. */
  begin(message: Uint8Array): LoggedRequest | undefined;
  statusOf(response: Uint8Array): ResponseStatus;
}

export class LoggedStream extends CallWrapper<StreamCall> implements StreamCall {
  readonly #streamLogger: StreamLogger;
  readonly #logged: LoggedRequest[] = [];

  constructor(call: StreamCall, streamLogger: StreamLogger) {
    super(call);
    this.#streamLogger = streamLogger;
  }

  start(method: StreamMethod): StreamHandler {
    const handler = method(this);
    return {
      onMessage: (message) => {
        if (this.#logged.length >= pendingMax) this.#logged.shift()?.onSuccess();
        const logged = this.#streamLogger.begin(message);
        if (logged !== undefined) this.#logged.push(logged);
        handler.onMessage(message);
      },
      onHalfClose: () => handler.onHalfClose(),
      onDrain: () => handler.onDrain(),
      onCancel: () => {
        this.#endAll(errCanceled);
        handler.onCancel();
      },
    };
  }

  get cancelled(): boolean {
    return this.call.cancelled;
  }

  get backlogBytes(): number {
    return this.call.backlogBytes;
  }

  write(message: Uint8Array): boolean {
    if (this.#logged.length > 0) this.#onResponse(message);
    return this.call.write(message);
  }

  /** Only events come in parts, and they answer no request. */
  writeInParts(parts: readonly Uint8Array[]): boolean {
    return writeParts(this.call, parts);
  }

  end(): void {
    for (const logged of this.#logged.splice(0)) logged.onSuccess();
    this.call.end();
  }

  fail(error: EtcdError): void {
    this.#endAll(error);
    this.call.fail(error);
  }

  #onResponse(message: Uint8Array): void {
    const status = this.#streamLogger.statusOf(message);
    if (status === undefined) return;
    const logged = this.#logged.shift();
    if (status === "OK") logged?.onSuccess(message);
    else logged?.failed(status);
  }

  #endAll(error: EtcdError): void {
    for (const logged of this.#logged.splice(0)) logged.failed(error);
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
  const reader = new Reader(response);
  let [isCreated, isCanceled, reason] = [false, false, ""];
  for (let tag = reader.tag(); tag !== 0 && tag !== eventsTag; tag = reader.tag()) {
    if (tag === 0x18) isCreated = reader.bool();
    else if (tag === 0x20) isCanceled = reader.bool();
    else if (tag === 0x32) reason = reader.string();
    else reader.skip(tag, 0);
  }
  if (!isCreated) return undefined;
  return isCanceled ? { code: StatusCode.canceled, message: reason } : "OK";
}

const eventsTag = 0x5a;
