// WebSockets of one type on a member's port: checks who may open them, and closes them.

import type { IncomingMessage } from "node:http";
import type { Duplex } from "node:stream";
import { type ServerOptions, type WebSocket, WebSocketServer } from "ws";
import { compactUnfinishedMessages } from "../../net/webSocketParts.ts";
import { type AccessRules, isOriginAllowed } from "./access.ts";
import { toPageRequest } from "./ownOrigin.ts";

export interface WebSocketsOptions {
  /** Decides which pages may connect. */
  readonly origins: AccessRules;
  /** A client that sends a longer message is disconnected. */
  readonly messageBytesMax: number;
  /**
   * Accept the handshake of a refused page and close the socket with the reason, since browsers do
   * not show a page why its handshake failed.
   */
  readonly explainsOriginRejection?: boolean;
  /** Chooses one of the protocols that a client offers. By default, the first is used. */
  readonly handleProtocols?: NonNullable<ServerOptions["handleProtocols"]>;
}

/** RFC 6455, section 7.4.1. */
const goingAway = 1001;
const policyViolation = 1008;
/** The reason in a close frame has at most 123 bytes. */
const originLengthMax = 60;
/** Time for the page to receive the reason. */
const closeMsMax = 2_000;

export class WebSockets {
  readonly #options: WebSocketsOptions;
  /** The server is created for the first client, so that a member starts without loading ws. */
  #server: WebSocketServer | undefined;
  readonly #open = new Set<WebSocket>();
  #isClosed = false;

  constructor(options: WebSocketsOptions) {
    this.#options = options;
  }

  /** Handles an HTTP server's `upgrade` event, after Host and path were checked. */
  accept(
    request: IncomingMessage,
    socket: Duplex,
    head: Buffer,
    onOpen: (opened: WebSocket) => void,
  ): void {
    const { origins, explainsOriginRejection, messageBytesMax, handleProtocols } = this.#options;
    const isAllowed = isOriginAllowed(toPageRequest(request), origins);
    if (!isAllowed && !explainsOriginRejection) {
      reject(socket, "403 Forbidden");
    } else if (this.#isClosed) {
      reject(socket, "503 Service Unavailable");
    } else {
      this.#server ??= new WebSocketServer({
        noServer: true,
        clientTracking: false,
        perMessageDeflate: false,
        maxPayload: messageBytesMax,
        ...(handleProtocols && { handleProtocols }),
      });
      this.#server.handleUpgrade(request, socket, head, (opened) => {
        this.#open.add(opened);
        // A `close` event follows, which does everything needed.
        opened.on("error", () => {});
        opened.on("close", () => this.#open.delete(opened));

        if (isAllowed) onOpen(opened);
        else closeWithTimeout(opened, socket, request.headers.origin ?? "");
      });
    }
  }

  /**
   * Rejects new clients, and closes the others after sending everything written to them.
   * @param mayStay selects sockets that their owner closes.
   */
  goAway(mayStay?: (socket: WebSocket) => boolean): void {
    this.#isClosed = true;
    for (const socket of this.#open) {
      if (!mayStay?.(socket)) socket.close(goingAway);
    }
  }

  close(): void {
    this.#isClosed = true;
    for (const socket of [...this.#open]) socket.terminate();
    this.#server?.close();
  }
}

/** Closes the socket of a refused page with the reason. */
function closeWithTimeout(opened: WebSocket, socket: Duplex, origin: string): void {
  compactUnfinishedMessages(opened, socket);

  const name = Buffer.from(origin, "latin1").toString("ascii").slice(0, originLengthMax);
  opened.close(policyViolation, `pages of ${name} may not connect: see --cors of the server`);
  const timer = setTimeout(() => opened.terminate(), closeMsMax);
  opened.on("close", () => clearTimeout(timer));
}

export function reject(socket: Duplex, status: string): void {
  socket.on("error", () => socket.destroy());
  socket.end(`HTTP/1.1 ${status}\r\nConnection: close\r\nContent-Length: 0\r\n\r\n`, () =>
    socket.destroy(),
  );
}
