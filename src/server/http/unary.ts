// One unary call over JSON: converted to the message that gRPC would carry, and answered by the
// same method.

import {
  type StreamedParts,
  singlePartBytesMax,
  type UnaryCall,
  type UnaryMethod,
} from "../../api/call.ts";
import { totalBytes } from "../../base/bytes.ts";
import {
  EtcdError,
  errDeadlineExceeded,
  errMessageTooLarge,
  errResponseBacklog,
  errTooManyRequests,
  StatusCode,
} from "../../base/errors.ts";
import type { CapacityWaiter } from "../../protocol/memory/responseQueue.ts";
import type { MessageDescriptor, MethodDescriptor } from "../../protocol/proto/descriptors.ts";
import type { Deadline, Expiring } from "../grpc/deadlines.ts";
import type { MethodStats } from "../grpc/stats.ts";
import { ChunkedResponse } from "./chunkedResponse.ts";
import type { CallEnvironment } from "./environment.ts";
import { errContextCanceled, rejectRequest } from "./errors.ts";
import { type HttpReply, type HttpRequest, JsonCallMetadata, responseFields } from "./exchange.ts";
import { JsonParts, writeBufferedJson } from "./jsonWriter.ts";

/** The request and the shared parts that a call needs. */
export interface CallParts {
  readonly request: HttpRequest;
  readonly reply: HttpReply;
  readonly messages: MethodDescriptor;
  readonly environment: CallEnvironment;
  readonly stats: MethodStats;
  /** The timeout, if the request has one. */
  readonly timeoutMs: number | undefined;
  readonly utf8: boolean;
}

/** Converts and counts the request message that begins at `from`. */
export function readRequest(parts: CallParts, text: Buffer, from = 0): Buffer | EtcdError {
  const { environment, messages, stats, utf8 } = parts;
  let message: Buffer;
  try {
    message = environment.reader.read(text, messages.request, utf8, from);
  } catch (rejection) {
    if (rejection instanceof EtcdError) return rejection;
    throw rejection;
  }

  const { messageBytesMax } = environment.limits;
  if (message.length > messageBytesMax) return errMessageTooLarge(message.length, messageBytesMax);

  stats.received++;
  environment.stats.receivedBytes += message.length;
  return message;
}

export function callUnary(method: UnaryMethod, parts: CallParts, body: Buffer): void {
  const message = readRequest(parts, body);
  if (message instanceof EtcdError) {
    parts.stats.finish(message.code);
    rejectRequest(parts.reply, message);
  } else {
    new JsonUnaryCall(parts).run(method, message);
  }
}

class JsonUnaryCall extends JsonCallMetadata implements UnaryCall, Expiring {
  readonly #reply: HttpReply;
  readonly #responseType: MessageDescriptor;
  readonly #environment: CallEnvironment;
  readonly #stats: MethodStats;
  readonly #utf8: boolean;
  #deadline: Deadline | undefined;
  #onCancel: (() => void) | undefined;

  constructor({ request, reply, messages, environment, stats, timeoutMs, utf8 }: CallParts) {
    super(request);
    this.#reply = reply;
    this.#responseType = messages.response;
    this.#environment = environment;
    this.#stats = stats;
    this.#utf8 = utf8;
    if (timeoutMs !== undefined) this.#deadline = environment.deadlines.add(timeoutMs, this);
  }

  get responseBytesMax(): number {
    return this.#environment.limits.responseBytesMax;
  }

  get cancelled(): boolean {
    return this.#reply.isOver;
  }

  remainingMs(): number {
    return this.#environment.deadlines.remainingMs(this.#deadline);
  }

  mustWait(bytes: number, waiter: CapacityWaiter): boolean {
    return this.#reply.mustWait?.(bytes, waiter) === true;
  }

  withholdWindow(bytes: number): void {
    this.#reply.withholdWindow?.(bytes);
  }

  onCancel(listener: () => void): void {
    if (this.#reply.isOver) return;
    this.#onCancel = listener;
    this.#reply.listen({
      onDrain: () => {},
      onClose: () => this.#onClose(),
      // End the call: one that waits in a queue, such as for a lock, must not win after its client
      // has left.
      onIdleTimeout: () => this.#abort(errContextCanceled),
    });
  }

  run(method: UnaryMethod, message: Uint8Array): void {
    try {
      if (this.#reply.countCall?.(message.length) === false) this.fail(errTooManyRequests);
      else method(this, message);
    } catch (thrown) {
      if (thrown instanceof EtcdError) {
        this.fail(thrown);
      } else {
        this.#reply.abort();
        this.#environment.onInternalError(thrown);
      }
    }
  }

  respond(message: Uint8Array): void {
    this.#disarm();
    if (this.#reply.isOver) return;

    const bytesMax = this.#environment.limits.bufferedResponseBytesMax;
    const text = writeBufferedJson(message, this.#responseType, { utf8: this.#utf8, bytesMax });
    if (text instanceof EtcdError) {
      this.#reject(text);
      return;
    }

    this.#countResponse(message.length);
    this.#reply.respond(200, responseFields, text);
  }

  respondInParts(parts: readonly Uint8Array[], later?: StreamedParts): void {
    const length = totalBytes(parts);
    if (later === undefined && length < singlePartBytesMax) {
      this.respond(Buffer.concat(parts));
      return;
    }

    this.#disarm();
    if (this.#reply.reserve?.(length + (later?.memoryBytes ?? 0)) === false) {
      this.#reject(errResponseBacklog);
    }
    // This also covers the rejection above.
    if (this.#reply.isOver) {
      later?.close();
      return;
    }

    this.#countResponse(length + (later?.length ?? 0), later);
    const { deadlines, limits } = this.#environment;
    const json = new JsonParts(this.#responseType, this.#utf8);
    const stallMsMax = limits.responseStallMsMax;
    new ChunkedResponse({
      reply: this.#reply,
      json,
      message: parts,
      later,
      deadlines,
      stallMsMax,
    }).start();
  }

  fail(error: EtcdError): void {
    this.#disarm();
    this.#reject(error);
  }

  onDeadline(): void {
    this.#abort(errDeadlineExceeded);
  }

  #abort(error: EtcdError): void {
    const listener = this.#onCancel;
    this.#disarm();
    this.#reject(error);
    listener?.();
  }

  #countResponse(bytes: number, later?: StreamedParts): void {
    this.#stats.sent++;
    if (later === undefined) this.#stats.finish(StatusCode.ok);
    else this.#stats.finishAfter(later);
    this.#environment.stats.sentBytes += bytes;
  }

  #onClose(): void {
    const listener = this.#onCancel;
    if (listener === undefined) return;
    this.#disarm();
    this.#stats.finish(StatusCode.canceled);
    listener();
  }

  #reject(error: EtcdError): void {
    if (this.#reply.isOver) return;
    this.#stats.finish(error.code);
    rejectRequest(this.#reply, error);
  }

  /** Ignores the deadline and the client's disconnection from now on. */
  #disarm(): void {
    this.#onCancel = undefined;
    if (this.#deadline === undefined) return;
    this.#environment.deadlines.remove(this.#deadline);
    this.#deadline = undefined;
  }
}
