// HTTP/1.1 for the HTTP API: node:http on sockets whose protocol the listener has detected.

import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import { Socket } from "node:net";
import { type Duplex, Readable } from "node:stream";
import { addressOf } from "../../base/addressOf.ts";
import { joinStreams } from "../../net/joinStreams.ts";
import { immediateBytesMax } from "../../protocol/http2/limits.ts";
import type { CapacityWaiter } from "../../protocol/memory/responseQueue.ts";
import { certificateUsers } from "../tls/clientCertificate.ts";
import { corsFields, disallowedHost, hasDisallowedOrigin } from "./access.ts";
import { badRequest } from "./errors.ts";
import {
  type Fields,
  type HttpLimits,
  type HttpReply,
  type HttpRequest,
  headerValue,
  type ReplyEvents,
} from "./exchange.ts";
import { JsonSockets } from "./jsonSockets.ts";
import { compactUnreadBody, RequestBodies } from "./requestBodies.ts";
import { readTarget } from "./requestTarget.ts";
import type { HttpApi } from "./server.ts";
import type { SocketMemories, SocketMemory } from "./socketMemory.ts";
import { forSocket, SocketReply } from "./socketReply.ts";

export type UpgradeHandler = (request: IncomingMessage, socket: Duplex, head: Buffer) => void;

export interface Http1Options {
  readonly httpApi: HttpApi;
  /**
   * Handlers of WebSocket upgrades by path, besides the calls. Other upgrade requests are ignored
   * (RFC 9110, 7.8).
   */
  readonly upgrades: ReadonlyMap<string, UpgradeHandler>;
  readonly memory: SocketMemories;
}

/** Number of waiting pipelined requests above which their socket is not read. */
const pipelinedMax = 64;

/** During a shutdown, idle connections are closed at this interval. */
const closeIdleEveryMs = 20;

/**
 * Node consumes the body of a request that it upgrades, so `#onUpgrade` could not have it parsed
 * again. It serves such a request normally instead, but drops requests that were pipelined directly
 * behind it.
 */
const noUpgradeWithBody = {
  shouldUpgradeCallback: ({ headers }: IncomingMessage): boolean =>
    headers["transfer-encoding"] === undefined && Number(headers["content-length"] ?? 0) === 0,
};

const tunnelRejection =
  "HTTP/1.1 404 Not Found\r\nconnection: close\r\n" +
  "content-type: text/plain; charset=utf-8\r\ncontent-length: 19\r\n\r\n404 page not found\n";

export class Http1Server {
  readonly #httpApi: HttpApi;
  readonly #upgrades: ReadonlyMap<string, UpgradeHandler>;
  readonly #jsonSockets: JsonSockets;
  readonly #server: Server;
  readonly #bodies: RequestBodies;
  readonly #memory: SocketMemories;

  readonly #sockets = new Set<Socket>();
  readonly #upgraded = new WeakSet<Duplex>();
  /** The last request's reply on each socket, until it is complete. */
  readonly #lastReplies = new WeakMap<Duplex, ServerResponse>();
  /** Number of pipelined requests on each socket that wait for an earlier response. */
  readonly #waiting = new WeakMap<Duplex, number>();
  /** Sockets that serve only metrics and health. */
  readonly #metricsOnlySockets = new WeakSet<Duplex>();
  /** Sockets that are closed after their first response. */
  readonly #singleUseSockets = new WeakSet<Duplex>();
  /** This callback is set when the shutdown begins. */
  #onEmpty: (() => void) | undefined;

