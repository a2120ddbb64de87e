// Streaming calls over HTTP. The body is a sequence of JSON messages; the response has one line for
// each message of the method, or server-sent events if the client accepts them.

import {
  type StreamCall,
  type StreamHandler,
  type StreamMethod,
  singlePartBytesMax,
} from "../../api/call.ts";
import { asBuffer, copyBytes, totalBytes } from "../../base/bytes.ts";
import {
  EtcdError,
  errDeadlineExceeded,
  errMessageTooLarge,
  errResponseTooLarge,
  StatusCode,
} from "../../base/errors.ts";
import { MessageParts } from "../../base/memory/partCompactor.ts";
import type { Deadline, Expiring } from "../grpc/deadlines.ts";
import {
  errBodyBacklog,
  errContextCanceled,
  rejectRequest,
  rejectStream,
  streamRejection,
} from "./errors.ts";
import { type Fields, JsonCallMetadata, responseFields } from "./exchange.ts";
import { scanValue, unexpectedEnd } from "./jsonSyntax.ts";
import { jsonRejection } from "./jsonTokens.ts";
import { JsonParts, writeBufferedJson } from "./jsonWriter.ts";
import { StreamLines } from "./streamLines.ts";
import { type CallParts, readRequest } from "./unary.ts";

export interface StreamParts extends CallParts {
  /** Whether only the client ends the stream. */
  readonly isEndless: boolean;
}

const eventFields: Fields = [
  ["Content-Type", "text/event-stream"],
  ["Cache-Control", "no-store"],
];
const lineFrame = { before: '{"result":', after: "}\n" };
const eventFrame = { before: 'data: {"result":', after: "}\n\n" };
const noBody = Buffer.alloc(0);
/**
 * Each chunk makes the call copy and scan its incomplete message again. If that is longer than
 * this, a turn's chunks are therefore collected up to this length.
 */
const collectedBytesMax = 8_192;
/** The JSON of short events is up to this much longer than their protobuf. */
const textBytesPerByte = 5;

/** Reads the request's body as it arrives. */
export class JsonStreamCall extends JsonCallMetadata implements StreamCall, Expiring {
  readonly #parts: StreamParts;
  readonly #usesServerSentEvents: boolean;
  #handler: StreamHandler | undefined;
  #deadline: Deadline | undefined;
  /** The part of the body that is not a complete message yet. */
  #incompleteMessage: Buffer = noBody;
  /** The greatest length that `#incompleteMessage` has had. It counts as memory of the call. */
  #peakIncompleteBytes = 0;
  /** The chunks behind `#incompleteMessage` that are scanned at the end of the turn. */
  #collected: MessageParts | undefined;
  /** The queue of unconverted messages, which exists only while a long message is sent. */
  #lines: StreamLines | undefined;
  /** The bytes of the last message that `#lines` has not received yet. */
  #laterBytes = 0;
  #endsAfterLines = false;

  #hasStarted = false;
  #messageCount = 0;
  #isEnded = false;
  #cancelled = false;

  constructor(parts: StreamParts) {
    super(parts.request);
    this.#parts = parts;
    const accept = parts.request.header("accept") ?? "";
    this.#usesServerSentEvents = accept.includes("text/event-stream");

    const { timeoutMs, environment } = parts;
    if (timeoutMs !== undefined) this.#deadline = environment.deadlines.add(timeoutMs, this);
  }

  start(method: StreamMethod): void {
    this.#parts.reply.listen({
      onDrain: () => this.onCapacity(),
      onClose: () => this.#cancel(),
      // End a watch, which would otherwise continue without a reader. Streams that end by
      // themselves may finish.
      onIdleTimeout: () => {
        if (this.#parts.isEndless) this.#abort(errContextCanceled);
      },
    });

