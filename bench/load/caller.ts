// A transport for requests: a connection, or message ports to the members.

/** `reply` is valid only within the call. It is undefined after a failure, which `reason` names. */
export type OnReply = (reply: Uint8Array | undefined, reason: string) => void;

export interface StreamEvents {
  /** `message` is valid only within the call. */
  onMessage(message: Uint8Array): void;
  /** This is the last event of a stream. */
  onEnd(reason: string): void;
}

/** A call with many messages both ways. */
export interface MessageStream {
  /** Queues a message; it leaves at the next flush of the caller, or within a callback. */
  send(message: Uint8Array): void;
  /** Ends the stream at the next flush. */
  cancel?(): void;
}

/** A call that the server has certainly not processed, because it was closing the connection. */
export interface UnprocessedCall {
  readonly path: string;
  readonly message: Uint8Array;
  readonly onReply: OnReply;
  readonly mark: string | undefined;
}

/** The reason with which streams and unprocessed calls end in a graceful shutdown. */
export const gracefulCloseReason = "the server sent GOAWAY with code 0";

export interface Caller {
  /** True once nothing can be called any more. */
  readonly isGone: boolean;
  /** How many calls have waited because the server allows no more concurrent streams. */
  readonly streamWaits?: number;
  /** If set, this receives the unprocessed calls, which would otherwise fail. */
  onUnprocessed?: ((call: UnprocessedCall) => void) | undefined;

  /**
   * Queues a call; it leaves at the next flush, or automatically within a reply's callback.
   * @param mark asks the member to record the call's stages. Only gRPC connections send it.
   */
  call(path: string, message: Uint8Array, onReply: OnReply, mark?: string): void;
  /** @throws if the transport supports only unary calls. */
  stream(path: string, events: StreamEvents): MessageStream;
  flush(): void;
  close(): void;
}

export function countStreamWaits(callers: readonly Caller[]): number {
  return callers.reduce((sum, { streamWaits = 0 }) => sum + streamWaits, 0);
}
