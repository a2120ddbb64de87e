// The client's interface to a connection, which may be in the same process or over the network.
import type { EtcdError } from "../../base/errors.ts";
import type { Tracer } from "../observe.ts";

export interface CallOptions {
  /**
   * Milliseconds until an attempt fails with DEADLINE_EXCEEDED. Zero or less expires immediately.
   * Default: the client's `limits.timeoutMsDefault`, which is 30,000 unless it is set.
   */
  readonly timeoutMs?: number;
  /** Aborting it fails the call with CANCELLED. A request that was sent may still take effect. */
  readonly signal?: AbortSignal;
  /**
   * Milliseconds for which a call is repeated if it failed temporarily and had no effect. This
   * applies to reads, and to writes that no member accepted. Each attempt has its own timeout.
   * Default: the client's `retryForMs`.
   */
  readonly retryForMs?: number;
  /**
   * Also repeat a write that may have been applied, because it is idempotent. Default:
   * false.
   */
  readonly repeatable?: boolean;
}

export interface StreamOptions {
  /** Aborting it ends the stream with CANCELLED. */
  readonly signal?: AbortSignal;
  /**
   * End the stream with UNAVAILABLE if its member knows no leader or another member becomes the
   * leader.
   */
  readonly followsLeader?: boolean;
  /** Most unread bytes. The channel has a default. */
  readonly windowBytes?: number;
}

/** Receives the messages of a stream. It is never called within a call of ClientStream. */
export interface StreamReader {
  /** The bytes may be a view of a larger array: copy them to keep them. */
  onMessage(message: Uint8Array): void;
  /**
   * The last call. `error` is undefined if the member has ended the stream successfully, and
   * UNAVAILABLE if the connection was lost.
   */
  onEnd(error: EtcdError | undefined): void;
  /** The member has stopped responding. The stream ends only if another member can take it over. */
  onSilent?(): void;
}

/** The sending side of a stream. Calls after its end have no effect. */
export interface ClientStream {
  /** `message` is copied before the call returns. */
  send(message: Uint8Array): void;
  /** Ends the sending side. The stream can still receive messages. */
  halfClose(): void;
  /** Ends the stream without a call of `onEnd`. */
  cancel(): void;
  /**
   * Pauses this stream but no others. The member may still send as many bytes as the window allows.
   */
  pause(): void;
  resume(): void;
}

/** The user for a cluster with authentication. The client logs in again when its token expires. */
export interface Credentials {
  readonly user: string;
  readonly password: string;
}

/** Options for all calls of a client, however it is connected. */
export interface ClientOptions extends CallRules, Partial<Credentials> {}

export interface CallRules {
  /** Default for calls without an own value; see CallOptions. Default 0: do not repeat calls. */
  readonly retryForMs?: number;
  /** Creates a span for every call: `trace.getTracer("my-service")` of OpenTelemetry's API. */
  readonly tracer?: Tracer;
}

export interface ConnectionEvent {
  /** The member's address, or its id if it runs in this process. */
  readonly member: string;
  readonly kind: "connected" | "lost";
  /** Reason of the loss, if known. */
  readonly reason: string;
  /** @deprecated Use `reason`. */
  readonly why: string;
}

export interface ChannelListener {
  /** Called when the channel was closed, possibly with its cluster. */
  onClose(): void;
  /** Called when a test has advanced the members' clocks. */
  onTimePassed(): Promise<void>;
}

export interface Channel extends CallRules {
  /** True after `close`. */
  readonly closed: boolean;
  /**
   * Makes one call of a gRPC method.
   *
   * @param path for example "/etcdserverpb.KV/Put".
   * @param message protobuf bytes, which are copied before the call returns.
   * @returns protobuf bytes. They may be a view of a larger array, so copy them to keep them.
   * @throws {EtcdError} and no other errors.
   */
  unary(path: string, message: Uint8Array, options?: CallOptions): Promise<Uint8Array>;
  /** Opens a stream to one member. It ends if the connection is lost. Never throws. */
  stream(path: string, reader: StreamReader, options?: StreamOptions): ClientStream;
  /** @returns a function that removes the listener. Missing if the channel has no connections. */
  onConnection?(listener: (event: ConnectionEvent) => void): () => void;
  /**
   * Called if the cluster has refused the token, so that the next call logs in again. Missing if
   * there is no user.
   */
  logInAgain?(): void;
  /** Missing if only the owner closes the channel and no clock is moved. */
  listen?(listener: ChannelListener): void;
  /** Fails all open and later calls. Keeps nothing open that would delay the end of the process. */
  close(): void;
}
