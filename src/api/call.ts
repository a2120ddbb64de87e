// The interface of a call, as the methods of api/ see it. Each listener implements it, and so do
// callers within the process.
import { totalBytes } from "../base/bytes.ts";
import type { EtcdError } from "../base/errors.ts";
import type { CapacityWaiter } from "../protocol/memory/responseQueue.ts";

export interface CallMetadata {
  /**
   * @param name in lower case.
   * @returns the first value of the header; undefined if it is missing.
   */
  metadata(name: string): string | undefined;
  /** The user in the client's certificate. Calls of the JSON API have none. */
  commonName?(): string | undefined;
  /** Whether the caller is the program that runs the member, which needs no user. */
  readonly isOwner?: boolean;
  /** The client's address as `host:port`. Missing for calls within the process. */
  readonly address?: string;
  /** The same object for all calls of one connection. */
  readonly connection?: object | undefined;
}

/** Size above which a response is sent in parts if the listener would otherwise split it. */
export const singlePartBytesMax = 131_072;

/**
 * The end of a response that is too long to keep in memory. It is read as the client receives it.
 */
export interface StreamedParts {
  /** The total length of all parts, in bytes. */
  readonly length: number;
  /** The memory that reading needs. It counts as an unread response until the last part. */
  readonly memoryBytes: number;
  /**
   * Whether it is the response to a write, whose failure must not promise that it had no effect.
   */
  readonly hasEffect: boolean;

  /** Calls one method of the receiver in a later turn. Request one part at a time. */
  request(receiver: PartReceiver): void;
  /**
   * Calls the listener once, perhaps within the call: without an error if the last part was read.
   */
  onEnd(listener: (error: EtcdError | undefined) => void): void;
  /** Stops reading. The receiver is not called afterwards. */
  close(): void;
}

export interface PartReceiver {
  /** Takes ownership of the part. */
  onPart(part: Uint8Array, isLast: boolean): void;
  /** Called if the response cannot be completed, even while no part is requested. */
  onFailed(error: EtcdError): void;
}

export const sumResponseBytes = (parts: readonly Uint8Array[], later?: StreamedParts): number =>
  totalBytes(parts) + (later?.length ?? 0);

export interface UnaryCall extends CallMetadata {
  /** Size limit of the response. A read that would exceed it can be rejected before it starts. */
  readonly responseBytesMax: number;
  /**
   * True once the client has cancelled the call, its deadline has passed or the connection is lost.
   */
  readonly cancelled: boolean;

  /**
   * Call it before a read starts, and again if its response needs more memory than expected.
   * @param bytes the memory that the response needs until the client has read it.
   * @returns whether the read has to wait. Then `waiter.onCapacity` is called when it can retry,
   * unless the call has ended.
   */
  mustWait(bytes: number, waiter: CapacityWaiter): boolean;
  /** Keeps the request's bytes from the client's flow-control window until the call ends. */
  withholdWindow?(bytes: number): void;
  /** The time until the client's deadline; Infinity without one. */
  remainingMs?(): number;
  /** Called when a write leaves the queue of the write window. Only observed calls need it. */
  onAdmitted?(): void;
  /**
   * Calls back when `cancelled` becomes true, unless the call is already answered or cancelled.
   * Only one listener is supported.
   */
  onCancel(listener: () => void): void;

  /**
   * Sends the only response (protobuf bytes without the gRPC prefix) and ends the call. The bytes
   * are copied or sent before it returns, so the caller may reuse its buffer. Does nothing if the
   * call is cancelled. Call exactly one of respond, respondInParts and fail, once.
   */
  respond(message: Uint8Array): void;
  /**
   * Like `respond`, for a long response in ordered parts. The call takes ownership of them,
   * sends them as fast as the client reads, and releases each after it is sent.
   * @param later follows `parts`. The call must read it to its end or close it, even if it is
   *   cancelled.
   */
  respondInParts(parts: readonly Uint8Array[], later?: StreamedParts): void;
  /** Whether the listener only copies parts out, so that they may be shared and end mid-field. */
  readonly takesSharedParts?: boolean;
  fail(error: EtcdError): void;
}

/**
 * `message` is valid only within the call: copy it to keep it. The method must not throw an
 * EtcdError; use `call.fail`.
 */
export type UnaryMethod = (call: UnaryCall, message: Uint8Array) => void;

/**
 * A server stream or bidirectional stream (Watch, LeaseKeepAlive, Snapshot, Observe, health Watch).
 */
export interface StreamCall extends CallMetadata {
  readonly cancelled: boolean;
  /**
   * Queues one message. The bytes are copied before it returns.
   * @returns false if more bytes are unsent than the stream allows. Then stop until `onDrain`.
   */
  write(message: Uint8Array): boolean;
  /**
   * Like `write`, but without a copy if the listener supports that. Each part consists of whole
   * fields, and must never change.
   * @param laterBytes the rest of the message, which the next calls of this method must write. No
   *   other message may come between. If the call ends before, the client may not receive its
   *   status.
   */
  writeInParts(parts: readonly Uint8Array[], laterBytes: number): boolean;

  /**
   * Call it before a message that can be postponed. If memory is short, it may have to wait for
   * clients to read their responses. Then `sender.onCapacity` is called, unless the call has ended.
   */
  mustPostpone?(bytes: number, sender: { onCapacity(): void }): boolean;
  /** Bytes that are queued and not passed to the socket yet. */
  readonly backlogBytes: number;

  /** Ends the call with status OK. */
  end(): void;
  fail(error: EtcdError): void;
}

/** The receiver of a stream's events, which the stream's method returns. */
export interface StreamHandler {
  /** `message` is valid only within the call. */
  onMessage(message: Uint8Array): void;
  /**
   * Replaces `onMessage` once the stream's token is no longer valid.
   * @returns whether the stream stays open. Without this method it ends with the error.
   */
  onUnauthenticated?(message: Uint8Array, error: EtcdError): boolean;
  /** The client will send no more messages, but can still receive some. */
  onHalfClose(): void;
  onDrain(): void;
  /** The call was ended from outside (reset, deadline, lost connection). Send nothing more. */
  onCancel(): void;
}

export type StreamMethod = (call: StreamCall) => StreamHandler;

/** Maps full paths ("/etcdserverpb.KV/Put") to methods. */
export interface MethodTable {
  readonly unary: ReadonlyMap<string, UnaryMethod>;
  readonly stream: ReadonlyMap<string, StreamMethod>;
}

/** The handler for a stream that has already ended. */
export const noopStreamHandler: StreamHandler = {
  onMessage() {},
  onHalfClose() {},
  onDrain() {},
  onCancel() {},
};

const bearerPrefix = "Bearer ";

export function tokenOf(call: CallMetadata): string | undefined {
  const token = call.metadata("token") ?? call.metadata("authorization");
  return token?.startsWith(bearerPrefix) ? token.slice(bearerPrefix.length) : token;
}

export const hasCredentials = (call: CallMetadata): boolean =>
  call.isOwner === true || tokenOf(call) !== undefined || call.commonName?.() !== undefined;
