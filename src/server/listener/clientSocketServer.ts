// The WebSocket server of a member, for batches of calls from embedded clients
// (src/docs/internals/runtime.md).
//
// `accept` handles an HTTP/1.1 upgrade for /v1/ws, after Host and path were checked. Browsers let
// any page open a WebSocket to any address, so pages are rejected unless their origin is the
// member's own or allowed.

import type { IncomingMessage } from "node:http";
import { Socket } from "node:net";
import type { Duplex } from "node:stream";
import type { WebSocket } from "ws";
import { addressOf } from "../../base/addressOf.ts";
import { heartbeatMs } from "../../protocol/batch/callBatch.ts";
import { type AccessRules, defaultAccess } from "../http/access.ts";
import { SocketMemories, type SocketMemory } from "../http/socketMemory.ts";
import { WebSockets } from "../http/webSockets.ts";
import { webSocketUser } from "../tls/clientCertificate.ts";
import { defaultSessionLimits, type SessionLimits } from "./session.ts";
import { postedBytesMax, type SessionPort } from "./sessionPort.ts";

export interface ClientSocketLimits {
  /** A client that sends a longer frame is disconnected. */
  readonly frameBytesMax: number;
  /** While more than this is unsent, no further data is read from the client. */
  readonly pauseBytes: number;
  /**
   * A client with more unsent data is disconnected, so the backlog is at most this and one batch.
   */
  readonly backlogBytesMax: number;
  /**
   * A client without unsent data is pinged at this interval, and disconnected after
   * `missedHeartbeatsMax` intervals without a byte from it.
   */
  readonly heartbeatMs: number;
  readonly missedHeartbeatsMax: number;
  /** The longest time for which a client may read none of its unsent data. */
  readonly stallMsMax: number;
  readonly session: SessionLimits;
}

export const defaultClientSocketLimits: ClientSocketLimits = {
  frameBytesMax: 8 << 20,
  pauseBytes: 4 << 20,
  backlogBytesMax: 256 << 20,
  heartbeatMs,
  missedHeartbeatsMax: 3,
  stallMsMax: 600_000,
  session: {
    ...defaultSessionLimits,
    callsMax: 16_384,
    streamsMax: 256,
    creditBytesMax: 16 << 20,
    overdraftBytesMax: 16 << 20,
    responseBytesMax: 64 << 20,
  },
};

export interface ClientSocketOptions {
  /**
   * Adds a client.
   * @returns an object whose `notifyLeader` sends the client a heartbeat.
   */
  attach(
    port: SessionPort,
    limits: SessionLimits,
    request: IncomingMessage,
  ): { notifyLeader(): void };
  /** Decides which pages may connect. By default, only the member's own may. */
  readonly origins?: AccessRules;
  readonly limits?: Partial<ClientSocketLimits>;
  /** By default, the server has a memory budget of its own. */
  readonly memory?: SocketMemories;
}

interface Connection {
  readonly session: { notifyLeader(): void };
  /** Its `bytesRead` shows that the client is alive even before a long batch is complete. */
  readonly stream: Socket;
  bytesRead: number;
  missedHeartbeats: number;
}

export class ClientSocketServer {
  readonly #options: ClientSocketOptions;
  readonly #limits: ClientSocketLimits;
  readonly #sockets: WebSockets;
  readonly #memory: SocketMemories;
  readonly #connections = new Map<WebSocket, Connection>();
  #heartbeat: NodeJS.Timeout | undefined;

  constructor(options: ClientSocketOptions) {
    this.#options = options;
    this.#memory = options.memory ?? new SocketMemories();
    this.#limits = { ...defaultClientSocketLimits, ...options.limits };
    this.#sockets = new WebSockets({
      origins: options.origins ?? defaultAccess,
      messageBytesMax: this.#limits.frameBytesMax,
      explainsOriginRejection: true,
    });
  }

  /** The upgrade handlers by path, for an HTTP server that checks only the path. */
  get upgrades(): ReadonlyMap<string, ClientSocketServer["accept"]> {
    return new Map([["/v1/ws", (request, socket, head) => this.accept(request, socket, head)]]);
  }

  /** Handles an HTTP server's `upgrade` event. */
  accept(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    this.#sockets.accept(request, socket, head, (opened) => {
      this.#open(opened, request);
      if (!(socket instanceof Socket)) return;

      // Node restarts this timer whenever the client reads a part of the data.
      socket.setTimeout(this.#limits.stallMsMax);
      socket.on("timeout", () => {
        if (opened.bufferedAmount > 0) opened.terminate();
      });
    });
  }

  /** Rejects new clients, and closes the others after sending everything written to them. */
  goAway(): void {
    this.#sockets.goAway();
  }

  close(): void {
    clearInterval(this.#heartbeat);
    this.#sockets.close();
  }

  #open(socket: WebSocket, request: IncomingMessage): void {
    const stream = request.socket;
    const memory = this.#memory.of(stream);
    memory.countMessages(socket);

    const port = overSocket(socket, this.#limits, request, memory);
    const session = this.#options.attach(port, this.#limits.session, request);
    this.#connections.set(socket, { session, stream, bytesRead: 0, missedHeartbeats: 0 });
    socket.on("close", () => this.#connections.delete(socket));
    this.#heartbeat ??= setInterval(() => this.#onHeartbeat(), this.#limits.heartbeatMs).unref();
  }

  #onHeartbeat(): void {
    for (const [socket, connection] of this.#connections) {
      const { bytesRead } = connection.stream;
      if (bytesRead !== connection.bytesRead || socket.isPaused) connection.missedHeartbeats = 0;
      connection.bytesRead = bytesRead;

      // A ping would wait behind the unsent data of a slow client.
      if (socket.bufferedAmount > 0) {
        connection.missedHeartbeats = 0;
      } else if (connection.missedHeartbeats >= this.#limits.missedHeartbeatsMax) {
        socket.terminate();
      } else {
        socket.ping();
        // A program in a browser does not see pings, so send it a message as well.
        connection.session.notifyLeader();
        connection.missedHeartbeats++;
      }
    }
  }
}

function overSocket(
  socket: WebSocket,
  limits: ClientSocketLimits,
  request: IncomingMessage,
  memory: SocketMemory,
): SessionPort {
  let notifyCapacity = (): void => {};
  let isThrottled = false;

  const resumeIfIdle = (): void => {
    if (socket.isPaused && !isThrottled && socket.bufferedAmount <= limits.pauseBytes / 2) {
      socket.resume();
    }
  };
  const onSent = (): void => {
    memory.update();
    if (socket.bufferedAmount <= postedBytesMax) notifyCapacity();
    resumeIfIdle();
  };

  return {
    memory,
    setThrottled: (value) => {
      isThrottled = value;
      if (value) socket.pause();
      else resumeIfIdle();
    },
    address: addressOf(request.socket),
    commonName: webSocketUser(request),
    listen: (onBatch) => {
      socket.on("message", (data: Buffer, isBinary: boolean) =>
        onBatch(isBinary ? data : undefined),
      );
    },
    onClose: (closed) => {
      socket.on("close", closed);
    },
    onCapacity: (listener) => {
      notifyCapacity = listener;
    },
    post: (batch) => {
      socket.send(batch, { binary: true, compress: false }, onSent);
      if (socket.bufferedAmount > limits.backlogBytesMax) socket.terminate();
      else if (socket.bufferedAmount > limits.pauseBytes) socket.pause();
    },
    get backlogBytes() {
      return socket.bufferedAmount;
    },
    close: () => socket.terminate(),
  };
}
