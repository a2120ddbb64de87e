// The gRPC transport of the typed client and the command line. It converts batches of calls to
// HTTP/2 requests and back, so deadlines, failover and streams work as they do over a WebSocket.
import { connect, isIP, type Socket } from "node:net";
import { connect as connectTls } from "node:tls";
import { StatusCode } from "../../base/errors.ts";
import {
  type BatchedCallHead,
  BatchWriter,
  beatMs,
  type CallVisitor,
  messageCostBytes,
  type OpenHead,
  readCalls,
  StreamFlag,
} from "../../protocol/batch/callBatch.ts";
import { type ClientRequest, Http2Client } from "../../protocol/http2/client.ts";
import type { FieldPair } from "../../protocol/http2/responseBlocks.ts";
import { quietTimer, realTime } from "../platform.ts";
import { framed, MessageCollector } from "./grpcMessages.ts";
import type { RawSocket, SocketEvents } from "./socketPort.ts";
import type { TlsOptions } from "./tlsOptions.ts";

const handshakeMsDefault = 5_000;
/** etcd refuses writes if 5,000 of them, from all clients, are not applied yet. */
const callsAtOnceMax = 2_000;
/** The header grpc-timeout has at most eight digits. */
const timeoutDigitsMax = 99_999_999;

interface GrpcDialOptions extends TlsOptions {
  /** A unix socket to dial instead of the URL's host and port. */
  readonly path?: string;
  readonly handshakeTimeoutMs?: number;
}

interface OpenCall {
  readonly request: ClientRequest;
  isHalfClosed: boolean;
  /** Bytes that the reader still accepts; Infinity for a unary call. */
  creditBytes: number;
}

export class GrpcSocket implements RawSocket, CallVisitor {
  readonly #events: SocketEvents;
  readonly #url: URL;
  readonly #socket: Socket;
  readonly #client: Http2Client;
  readonly #responses = new BatchWriter();
  readonly #paths: string[] = [];
  readonly #headers = new Map<string, string>();
  readonly #calls = new Map<number, OpenCall>();
  /** The handshake timeout, and then the ping timer. */
  #timer: { stop(): void };
  #isHeld = true;
  #isOpen = false;
  #isFlushing = false;
  #closeReason = "the server closed the connection";