  constructor({ httpApi, upgrades, memory }: Http1Options) {
    const { limits } = httpApi;
    this.#httpApi = httpApi;
    this.#upgrades = upgrades;
    this.#jsonSockets = new JsonSockets(httpApi, memory);
    this.#memory = memory;
    this.#bodies = new RequestBodies(limits, memory.shared);

    this.#server = createServer({
      headersTimeout: limits.headersMsMax,
      // The client of a stream may send requests for as long as the stream is open.
      requestTimeout: 0,
      keepAliveTimeout: limits.idleMsMax,
      connectionsCheckingInterval: limits.checkEveryMs,
      maxHeaderSize: limits.headerBytesMax,
      noDelay: true,
      ...noUpgradeWithBody,
    });
    // A client that has sent everything may still wait for its response.
    Object.assign(this.#server, { httpAllowHalfOpen: true });

    this.#server.on("request", (request, response) => this.#onRequest(request, response));
    this.#server.on("checkExpectation", (request, response) => {
      // Some libraries send an empty `Expect` header to turn off `100-continue`.
      if (request.headers.expect === "") this.#onRequest(request, response);
      else response.writeHead(417).end();
    });
    this.#server.on("upgrade", (request: IncomingMessage, socket: Duplex, head: Buffer) =>
      this.#onUpgrade(request, socket, head),
    );
    this.#server.on("connect", (_request: IncomingMessage, socket: Duplex) => {
      socket.on("error", () => socket.destroy());
      socket.end(tunnelRejection, () => socket.destroy());
    });
    this.#server.on("clientError", (_error, socket) => this.#onBadRequest(socket));

    // The server never listens itself; this event starts its checks of time limits.
    this.#server.emit("listening");
  }

  /** Whether a WebSocket's client may still be reading. It confirms the end by closing. */
  get hasOutputInTransit(): boolean {
    return [...this.#sockets].some(
      (socket) => this.#upgraded.has(socket) && socket.bytesWritten > immediateBytesMax,
    );
  }

  /**
   * Serves HTTP/1 on the paused socket; `first` was already read from it.
   *
   * @param options.pagesOnly serve only metrics and health.
   * @param options.isSingleUse close the connection after one response.
   */
  accept(socket: Socket, first: Buffer, { pagesOnly = false, isSingleUse = false } = {}): void {
    if (this.#onEmpty !== undefined) {
      socket.destroy();
      return;
    }

    this.#sockets.add(socket);
    socket.once("close", () => {
      this.#sockets.delete(socket);
      if (this.#sockets.size === 0) this.#onEmpty?.();
    });

    if (pagesOnly) this.#metricsOnlySockets.add(socket);
    if (isSingleUse) this.#singleUseSockets.add(socket);
    this.#passToHttpServer(socket, first);
  }

  #passToHttpServer(socket: Duplex, first: Buffer): void {
    if (socket.readableEnded) {
      // An ended stream accepts no `unshift`.
      const readable = Readable.from([first], { objectMode: false });
      this.#server.emit("connection", joinStreams({ readable, writable: socket }));
      return;
    }

    if (first.length > 0) socket.unshift(first);
    // Remove the time limit between two requests.
    if (socket instanceof Socket) socket.setTimeout(0);
    this.#server.emit("connection", socket);
    socket.resume();
  }

  /** Lets open requests finish for at most `graceMs`; resolves when all connections are closed. */
  async close(graceMs: number): Promise<void> {
    const allClosed = new Promise<void>((resolve) => {
      this.#onEmpty = resolve;
    });

    this.#jsonSockets.goAway();
    this.#closeIdle();
    const idleTimer = setInterval(() => this.#closeIdle(), closeIdleEveryMs);
    const timer = setTimeout(() => {
      for (const socket of [...this.#sockets]) socket.destroy();
    }, graceMs);

    if (this.#sockets.size > 0) await allClosed;
    clearInterval(idleTimer);
    clearTimeout(timer);
    // This reports that the server never listened, but first stops its checks of time limits.
    this.#server.close(() => {});
  }

  // Node regards a connection as idle when its response has ended, even if most of it is unsent.
  #closeIdle(): void {
    if (this.#sockets.values().every(({ writableLength }) => writableLength === 0)) {
      this.#server.closeIdleConnections();
    }
  }

  // Node has released the socket, whatever protocol the client requested.
  #onUpgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    const httpRequest = new Http1Request(request);
    const isForbidden =
      disallowedHost(httpRequest, this.#httpApi.access) !== undefined ||
      this.#metricsOnlySockets.has(socket);
    const isWebSocket = request.headers.upgrade?.toLowerCase() === "websocket";
    const handler =
      isForbidden || !isWebSocket ? undefined : this.#selectUpgradeHandler(httpRequest);

    const destroySocket = (): void => {
      socket.destroy();
    };
    socket.on("error", destroySocket);
    this.#afterPendingResponses(socket, () => {
      if (handler !== undefined) {
        this.#upgraded.add(socket);
        handler(request, socket, head);
        return;
      }

      // Decline the upgrade, and have the request parsed again as an ordinary one.
      socket.off("error", destroySocket);
      this.#passToHttpServer(socket, Buffer.concat([headWithoutUpgrade(request), head]));
    });
  }

  #selectUpgradeHandler(httpRequest: HttpRequest): UpgradeHandler | undefined {
    if (!this.#httpApi.isCall(httpRequest.path)) return this.#upgrades.get(httpRequest.path);
    if (hasDisallowedOrigin(httpRequest, this.#httpApi.access)) return undefined;
    return (request, socket, head) => this.#jsonSockets.accept(httpRequest, request, socket, head);
  }

  /** Calls `run` after all earlier requests on the socket were answered. */
  #afterPendingResponses(socket: Duplex, run: () => void): void {
    const lastResponse = this.#lastReplies.get(socket);
    if (lastResponse === undefined) {
      run();
      return;
    }

    lastResponse.once("close", () => {
      if (!socket.destroyed) run();
    });
  }

  #onRequest(incoming: IncomingMessage, response: ServerResponse): void {
    const { socket } = incoming;
    if (this.#onEmpty !== undefined || this.#singleUseSockets.has(socket)) {
      response.shouldKeepAlive = false;
    }

    this.#lastReplies.set(socket, response);
    response.once("close", () => {
      if (this.#lastReplies.get(socket) === response) this.#lastReplies.delete(socket);
    });

    if (response.socket === null) this.#enqueue(incoming, response);
    else this.#serve(incoming, response);
  }

  // Node emits pipelined requests at once. They must run in order, so that a read sees the write
  // before it. Node assigns the socket to a response when the previous one is complete.
  #enqueue(incoming: IncomingMessage, response: ServerResponse): void {
    const { socket } = incoming;
    const waitingCount = (): number => this.#waiting.get(socket) ?? 0;
    const pauseIfFull = (): void => {
      if (waitingCount() > pipelinedMax) socket.pause();
    };

    // Node resumes the socket after each request that it parses.
    if (!this.#waiting.has(socket)) socket.on("resume", pauseIfFull);
    this.#waiting.set(socket, waitingCount() + 1);
    pauseIfFull();
    compactUnreadBody(incoming);

    response.once("socket", () => {
      this.#waiting.set(socket, waitingCount() - 1);
      if (waitingCount() === pipelinedMax) socket.resume();
      // A response must not end while Node is still assigning its socket.
      queueMicrotask(() => this.#serve(incoming, response));
    });
  }

  #serve(incoming: IncomingMessage, response: ServerResponse): void {
    const { socket } = incoming;
    const isOnMetricsPort =
      this.#metricsOnlySockets.has(socket) && !this.#singleUseSockets.has(socket);
    const request = new Http1Request(incoming, isOnMetricsPort);
    const { access, limits } = this.#httpApi;
    const memory = this.#memory.of(socket);
    const reply = new Http1Reply(response, corsFields(request, access), limits, memory);

    // A client port states the version even while the member waits for its data.
    const isVersion = request.path === "/version" && this.#singleUseSockets.has(socket);
    const isHidden =
      this.#metricsOnlySockets.has(socket) && !isHealthOrMetricsPath(request.path) && !isVersion;
    const consumer = isHidden
      ? this.#httpApi.notFound(reply)
      : this.#httpApi.handle(request, reply);

    if (consumer.kind !== "parts") this.#limitBodyTime(incoming);
    if (consumer.kind === "none") {
      incoming.resume();
    } else if (consumer.kind === "buffered") {
      this.#bodies.read(incoming, response, reply, consumer.onBody);
    } else {
      incoming.on("data", (chunk: Buffer) => consumer.onPart(chunk, false));
      incoming.on("end", () => consumer.onPart(noBytes, true));
    }
  }

  #limitBodyTime(incoming: IncomingMessage): void {
    const onLate = (): void => {
      if (!incoming.complete) this.#onBadRequest(incoming.socket);
    };
    // If the response came before the end of the request, `close` may never be emitted.
    const timer = setTimeout(onLate, this.#httpApi.limits.requestMsMax).unref();
    incoming.once("close", () => clearTimeout(timer));
  }

  // Handles an invalid or incomplete request. Nothing more is read, but earlier requests still get
  // their responses.
  #onBadRequest(socket: Duplex): void {
    const lastResponse = this.#lastReplies.get(socket);
    const isMidResponse = lastResponse?.headersSent === true && !lastResponse.writableEnded;
    socket.pause();

    if (!socket.writable || isMidResponse) {
      socket.destroy();
    } else if (lastResponse?.req.complete === false) {
      // Answer in order, with the same text as `badRequest`.
      lastResponse.sendDate = false;
      lastResponse.writeHead(400, ["connection", "close", "content-length", "0"]).end();
    } else {
      this.#afterPendingResponses(socket, () => socket.end(badRequest, () => socket.destroy()));
    }
  }
}

