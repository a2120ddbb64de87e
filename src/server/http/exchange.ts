// A request and its response as the HTTP API sees them, for any version of HTTP.

import type { CallMetadata } from "../../api/call.ts";
import type { CapacityWaiter } from "../../protocol/memory/responseQueue.ts";

export interface HttpRequest {
  readonly method: string;
  /** The path that `readTarget` returns. */
  readonly path: string;
  readonly query: URLSearchParams;
  /** Looks up a header by its lower-case name; repeated ones are joined by a comma. */
  header(name: string): string | undefined;
  /** Whether the connection uses TLS, so that no web page of another site can be behind it. */
  readonly isSecure: boolean;
  /** Whether the client was admitted because of its certificate. */
  readonly hasCertificate?: boolean;
  /** Whether the request arrived on an address of `--listen-metrics-urls`. */
  readonly isOnMetricsPort?: boolean;
  /** The client's address; see `addressOf`. */
  readonly address: string;
}

export type Fields = readonly (readonly [name: string, value: string])[];

export interface ReplyEvents {
  readonly onDrain: () => void;
  /** Called if the client disconnects before the end. */
  readonly onClose: () => void;
  /** The client sends nothing more on this connection. It may still read, or have disconnected. */
  readonly onIdleTimeout: () => void;
}

export interface HttpReply {
  /** Whether the call was cancelled or its response is complete. */
  readonly isOver: boolean;
  /** Sends a complete response. Does nothing after the end. */
  respond(status: number, fields: Fields, body: string | Buffer): void;
  /** Starts a response that is sent in parts. */
  begin(status: number, fields: Fields): void;
  /** @returns false if more than the limit is queued: stop until `onDrain`. */
  write(part: string): boolean;
  /** Like `write`, but sends the part with the following `restBytes` or so, if the limits allow. */
  hold?(part: string, restBytes: number): boolean;
  readonly backlogBytes: number;
  end(): void;
  /** Closes early, so that the client notices the incomplete response. */
  abort(): void;
  /** Sets the event handlers, and replaces any earlier ones. */
  listen(events: ReplyEvents): void;

  /** Like `UnaryCall.withholdWindow`; present if the protocol has flow control. */
  withholdWindow?(bytes: number): void;
  /** Like `UnaryCall.mustWait`. */
  mustWait?(bytes: number, waiter: CapacityWaiter): boolean;
  /** Counts memory of the call until the response ends. @returns false if there is not enough. */
  countCall?(bytes: number): boolean;
  /** Like `countCall`, for the memory that the response needs besides the written bytes. */
  reserve?(bytes: number): boolean;
}

export interface HttpLimits {
  /** Time from the first byte of a connection, or of a request, to the end of its headers. */
  readonly headersMsMax: number;
  /** Time from the first byte of a request to its last; not for streams. */
  readonly requestMsMax: number;
  /** Time between two requests of a connection. */
  readonly idleMsMax: number;
  /** Interval for checking these three limits. */
  readonly checkEveryMs: number;

  readonly headerBytesMax: number;
  /** Longest body of a request. */
  readonly bodyBytesMax: number;
  /** Longest request message after conversion to protobuf, as over gRPC. */
  readonly messageBytesMax: number;
  /** Longest response message as protobuf. */
  readonly responseBytesMax: number;
  /** Longest response whose JSON is created at once. Only messages in parts may be longer. */
  readonly bufferedResponseBytesMax: number;

  /** Longest time for which a client may read nothing of its response. */
  readonly responseStallMsMax: number;
  /** Queued bytes of one response above which `write` returns false. */
  readonly streamBacklogBytesMax: number;
  /** Queued bytes at which a client that does not read is disconnected. */
  readonly streamBacklogAbortBytes: number;
  /** Longest message of a stream that is sent as one chunk of HTTP/1.1. */
  readonly chunkBytesMax: number;
}

const kib = 1024;
const mib = 1024 * kib;

export const defaultHttpLimits: HttpLimits = {
  headersMsMax: 10_000,
  requestMsMax: 300_000,
  idleMsMax: 120_000,
  checkEveryMs: 1_000,
  headerBytesMax: mib,
  bodyBytesMax: 4 * mib,
  messageBytesMax: 2 * mib,
  responseBytesMax: 256 * mib,
  bufferedResponseBytesMax: 64 * mib,
  responseStallMsMax: 600_000,
  streamBacklogBytesMax: mib,
  streamBacklogAbortBytes: 64 * mib,
  chunkBytesMax: 16 * mib,
};

export const jsonType = ["Content-Type", "application/json"] as const;
export const plainType: Fields = [
  ["Content-Type", "text/plain; charset=utf-8"],
  ["X-Content-Type-Options", "nosniff"],
];
/** Header fields that grpc-gateway passes on from its inner call. */
export const responseFields: Fields = [
  jsonType,
  ["Grpc-Metadata-Content-Type", "application/grpc"],
];

/** Replaces everything except printable ASCII, so that a header value stays on one line. */
export function headerValue(text: string): string {
  return text.replace(/[^\t -~]/g, " ");
}

const unprefixedHeaders: ReadonlySet<string> = new Set([
  "authorization",
  "traceparent",
  "tracestate",
  "user-agent",
]);

/**
 * Headers as gRPC metadata: `authorization` and the trace context under their own names, others
 * with the prefix `grpc-metadata-`.
 */
export class JsonCallMetadata implements CallMetadata {
  readonly #request: HttpRequest;

  constructor(request: HttpRequest) {
    this.#request = request;
  }

  get address(): string {
    return this.#request.address;
  }

  metadata(name: string): string | undefined {
    const unprefixed = unprefixedHeaders.has(name) ? this.#request.header(name) : undefined;
    return unprefixed ?? this.#request.header(`grpc-metadata-${name}`);
  }
}