    this.#guard(() => {
      this.#handler = method(this);
    });
  }

  get cancelled(): boolean {
    return this.#cancelled;
  }

  /** A call has only one waiter, so the method continues by its `onDrain`, after the lines. */
  mustPostpone(bytes: number): boolean {
    return this.#parts.reply.mustWait?.(bytes, this) === true;
  }

  onCapacity(): void {
    if (this.#lines) this.#lines.resume();
    else this.#onDrain();
  }

  get backlogBytes(): number {
    return this.#parts.reply.backlogBytes + (this.#lines?.bytes ?? 0);
  }

  write(message: Uint8Array): boolean {
    if (this.#isEnded) return false;
    if (this.#lines !== undefined) return this.writeInParts([copyBytes(message)], 0);

    const { messages, utf8, environment } = this.#parts;
    const bytesMax = environment.limits.bufferedResponseBytesMax;
    const text = writeBufferedJson(message, messages.response, { utf8, bytesMax });
    if (text instanceof EtcdError) {
      this.#abort(text);
      return false;
    }

    this.#countSent(message.length, true);
    const { before, after } = this.#frame;
    return this.#writeText(before + text + after);
  }

  writeInParts(parts: readonly Uint8Array[], laterBytes: number): boolean {
    if (this.#isEnded) return false;

    const { messages, utf8, environment } = this.#parts;
    const { responseBytesMax } = environment.limits;
    this.#lines ??= new StreamLines({
      newJson: () => new JsonParts(messages.response, utf8),
      frame: this.#frame,
      mustWait: (bytes) => this.mustPostpone(Math.min(bytes, singlePartBytesMax)),
      write: (text) => this.#writeText(text),
      onEmpty: () => this.#onDrain(),
    });
    this.#laterBytes = laterBytes;
    this.#lines.add(parts, laterBytes === 0);

    const { bytes } = this.#lines;
    if (bytes > responseBytesMax) this.#abort(errResponseTooLarge(bytes, responseBytesMax));
    else this.#countSent(totalBytes(parts), laterBytes === 0);
    return laterBytes > 0 && bytes < singlePartBytesMax;
  }

  get #frame(): typeof lineFrame {
    return this.#usesServerSentEvents ? eventFrame : lineFrame;
  }

  #countSent(bytes: number, isComplete: boolean): void {
    if (isComplete) this.#parts.stats.sent++;
    this.#parts.environment.stats.sentBytes += bytes;
  }

  #onDrain(): void {
    if (!this.#lines?.isMidMessage) this.#lines = undefined;
    if (this.#endsAfterLines) this.end();
    else this.#guard(() => this.#handler?.onDrain());
  }

  #writeText(text: string): boolean {
    const { reply, environment } = this.#parts;
    this.#begin();
    // etcd3gw takes each chunk for one message. Readers of server-sent events do not.
    const isHeld = this.#lines?.isMidMessage === true && !this.#usesServerSentEvents;
    const restBytes = textBytesPerByte * (this.#laterBytes + (this.#lines?.bytes ?? 0));
    const hasSpace = isHeld && reply.hold ? reply.hold(text, restBytes) : reply.write(text);

    if (reply.backlogBytes > environment.limits.streamBacklogAbortBytes) {
      reply.abort();
      this.#cancel();
      return false;
    }
    return hasSpace;
  }

  end(): void {
    this.#endsAfterLines = this.#lines !== undefined;
    if (this.#endsAfterLines || !this.#finish()) return;

    this.#parts.stats.finish(StatusCode.ok);
    this.#begin();
    this.#parts.reply.end();
  }

  fail(error: EtcdError): void {
    this.#fail(error, rejectStream);
  }

  /** @param sendErrorResponse sends the error if nothing was sent before. */
  #fail(error: EtcdError, sendErrorResponse: typeof rejectRequest): void {
    if (!this.#finish()) return;
    const { reply, stats } = this.#parts;
    stats.finish(error.code);

    if (!this.#hasStarted) {
      sendErrorResponse(reply, error);
      return;
    }
    // An error cannot be sent in the middle of a message.
    if (this.#lines?.isMidMessage) {
      reply.abort();
      return;
    }

    const line = streamRejection(error);
    reply.write(this.#usesServerSentEvents ? `event: error\ndata: ${line}\n` : line);
    reply.end();
  }

  onDeadline(): void {
    this.#deadline = undefined;
    this.#abort(errDeadlineExceeded);
  }

  /** Handles bytes of the body. `ended` is true for the last ones. */
  onBody(chunk: Buffer, ended: boolean): void {
    if (this.#isEnded) return;

    const isShort = !ended && chunk.length < collectedBytesMax;
    if (!this.#collected && isShort && this.#incompleteMessage.length > collectedBytesMax) {
      this.#collected = new MessageParts();
      setImmediate(() => this.#scanCollected(false));
    }
    if (this.#collected === undefined) {
      this.#scan(chunk, ended);
      return;
    }

    this.#collected.add(chunk);
    if (ended || this.#collected.length >= collectedBytesMax) this.#scanCollected(ended);
  }

  #scanCollected(ended: boolean): void {
    const chunk = this.#collected?.take();
    this.#collected = undefined;
    if (chunk !== undefined) this.#scan(chunk, ended);
  }

  #scan(chunk: Buffer, ended: boolean): void {
    if (this.#isEnded) return;

    this.#incompleteMessage =
      this.#incompleteMessage.length === 0
        ? chunk
        : Buffer.concat([this.#incompleteMessage, chunk]);

    let at = 0;
    while (!this.#isEnded) {
      const scanned = scanValue(this.#incompleteMessage, at);
      if (scanned.kind === "fault") {
        this.#abort(jsonRejection(scanned.reason), rejectRequest);
        return;
      }
      // A number may continue in the next chunk, but no message is a number.
      if (scanned.kind !== "value") break;
      this.#deliverMessage(at);
      at = scanned.end;
    }

    if (this.#isEnded) return;
    this.#incompleteMessage = asBuffer(copyBytes(this.#incompleteMessage.subarray(at)));
    if (ended) this.#onEnd();
    else this.#checkSize();
  }

  #onEnd(): void {
    if (scanValue(this.#incompleteMessage, 0).kind === "cut") {
      this.#abort(jsonRejection(unexpectedEnd), rejectRequest);
    } else {
      // For a method with a single request, an empty body is an empty message.
      const { clientStreaming } = this.#parts.messages;
      this.#guard(() => {
        if (!clientStreaming && this.#messageCount === 0) this.#handler?.onMessage(noBody);
        if (!this.#isEnded) this.#handler?.onHalfClose();
      });
    }
  }

  #checkSize(): void {
    const { bodyBytesMax, messageBytesMax } = this.#parts.environment.limits;
    const { length } = this.#incompleteMessage;
    if (length > bodyBytesMax) {
      this.#abort(errMessageTooLarge(length, messageBytesMax), rejectRequest);
      return;
    }
    if (length <= this.#peakIncompleteBytes) return;

    if (this.#parts.reply.countCall?.(length - this.#peakIncompleteBytes) === false) {
      this.#abort(errBodyBacklog, rejectRequest);
    } else {
      this.#peakIncompleteBytes = length;
    }
  }

  #deliverMessage(at: number): void {
    this.#messageCount++;
    // Without a stream of requests, only the first message counts.
    if (this.#messageCount > 1 && !this.#parts.messages.clientStreaming) return;

    const message = readRequest(this.#parts, this.#incompleteMessage, at);
    if (message instanceof EtcdError) this.#abort(message, rejectRequest);
    else this.#guard(() => this.#handler?.onMessage(message));
  }

  #begin(): void {
    if (this.#hasStarted) return;
    this.#hasStarted = true;
    this.#parts.reply.begin(200, this.#usesServerSentEvents ? eventFields : responseFields);
  }

  // Ends the call on behalf of the method, and notifies it. Invalid requests are handled like those
  // of a unary call.
  #abort(error: EtcdError, sendErrorResponse = rejectStream): void {
    if (this.#isEnded) return;
    this.#fail(error, sendErrorResponse);
    this.#cancelled = true;
    this.#handler?.onCancel();
  }

  #cancel(): void {
    if (!this.#finish()) return;
    this.#parts.stats.finish(StatusCode.canceled);
    this.#cancelled = true;
    this.#guard(() => this.#handler?.onCancel());
  }

  /** Runs code of the method, and ends the call if it throws. */
  #guard(run: () => void): void {
    try {
      run();
    } catch (thrown) {
      if (thrown instanceof EtcdError) {
        this.#abort(thrown);
      } else {
        this.#parts.reply.abort();
        this.#finish();
        this.#parts.environment.onInternalError(thrown);
      }
    }
  }

  /** Marks the call as ended. @returns false if it had already ended. */
  #finish(): boolean {
    if (this.#isEnded) return false;
    this.#isEnded = true;
    this.#lines?.stop();
    if (this.#deadline !== undefined) this.#parts.environment.deadlines.remove(this.#deadline);
    this.#deadline = undefined;
    return true;
  }
}
