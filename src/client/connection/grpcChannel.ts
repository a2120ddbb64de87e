// Connects to servers that speak only gRPC, such as etcd. It converts batches of calls to HTTP/2
// requests, and their answers to batches. Deadlines, retries and streams therefore work as with all
// other members.
import {
  type ClientHttp2Session,
  type ClientHttp2Stream,
  connect,
  constants,
  type IncomingHttpHeaders,
} from "node:http2";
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
import { afterTurn, quietTimer } from "../platform.ts";
import { framed, MessageCollector } from "./grpcMessages.ts";
import type { RawSocket, SocketEvents } from "./socketPort.ts";
import type { TlsOptions } from "./tlsOptions.ts";

const handshakeMsMax = 5_000;
/** Most unread bytes, of one stream and of all together. */
const streamWindowBytes = 4 << 20;
const sessionWindowBytes = 32 << 20;
/** Memory limit of the session in MiB. The number of calls is limited elsewhere. */
const sessionMemoryMiB = 1_024;
/** etcd refuses writes if 5,000 of them, from all clients, are not applied yet. */
const callsAtOnceMax = 2_000;
/** The header grpc-timeout has at most eight digits. */
const timeoutDigitsMax = 99_999_999;

interface GrpcDialOptions extends TlsOptions {
  /** A unix socket to dial instead of the URL's host and port. */
  readonly path?: string;
}

interface Open {
  readonly request: ClientHttp2Stream;
  readonly isStream: boolean;
  creditBytes: number;
}

export class GrpcSocket implements RawSocket, CallVisitor {
  readonly #events: SocketEvents;
  readonly #session: ClientHttp2Session;
  readonly #answers = new BatchWriter();
  readonly #paths: string[] = [];
  readonly #headers: Record<string, string> = {};
  readonly #open = new Map<number, Open>();
  #beat: { stop(): void };
  #isHeld = true;
  #isOpen = false;
  #isFlushing = false;
  #isOver = false;
  #socket: { destroy(): void } | undefined;
  #why = "the connection was lost";

