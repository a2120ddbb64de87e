// The HTTP API's calls over WebSockets: one JSON message per frame, in both directions. A call lives
// as long as its socket, so a client sends further watches or renewals on the same one.

import type { IncomingMessage } from "node:http";
import type { Duplex } from "node:stream";
import type { WebSocket } from "ws";
import type { Fields, HttpReply, HttpRequest, ReplyEvents } from "./exchange.ts";
import type { HttpApi } from "./server.ts";
import type { SocketMemories, SocketMemory } from "./socketMemory.ts";
import { forSocket, SocketReply } from "./socketReply.ts";
import { WebSockets } from "./webSockets.ts";

/** Pages cannot set headers, so they send their token as a second protocol after this one. */
const bearer = "Bearer";
/** RFC 6455, section 7.4.1. */
const normalClosure = 1000;

export class JsonSockets {
  readonly #httpApi: HttpApi;
  readonly #sockets: WebSockets;
  readonly #memory: SocketMemories;
  /** Sockets with a request for a finite method. They close after its response. */
  readonly #closeAfterResponse = new WeakSet<WebSocket>();

  constructor(httpApi: HttpApi, memory: SocketMemories) {
    this.#memory = memory;
    const { bodyBytesMax } = httpApi.limits;
    this.#httpApi = httpApi;
    this.#sockets = new WebSockets({
      origins: httpApi.access,
      messageBytesMax: bodyBytesMax,
      handleProtocols: (offered) => (offered.has(bearer) ? bearer : false),
    });
  }

  /** @param httpRequest the HTTP API's view of `request`, whose path names a method. */
  accept(httpRequest: HttpRequest, request: IncomingMessage, socket: Duplex, head: Buffer): void {
    this.#sockets.accept(request, socket, head, (opened) => {
      const { streamBacklogBytesMax } = this.#httpApi.limits;
      const memory = this.#memory.of(request.socket);
      memory.countMessages(opened);

      const exchange = new SocketExchange(opened, streamBacklogBytesMax, memory);
      exchange.start(this.#httpApi, asSocketRequest(httpRequest));
      if (this.#httpApi.isFinite(httpRequest.path)) {
        opened.once("message", () => this.#closeAfterResponse.add(opened));
      }
    });
  }

  /** Rejects new clients, and closes all sockets that do not wait for a finite method. */
  goAway(): void {
    this.#sockets.goAway((socket) => this.#closeAfterResponse.has(socket));
  }
}

// The handshake is a GET, while the call expects a POST.
function asSocketRequest(httpRequest: HttpRequest): HttpRequest {
  const { path, query, isSecure, address } = httpRequest;
  const offered = httpRequest.header("sec-websocket-protocol")?.split(",") ?? [];
  const [first, token] = offered.map((protocol) => protocol.trim());
  const authorization = first === bearer && token !== undefined ? `${bearer} ${token}` : undefined;

  return {
    method: "POST",
    path,
    query,
    isSecure,
    address,
    header: (name) => {
      if (name === "authorization" && authorization !== undefined) return authorization;
      return httpRequest.header(name);
    },
  };
}

/** One call and its socket. */
class SocketExchange extends SocketReply implements HttpReply {
  readonly #socket: WebSocket;
  readonly #backlogBytesMax: number;
  #events: ReplyEvents | undefined;
  #isOver = false;
  #isFull = false;
  /** Whether parts of a message were sent and more follow. */
  #isMidMessage = false;
  #hasRequest = false;

  constructor(socket: WebSocket, backlogBytesMax: number, memory: SocketMemory) {
    super(memory);
    this.#socket = socket;
    this.#backlogBytesMax = backlogBytesMax;
  }

  start(httpApi: HttpApi, request: HttpRequest): void {
    const consumer = httpApi.handle(request, this);

    this.#socket.on("message", (message: Buffer) => {
      if (this.#isOver || consumer.kind === "none") return;
      if (consumer.kind === "parts") consumer.onPart(message, false);
      else if (!this.#hasRequest) consumer.onBody(message);
      this.#hasRequest = true;
    });

    this.#socket.on("close", () => {
      if (this.#isOver) return;
      this.#isOver = true;
      this.#events?.onClose();
    });
  }

  get isOver(): boolean {
    return this.#isOver;
  }

  get backlogBytes(): number {
    return this.#socket.bufferedAmount;
  }

  /** Sends a rejection like any other message. */
  respond(_status: number, _fields: Fields, body: string | Buffer): void {
    if (this.#isOver) return;
    this.#send(body.toString().trimEnd(), true);
    this.end();
  }

  /** A WebSocket has no status or headers to send. */
  begin(): void {}

  /** Each line is one message; a part without a line break is continued by the next one. */
  write(part: string): boolean {
    if (this.#isOver) return false;
    const isLast = part.endsWith("\n");
    this.#send(isLast ? part.slice(0, -1) : part, isLast);
    this.#isFull ||= this.backlogBytes > this.#backlogBytesMax;
    return !this.#isFull;
  }

  end(): void {
    if (this.#isOver) return;
    if (this.#isMidMessage) this.#send("", true);
    this.#isOver = true;
    this.#closeAfterFlush();
  }

  abort(): void {
    this.#isOver = true;
    this.#socket.terminate();
  }

  listen(events: ReplyEvents): void {
    this.#events = events;
  }

  #send(text: string, isLast: boolean): void {
    this.#isMidMessage = !isLast;
    this.#socket.send(forSocket(text), { binary: false, fin: isLast }, () => this.#onSent());
    this.countOutput();
  }

  #onSent(): void {
    this.countOutput();
    if (this.#isOver) {
      this.#closeAfterFlush();
    } else if (this.#isFull && this.backlogBytes <= this.#backlogBytesMax / 2) {
      this.#isFull = false;
      this.#events?.onDrain();
    }
  }

  // Closing starts the timeout of ws's close handshake, so it waits until everything is sent.
  #closeAfterFlush(): void {
    if (this.backlogBytes === 0) this.#socket.close(normalClosure);
  }
}
