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
  answered(message?: Uint8Array): void;
  failed(error: Pick<EtcdError, "code" | "message">): void;
}

class CallWrapper<Call extends CallMetadata> implements CallMetadata {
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
  readonly #asked: LoggedRequest;

  constructor(call: UnaryCall, asked: LoggedRequest) {
    super(call);
    this.#asked = asked;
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
    this.#asked.answered(message);
    this.call.respond(message);
  }

  respondInParts(parts: readonly Uint8Array[]): void {
    this.#asked.answered(parts[0]);
    this.call.respondInParts(parts);
  }

  fail(error: EtcdError): void {
    this.#asked.failed(error);
    this.call.fail(error);
  }
}

/** Most unanswered requests of one stream. Above this, the oldest is logged without its answer. */
const askedMax = 1_000;

/** undefined if the message does not answer a request. */
export type ResponseStatus = "OK" | Pick<EtcdError, "code" | "message"> | undefined;

export interface StreamLogger {
  /** @returns undefined if the request is not logged. */
  ask(message: Uint8Array): LoggedRequest | undefined;
  statusOf(answer: Uint8Array): ResponseStatus;
}

export class LoggedStream extends CallWrapper<StreamCall> implements StreamCall {
  readonly #streamLogger: StreamLogger;
  readonly #asked: LoggedRequest[] = [];

  constructor(call: StreamCall, streamLogger: StreamLogger) {
    super(call);
    this.#streamLogger = streamLogger;
  }

  start(method: StreamMethod): StreamHandler {
    const handler = method(this);
    return {
      onMessage: (message) => {
        if (this.#asked.length >= askedMax) this.#asked.shift()?.answered();
        const asked = this.#streamLogger.ask(message);
        if (asked !== undefined) this.#asked.push(asked);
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
    if (this.#asked.length > 0) this.#onResponse(message);
    return this.call.write(message);
  }

  /** Only events come in parts, and they answer no request. */
  writeInParts(parts: readonly Uint8Array[]): boolean {
    return writeParts(this.call, parts);
  }

  end(): void {
    for (const asked of this.#asked.splice(0)) asked.answered();
    this.call.end();
  }

  fail(error: EtcdError): void {
    this.#endAll(error);
    this.call.fail(error);
  }

  #onResponse(message: Uint8Array): void {
    const verdict = this.#streamLogger.statusOf(message);
    if (verdict === undefined) return;
    const asked = this.#asked.shift();
    if (verdict === "OK") asked?.answered(message);
    else asked?.failed(verdict);
  }

  #endAll(error: EtcdError): void {
    for (const asked of this.#asked.splice(0)) asked.failed(error);
  }
}

/** For streams whose first message answers the first request. */
export const plainStreamLogger = (ask: (message: Uint8Array) => LoggedRequest): StreamLogger => ({
  ask,
  statusOf: () => "OK",
});

/** For watches: each request to create one has its own answer, and events may come in between. */
export const watchLogger = (ask: (message: Uint8Array) => LoggedRequest): StreamLogger => ({
  ask: (message) => (message[0] === createTag ? ask(message) : undefined),
  statusOf: watchVerdict,
});

const createTag = 0x0a;

function watchVerdict(answer: Uint8Array): ResponseStatus {
  const reader = new Reader(answer);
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