  /** @param url http or https, with host and port. */
  constructor(url: string, events: SocketEvents, options: GrpcDialOptions = {}) {
    this.#events = events;
    this.#session = connect(new URL(url).origin, {
      ...options,
      maxSessionMemory: sessionMemoryMiB,
      settings: { initialWindowSize: streamWindowBytes, enablePush: false },
    });
    this.#beat = quietTimer(() => {
      this.#why = "no answer in time";
      this.close();
    }, handshakeMsMax);
    // Wait for the settings, which only an HTTP/2 server sends.
    this.#session.once("remoteSettings", () => this.#onOpen());
    this.#session.on("error", (error: Error) => {
      this.#why = error.message || String(error);
    });
    this.#session.on("goaway", () => this.#leave());
    this.#session.on("close", () => this.#end());
    // With TLS 1.3, a server reports a missing client certificate after the handshake. The session
    // neither reports this error nor ends.
    this.#session.on("connect", (_session, socket) => {
      this.#socket = socket;
      socket.on("error", (error: Error) => {
        this.#why = error.message;
        this.close();
      });
    });
  }

  /** Takes ownership of the batch. */
  send(batch: Uint8Array): void {
    readCalls(batch, this);
  }

  close(): void {
    this.#session.destroy();
    this.#socket?.destroy();
    // Call it later, as DialSocket requires.
    queueMicrotask(() => this.#end());
  }

  #end(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#beat.stop();
    this.#events.onClose(this.#why, 0);
  }

  hold(isHeld: boolean): void {
    this.#isHeld = isHeld;
    if (!this.#isOpen || this.#session.destroyed) return;
    if (isHeld) this.#session.ref();
    else this.#session.unref();
  }

  callsMax(): number {
    return callsAtOnceMax;
  }

  progress(): number {
    return this.#session.destroyed ? 0 : (this.#session.socket?.bytesRead ?? 0);
  }

  onDefine(method: number, path: string): void {
    this.#paths[method] = path;
  }

  onHeader(name: string, value: string): void {
    this.#headers[name.toLowerCase()] = value;
  }

  onCall({ id, method, timeoutMs }: BatchedCallHead, message: Uint8Array): void {
    const timeout =
      timeoutMs <= timeoutDigitsMax ? `${timeoutMs}m` : `${Math.ceil(timeoutMs / 1_000)}S`;
    const request = this.#request(id, method, { "grpc-timeout": timeout });
    if (request === undefined) return;
    this.#open.set(id, { request, isStream: false, creditBytes: 0 });
    request.end(framed(message));
  }

  onOpen({ id, method, creditBytes, flags }: OpenHead): void {
    const requiresLeader = (flags & StreamFlag.requiresLeader) !== 0;
    const request = this.#request(id, method, requiresLeader ? { hasleader: "true" } : {});
    if (request !== undefined) this.#open.set(id, { request, isStream: true, creditBytes });
  }

  onMessage(id: number, message: Uint8Array): void {
    this.#open.get(id)?.request.write(framed(message));
  }

  onHalfClose(id: number): void {
    this.#open.get(id)?.request.end();
  }

  onCredit(id: number, bytes: number): void {
    const open = this.#open.get(id);
    if (open === undefined) return;
    open.creditBytes += bytes;
    if (open.creditBytes > 0) open.request.resume();
  }

  onCancel(id: number): void {
    const open = this.#open.get(id);
    this.#open.delete(id);
    open?.request.close(constants.NGHTTP2_CANCEL);
  }

  #onOpen(): void {
    this.#beat.stop();
    this.#session.setLocalWindowSize(sessionWindowBytes);
    this.#isOpen = true;
    this.hold(this.#isHeld);
    this.#armBeat();
    this.#events.onOpen();
  }

  /** Sends a ping after each interval. The answer shows that an idle member is still there. */
  #armBeat(): void {
    this.#beat = quietTimer(() => {
      if (this.#session.destroyed) return;
      this.#session.ping((error) => {
        if (error === null) this.#events.onBytes(new Uint8Array());
      });
      this.#armBeat();
    }, beatMs);
  }

  /**
   * The member accepts no new requests. Calls in progress are still answered; streams end, so that
   * they are opened again elsewhere.
   */
  #leave(): void {
    this.#why = "the member said goodbye";
    for (const [id, { isStream }] of [...this.#open]) {
      if (isStream) this.#fail(id, StatusCode.unavailable, this.#why);
    }
    this.#session.close();
  }

  #request(
    id: number,
    method: number,
    headers: Record<string, string>,
  ): ClientHttp2Stream | undefined {
    if (this.#session.closed || this.#session.destroyed) {
      this.#fail(id, StatusCode.unavailable, this.#why);
      return undefined;
    }
    const request = this.#session.request({
      ...this.#headers,
      ...headers,
      ":method": "POST",
      ":path": this.#paths[method] ?? "/",
      "content-type": "application/grpc",
      te: "trailers",
    });
    const collector = new MessageCollector();
    let last: Uint8Array | undefined;
    let outcome: Outcome | undefined;
    const onHeaders = (heads: IncomingHttpHeaders): void => {
      outcome = outcomeOf(heads) ?? outcome;
    };
    request.on("response", onHeaders);
    request.on("trailers", onHeaders);
    request.on("data", (chunk: Buffer) => {
      const messages = collector.add(chunk);
      if (messages === undefined) {
        this.#fail(id, StatusCode.internal, "the answer is compressed");
        return;
      }
      for (const message of messages) {
        if (this.#open.get(id)?.isStream === true) this.#tell(id, message);
        else last = message;
      }
    });
    // "close" reports the result.
    request.on("error", () => {});
    request.on("close", () => {
      // All calls of a lost connection fail. The channel decides which ones to repeat.
      if (this.#session.destroyed && outcome === undefined) return;
      this.#settle(id, outcome ?? outcomeOfReset(request.rstCode), last);
    });
    return request;
  }

  #tell(id: number, message: Uint8Array): void {
    const open = this.#open.get(id);
    if (open === undefined) return;
    open.creditBytes -= messageCostBytes(message);
    if (open.creditBytes <= 0) open.request.pause();
    this.#answers.message(id, message);
    this.#flushSoon();
  }

  #settle(id: number, { code, message }: Outcome, answer: Uint8Array | undefined): void {
    const open = this.#open.get(id);
    if (open === undefined) return;
    if (code !== StatusCode.ok) this.#fail(id, code, message);
    else if (open.isStream) this.#answers.end(id);
    else if (answer !== undefined) this.#answers.answer(id, answer);
    else this.#fail(id, StatusCode.internal, "the answer has no message");
    this.#open.delete(id);
    this.#flushSoon();
  }

  #fail(id: number, code: StatusCode, message: string): void {
    this.#answers.failure(id, { code, message });
    this.#flushSoon();
    this.onCancel(id);
  }

  #flushSoon(): void {
    if (this.#isFlushing) return;
    this.#isFlushing = true;
    afterTurn(() => {
      this.#isFlushing = false;
      if (!this.#answers.isEmpty) this.#events.onBytes(this.#answers.finish());
    });
  }
}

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
function outcomeOf(headers: IncomingHttpHeaders): Outcome | undefined {
  const status = headers["grpc-status"];
  if (typeof status === "string") {
    const text = headers["grpc-message"];
    return { code: Number(status) as StatusCode, message: decoded(String(text ?? "")) };
  }
  const http = Number(headers[":status"] ?? 200);
  if (http === 200) return undefined;
  return { code: codesOfHttp[http] ?? StatusCode.unknown, message: `HTTP status ${http}` };
}

function outcomeOfReset(code: number | undefined): Outcome {
  const isRefused = code === constants.NGHTTP2_REFUSED_STREAM;
  const message = isRefused ? "the member refused the stream" : "the stream was reset";
  return { code: StatusCode.unavailable, message };
}

function decoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}