function isHealthOrMetricsPath(path: string): boolean {
  return /^\/(metrics$|health$|livez|readyz)/.test(path);
}

/** The original head without the upgrade field. */
function headWithoutUpgrade({ method, url, httpVersion, rawHeaders }: IncomingMessage): Buffer {
  let text = `${method} ${url} HTTP/${httpVersion}\r\n`;
  for (let i = 0; i < rawHeaders.length; i += 2) {
    if (rawHeaders[i]?.toLowerCase() !== "upgrade") {
      text += `${rawHeaders[i]}: ${rawHeaders[i + 1]}\r\n`;
    }
  }
  return Buffer.from(`${text}\r\n`, "latin1");
}

const noBytes = Buffer.alloc(0);

class Http1Request implements HttpRequest {
  readonly #incoming: IncomingMessage;
  readonly #host: string | undefined;
  readonly method: string;
  readonly path: string;
  readonly query: URLSearchParams;
  readonly isOnMetricsPort: boolean;

  constructor(incoming: IncomingMessage, isOnMetricsPort = false) {
    const { path, query, host } = readTarget(incoming.url ?? "/");
    this.#incoming = incoming;
    this.#host = host;
    this.method = incoming.method ?? "GET";
    this.path = path;
    this.query = query;
    this.isOnMetricsPort = isOnMetricsPort;
  }

