// One HTTP/2 stream as the layer above sees it: it writes a response and requests window. Fields
// without a doc comment belong to connection.ts and sender.ts.

import type { CapacityWaiter } from "../memory/responseQueue.ts";
import type { ByteQueue } from "./byteQueue.ts";
import { type ErrorCode, initialWindowBytes } from "./frames.ts";
import type { RequestHead } from "./requestHead.ts";

/** The client of a connection. */
export interface ConnectionCaller {
  /** Name in the verified certificate; undefined if the listener does not accept it as a user. */
  readonly name: string | undefined;
  readonly address: string;
  /** The socket, for the methods that need the whole certificate. */
  readonly socket?: object;
}

/** The layer above. It checks the head of a request once for many requests with the same head. */
export interface RequestHandler {
  /** @param isSecure whether the connection uses TLS. */
  route(head: RequestHead, isSecure: boolean, caller: ConnectionCaller): Route;
  /** Responds immediately to a request that exceeds the stream limit. */
  reject(head: RequestHead, stream: Http2Stream): void;
  /**
   * Called before the first request of a connection.
   * @param ping sends a PING, whose acknowledgement calls `onPong`.
   */
  connect?(caller: ConnectionCaller, ping: () => void): ConnectionObserver | undefined;
}

export interface ConnectionObserver {
  onPong(): void;
  onClose(): void;
}

export interface Route {
  /**
   * Starts a request; `ended` if it has no body.
   * @returns undefined only if a response was sent.
   */
  open(stream: Http2Stream, ended: boolean): StreamReceiver | undefined;
}

/** The layer above, for one stream. No method is called after the response is complete. */
export interface StreamReceiver {
  /**
   * Delivers body bytes `bytes[from, to)`, possibly none, valid only during the call. If `ended`,
   * the request is complete; otherwise call `stream.expect` before returning.
   */
  onData(bytes: Buffer, from: number, to: number, ended: boolean): void;
  /** The backlog has fallen to the value that `notifyBelow` requested. */
  onDrain(): void;
  /**
   * Bytes that `countUnfinished` has counted are needed for another client: drop them and reject
   * the request.
   */
  onEvicted(): void;
  /** The peer reset the stream, or the connection is gone: nothing more can be sent. */
  onAborted(): void;
}

/** Progress of an incomplete message; both values are 0 between messages. */
export interface PartialMessage {
  /** Bytes in memory. */
  readonly bufferedBytes: number;
  /** Bytes still to come. */
  readonly missingBytes: number;
}

/** The receiving half of the connection as its streams see it. */
export interface StreamHost {
  /** Limit for a queued response. */
  readonly responseBytesMax: number;
  /** What a stream may receive without credit. */
  readonly initialWindowBytes: number;
  reset(stream: Http2Stream, code: ErrorCode): void;
  expect(stream: Http2Stream, unfinished: PartialMessage): void;
  countUnfinished(stream: Http2Stream, bytes: number): boolean;
  settle(stream: Http2Stream): void;
  countCall(stream: Http2Stream, bytes: number): boolean;
  countStreamCall(stream: Http2Stream): boolean;
  withhold(stream: Http2Stream, bytes: number): void;
  mustWait(stream: Http2Stream, bytes: number, waiter: CapacityWaiter): boolean;
}

/** What a stream uses of its connection's `Sender`. */
interface StreamSender {
  reserve(stream: Http2Stream, bytes: number): boolean;
  respond(stream: Http2Stream, prefix: Uint8Array, body: Uint8Array): boolean;
  writeInParts(stream: Http2Stream, prefix: Uint8Array, parts: readonly Uint8Array[]): boolean;
  write(stream: Http2Stream, prefix: Uint8Array, body: Uint8Array): boolean;
  begin(stream: Http2Stream, fields: Uint8Array): void;
  end(stream: Http2Stream, ending: Ending): void;
  discard(stream: Http2Stream): void;
}

/**
 * How a response ends: "default" with the default trailer; "plain" without anything after the body;
 * "fields" with literal fields, and `status` if no head was sent.
 */
export type Ending =
  | { readonly kind: "default" }
  | { readonly kind: "plain" }
  | { readonly kind: "fields"; readonly status: number; readonly fields: Uint8Array };

const defaultEnding: Ending = { kind: "default" };
const plainEnding: Ending = { kind: "plain" };

/** A stream with queued data is `ready` if it has window, and `parked` until it gets some. */
export const Schedule = { none: 0, ready: 1, parked: 2 } as const;
export type Schedule = (typeof Schedule)[keyof typeof Schedule];

export class Http2Stream {
  readonly id: number;
  readonly #host: StreamHost;
  readonly #sender: StreamSender;

  receiver: StreamReceiver | undefined;
  remoteEnded: boolean;
  openedMs = 0;
  receiveWindow = initialWindowBytes;
  bufferedBytes = 0;
  missingBytes = 0;
  creditBytes = 0;
  unfinishedBytes = 0;
  /** Size of its headers if they are unusually long, else 0. */
  headBytes = 0;
  /** What it has taken from the memory for open calls. */
  callBytes = 0;
  isStreamCall = false;
  reservedBytes = 0;
  waitsForWindow = false;
  waitsForCapacity = false;