  /**
   * @param url http or https, with host and port.
   * @throws OpenSSL's errors for invalid certificates.
   */
  constructor(
    url: string,
    events: SocketEvents,
    { handshakeTimeoutMs = handshakeMsDefault, ...options }: GrpcDialOptions = {},
  ) {
    this.#events = events;
    this.#url = new URL(url);
    this.#socket = dial(this.#url, options);
    this.#client = new Http2Client(
      this.#socket,
      () => this.#onSettings(),
      () => this.#onGoAway(),
    );
    this.#timer = quietTimer(
      () => this.#socket.destroy(new Error("the connection attempt timed out")),
      handshakeTimeoutMs,
    );
    this.#socket.on("error", ({ code = "", message }: NodeJS.ErrnoException) => {
      this.#closeReason =
        code in systemErrors ? `${systemErrors[code]} (${code})` : message || code;
    });
    this.#socket.on("close", () => {
      this.#timer.stop();
      this.#flush();
      events.onClose(this.#closeReason, 0);
    });
  }

  /** Takes ownership of the batch. */
  send(batch: Uint8Array): void {
    readCalls(batch, this);
  }

  close(): void {
    this.#socket.destroy();
  }

  hold(isHeld: boolean): void {
    this.#isHeld = isHeld;
    if (!this.#isOpen || this.#socket.destroyed) return;
    if (isHeld) this.#socket.ref();
    else this.#socket.unref();
  }

  callsMax(): number {
    return this.#client.isOpen ? callsAtOnceMax : 0;
  }

  progress(): number {
    return this.#socket.bytesRead;
  }

  onDefine(method: number, path: string): void {
    this.#paths[method] = path;
  }

  onHeader(name: string, value: string): void {
    this.#headers.set(name.toLowerCase(), value);
  }

  onCall({ id, method, timeoutMs }: BatchedCallHead, message: Uint8Array): void {
    const timeout =
      timeoutMs <= timeoutDigitsMax ? `${timeoutMs}m` : `${Math.ceil(timeoutMs / 1_000)}S`;
    this.#request(id, method, [["grpc-timeout", timeout]], Number.POSITIVE_INFINITY);
    this.onMessage(id, message);
    this.onHalfClose(id);
  }

  onOpen({ id, method, creditBytes, flags }: OpenHead): void {
    const requiresLeader = (flags & StreamFlag.requiresLeader) !== 0;
    this.#request(id, method, requiresLeader ? [["hasleader", "true"]] : [], creditBytes);
  }

  onMessage(id: number, message: Uint8Array): void {
    this.#calls.get(id)?.request.write(framed(message));
  }

  onHalfClose(id: number): void {
    const call = this.#calls.get(id);
    if (call === undefined) return;
    call.isHalfClosed = true;
    call.request.end();
  }

  onCredit(id: number, bytes: number): void {
    const call = this.#calls.get(id);
    if (call === undefined) return;
    call.creditBytes += bytes;
    if (call.creditBytes > 0) call.request.wantMore();
  }

  onCancel(id: number): void {
    const call = this.#calls.get(id);
    this.#calls.delete(id);
    call?.request.cancel();
    this.#flushSoon();
  }

  /** Any TCP server accepts the connection, but only an HTTP/2 server sends settings. */
  #onSettings(): void {
    if (this.#isOpen) return;
    this.#isOpen = true;
    this.#timer.stop();
    this.hold(this.#isHeld);
    this.#schedulePing();
    this.#events.onOpen();
  }

  /** The acknowledgements count as progress, so an idle connection does not time out. */
  #schedulePing(): void {
    this.#timer = quietTimer(() => {
      this.#client.ping();
      this.#schedulePing();
    }, beatMs);
  }

  /** Complete requests may finish. Watches and keep-alives end, so that they resume elsewhere. */
  #onGoAway(): void {
    for (const [id, { isHalfClosed }] of this.#calls) {
      if (!isHalfClosed) this.#fail(id, draining);
    }
    this.#flushSoon();
  }

  #request(id: number, method: number, headers: readonly FieldPair[], creditBytes: number): void {
    if (!this.#client.isOpen) {
      this.#fail(id, draining);
      return;
    }
    const fields: FieldPair[] = [
      [":method", "POST"],
      [":scheme", this.#url.protocol.slice(0, -1)],
      [":authority", this.#url.host],
      [":path", this.#paths[method] ?? "/"],
      ["content-type", "application/grpc"],
      ["te", "trailers"],
      ...this.#headers,
      ...headers,
    ];
    const isStream = Number.isFinite(creditBytes);
    const collector = new MessageCollector();
    let response: Uint8Array | undefined;
    let outcome: Outcome | undefined;
    const request = this.#client.request(fields, {
      onHeaders: (received) => {
        outcome = outcomeOf(received) ?? outcome;
      },
      onData: (chunk) => {
        const messages = collector.add(chunk);
        if (messages === undefined) return this.#fail(id, outcome ?? compressed);
        let costBytes = 0;
        for (const message of messages) {
          costBytes += messageCostBytes(message);
          if (isStream) this.#responses.message(id, message);
          else response = message;
        }
        this.onCredit(id, -costBytes);
        this.#flushSoon();
      },
      onClose: () => {
        // If the connection is lost, the channel decides which calls to retry.
        if (!this.#calls.delete(id) || this.#socket.destroyed) return;
        if (outcome?.code !== StatusCode.ok) this.#responses.failure(id, outcome ?? reset);
        else if (isStream) this.#responses.end(id);
        else if (response === undefined) this.#responses.failure(id, noMessage);
        else this.#responses.answer(id, response);
        this.#flushSoon();
      },
    });
    this.#calls.set(id, { request, isHalfClosed: false, creditBytes });
  }

  #fail(id: number, outcome: Outcome): void {
    this.#responses.failure(id, outcome);
    this.onCancel(id);
  }

  #flushSoon(): void {
    if (this.#isFlushing) return;
    this.#isFlushing = true;
    realTime.nextTick(() => this.#flush());
  }

  #flush(): void {
    this.#isFlushing = false;
    if (!this.#responses.isEmpty) this.#events.onBytes(this.#responses.finish());
    if (!this.#client.isOpen && this.#calls.size === 0) this.close();
  }
}

function dial({ protocol, hostname, port }: URL, { path, ...tls }: GrpcDialOptions): Socket {
  const host = hostname.startsWith("[") ? hostname.slice(1, -1) : hostname;
  const isPlain = protocol === "http:";
  const address = path === undefined ? { port: Number(port || (isPlain ? 80 : 443)) } : { path };
  if (isPlain) return connect({ host, ...address, noDelay: true });
  const name = isIP(host) === 0 && { servername: host };
  return connectTls({ host, ...address, ALPNProtocols: ["h2"], ...name, ...tls }).setNoDelay();
}

const systemErrors: Readonly<Record<string, string>> = {
  ECONNREFUSED: "connection refused",
  ECONNRESET: "connection reset by peer",
  EHOSTUNREACH: "no route to host",
  ENOENT: "no such socket",
  ENOTFOUND: "no such host",
};

const draining = { code: StatusCode.unavailable, message: "the connection is draining" };
const reset = { code: StatusCode.unavailable, message: "the stream was reset" };
const compressed = { code: StatusCode.internal, message: "compressed responses are not supported" };
const noMessage = { code: StatusCode.internal, message: "the response contains no message" };

interface Outcome {
  readonly code: StatusCode;
  readonly message: string;
}

/**
 * Maps the HTTP status of a proxy or another server without gRPC to a status code, as the gRPC
 * specification does.
 */
const codesOfHttp: Readonly<Record<number, StatusCode>> = {
  400: StatusCode.internal,
  401: StatusCode.unauthenticated,
  403: StatusCode.permissionDenied,
  404: StatusCode.unimplemented,
  429: StatusCode.unavailable,
  502: StatusCode.unavailable,
  503: StatusCode.unavailable,
  504: StatusCode.unavailable,
};

/** @returns undefined if the headers contain no status. */
function outcomeOf(headers: ReadonlyMap<string, string>): Outcome | undefined {
  const status = headers.get("grpc-status");
  if (typeof status === "string") {
    const text = headers.get("grpc-message");
    return { code: Number(status) as StatusCode, message: decoded(text ?? "") };
  }
  const http = Number(headers.get(":status") ?? 200);
  if (http === 200) return undefined;
  return { code: codesOfHttp[http] ?? StatusCode.unknown, message: `HTTP status ${http}` };
}

function decoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}