  get isSecure(): boolean {
    return "encrypted" in this.#incoming.socket;
  }

  get hasCertificate(): boolean {
    return certificateUsers.has(this.#incoming.socket);
  }

  get address(): string {
    return addressOf(this.#incoming.socket);
  }

  header(name: string): string | undefined {
    if (name === "host" && this.#host !== undefined) return this.#host;
    const value = this.#incoming.headers[name];
    return typeof value === "string" ? value : value?.join(", ");
  }
}

/**
 * A chunk reserves up to this much for its rest. Otherwise, many streams could each hold a part, and
 * none complete its chunk.
 */
const aheadBytesMax = 1 << 20;

class Http1Reply extends SocketReply implements HttpReply {
  readonly #response: ServerResponse;
  readonly #socket: Duplex;
  readonly #commonHeaders: Fields;
  readonly #limits: HttpLimits;
  readonly #memory: SocketMemory;
  /** The start of the next chunk. */
  #held: { parts: Buffer[]; bytes: number; reservedBytes: number } | undefined;
  /** Whether a part of the current message was sent, so that holding the rest would be useless. */
  #isSplit = false;
  /** Whether `write` has returned false, and `onDrain` is still to come. */
  #isFull = false;
  #events: ReplyEvents | undefined;

  constructor(
    response: ServerResponse,
    commonHeaders: Fields,
    limits: HttpLimits,
    memory: SocketMemory,
  ) {
    super(memory);
    response.once("close", () => this.releaseMemory());
    this.#response = response;
    this.#socket = response.req.socket;
    this.#commonHeaders = commonHeaders;
    this.#limits = limits;
    this.#memory = memory;
  }

  get isOver(): boolean {
    return this.#response.writableEnded || this.#response.destroyed;
  }

  respond(status: number, fields: Fields, body: string | Buffer): void {
    if (this.isOver) return;

    const length = Buffer.byteLength(body);
    const head: string[] = [];
    for (const [name, value] of this.#commonHeaders) head.push(name, value);
    for (const [name, value] of fields) head.push(name, headerValue(value));
    head.push("Content-Length", `${length}`);

    this.#response.writeHead(status, head).end(forSocket(body));
    this.countOutput();
  }

  begin(status: number, fields: Fields): void {
    if (this.isOver) return;
    const head: string[] = [];
    for (const [name, value] of [...this.#commonHeaders, ...fields]) {
      head.push(name, headerValue(value));
    }
    this.#response.writeHead(status, head).flushHeaders();
  }

  write(part: string): boolean {
    if (this.isOver) return false;
    this.#isSplit = false;
    this.#corkUntilNextTick();
    this.#response.write(this.#takeChunk(part), () => this.#onSent());
    this.countOutput();
    this.#isFull ||= this.backlogBytes > this.#limits.streamBacklogBytesMax;
    return !this.#isFull;
  }

  // If the socket is not corked, newer versions of Node cork the response instead. That would join
  // the messages of a tick into one chunk, and keep them where `SocketMemory` does not count them.
  #corkUntilNextTick(): void {
    const socket = this.#socket;
    if (socket.writableCorked > 0) return;
    socket.cork();
    process.nextTick(() => socket.uncork());
  }

  hold(part: string, restBytes: number): boolean {
    const { chunkBytesMax } = this.#limits;
    const held = this.#held ?? { parts: [], bytes: 0, reservedBytes: 0 };
    const bytes = held.bytes + Buffer.byteLength(part);
    const wantedBytes = Math.min(chunkBytesMax, bytes + Math.min(restBytes, aheadBytesMax));
    const moreBytes = Math.max(0, wantedBytes - held.reservedBytes);

    const mayHold = !this.isOver && !this.#isSplit && bytes <= chunkBytesMax;
    if (!mayHold || (moreBytes > 0 && !this.#memory.tryReserve(moreBytes))) {
      const hasSpace = this.write(part);
      this.#isSplit = true;
      return hasSpace;
    }

    held.parts.push(Buffer.from(part));
    this.#held = { parts: held.parts, bytes, reservedBytes: held.reservedBytes + moreBytes };
    return !this.#isFull;
  }

  #takeChunk(lastPart: string): string | Buffer {
    const held = this.#held;
    if (held === undefined) return forSocket(lastPart);

    this.#held = undefined;
    this.reserve(0);
    return Buffer.concat([...held.parts, Buffer.from(lastPart)]);
  }

  /** Held parts are released only if their message continues, so it must not wait for them. */
  override mustWait(bytes: number, waiter: CapacityWaiter): boolean {
    return this.#held === undefined && super.mustWait(bytes, waiter);
  }

  // Node emits `drain` only after its own threshold was exceeded, which can be higher than ours.
  #onSent(): void {
    this.countOutput();
    if (!this.#isFull || this.isOver || this.#socket.destroyed) return;
    if (this.backlogBytes > this.#limits.streamBacklogBytesMax / 2) return;
    this.#isFull = false;
    this.#events?.onDrain();
  }

  get backlogBytes(): number {
    return this.#response.writableLength;
  }

  end(): void {
    this.#response.end();
  }

  abort(): void {
    this.#response.destroy();
  }

  listen(events: ReplyEvents): void {
    const isListening = this.#events !== undefined;
    this.#events = events;
    if (isListening) return;

    const socket = this.#socket;
    const onEnd = (): void => this.#events?.onIdleTimeout();
    if (socket.readableEnded) queueMicrotask(onEnd);
    else socket.once("end", onEnd);
    this.#response.on("close", () => {
      socket.off("end", onEnd);
      if (!this.#response.writableFinished) this.#events?.onClose();
    });
  }
}