  /** Window relative to the peer's initial window, which may change while the stream is open. */
  sendCredit = 0;
  headSent = false;
  queue: ByteQueue | undefined;
  ending: Ending | undefined;
  schedule: Schedule = Schedule.none;
  /** The backlog at which `onDrain` is called, or -1 if no call was requested. */
  notifyAtBytes = -1;
  closed = false;
  /** How long the response has had no window, and its backlog at the last check. */
  stalledMs = 0;
  stalledBytes = 0;
  /** Time by the server's clock when the client gives up. */
  readDeadlineMs = Number.POSITIVE_INFINITY;

  constructor(id: number, host: StreamHost, sender: StreamSender, remoteEnded: boolean) {
    this.id = id;
    this.#host = host;
    this.#sender = sender;
    this.remoteEnded = remoteEnded;
  }

  get responseBytesMax(): number {
    return this.#host.responseBytesMax;
  }

  /** What the stream may receive without credit. */
  get initialWindowBytes(): number {
    return this.#host.initialWindowBytes;
  }

  /** Whether the connection has granted credit for the whole of the present message. */
  get hasCredit(): boolean {
    return this.creditBytes > 0;
  }

  /** Bytes written and not yet framed. */
  get backlogBytes(): number {
    return this.queue === undefined ? 0 : this.queue.length;
  }

  /** The memory of its response. */
  get responseBytes(): number {
    return this.backlogBytes + this.reservedBytes;
  }

  /**
   * Counts bytes as unread until the stream closes, for a response that is written in portions.
   * @returns false as `respond` does.
   */
  reserve(bytes: number): boolean {
    return !this.closed && this.#sender.reserve(this, bytes);
  }

  /**
   * Sends a complete response: status 200, a body of `prefix` and `body`, and the default trailer.
   * Copies the bytes.
   * @returns false, without sending anything, if the limit of queued bytes is reached.
   */
  respond(prefix: Uint8Array, body: Uint8Array): boolean {
    return this.closed || this.#sender.respond(this, prefix, body);
  }

  /**
   * Like `respond`, but only `prefix` is copied; the parts of the body must stay unchanged until
   * they are sent.
   */
  respondInParts(prefix: Uint8Array, parts: readonly Uint8Array[]): boolean {
    if (!this.writeInParts(prefix, parts)) return false;
    this.end();
    return true;
  }

  /** Like `respondInParts`, for one message of many. */
  writeInParts(prefix: Uint8Array, parts: readonly Uint8Array[]): boolean {
    return this.closed || this.#sender.writeInParts(this, prefix, parts);
  }

  /** Whether a response of this size must wait until clients have received earlier ones. */
  mustWait(bytes: number, waiter: CapacityWaiter): boolean {
    return !this.closed && this.#host.mustWait(this, bytes, waiter);
  }

  /**
   * Sends a part of the response; copies the bytes.
   * @returns false as `respond` does.
   */
  write(prefix: Uint8Array, body: Uint8Array): boolean {
    return this.closed || this.#sender.write(this, prefix, body);
  }

  /** Sends a custom head. Its `fields` come from `literalFields`, and start with :status. */
  begin(fields: Uint8Array): void {
    if (!this.closed) this.#sender.begin(this, fields);
  }

  /** Ends a response that has a custom head, after queued data and without trailers. */
  finish(): void {
    if (!this.closed) this.#sender.end(this, plainEnding);
  }

  /** Ends with the default trailer, after queued data. */
  end(): void {
    if (!this.closed) this.#sender.end(this, defaultEnding);
  }

  /** Ends with `fields` (see `literalFields`). `status` is used only if nothing was sent before. */
  endWith(fields: Uint8Array, status: number): void {
    if (!this.closed) this.#sender.end(this, { kind: "fields", status, fields });
  }

  /** Drops queued data, so that the end is sent at once. */
  discardBacklog(): void {
    if (!this.closed) this.#sender.discard(this);
  }

  reset(code: ErrorCode): void {
    if (!this.closed) this.#host.reset(this, code);
  }

  /** Requests one `onDrain` call when at most `bytes` are queued. */
  notifyBelow(bytes: number): void {
    this.notifyAtBytes = bytes;
  }

  /** Enlarges the window as far as the present message needs. */
  expect(unfinished: PartialMessage): void {
    if (!this.closed) this.#host.expect(this, unfinished);
  }

  /**
   * Counts stored bytes of an incomplete message.
   * @returns false if the limit is reached, and no other connection holds more.
   */
  countUnfinished(bytes: number): boolean {
    return this.closed || this.#host.countUnfinished(this, bytes);
  }

  /**
   * Counts memory that the call may need until the stream closes, such as its complete request.
   * @returns false if the limit is reached, and no other connection has more.
   */
  countCall(bytes: number): boolean {
    return this.closed || this.#host.countCall(this, bytes);
  }

  /** Like `countCall`, for what a call with streams needs in addition. Call it at most once. */
  countStreamCall(): boolean {
    return this.closed || this.#host.countStreamCall(this);
  }

  /** Counts a complete request as credit until the stream closes, to delay further long ones. */
  withholdWindow(bytes: number): void {
    if (!this.closed && bytes > this.initialWindowBytes) this.#host.withhold(this, bytes);
  }

  /** The message is complete: releases the memory and window that it used. */
  settle(): void {
    if (!this.closed) this.#host.settle(this);
  }
}
