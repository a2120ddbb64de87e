// Lets a TLS port also accept tunnels: WebSockets in plain HTTP, at any path, with TLS inside.
// The proxy that forwards them is not trusted, so only the inner TLS authenticates a caller.
import { createServer, type IncomingMessage } from "node:http";
import type { Server, Socket } from "node:net";
import { type WebSocket, WebSocketServer } from "ws";
import { remoteHostOf } from "../../base/addressOf.ts";
import type { ConnectionLimit } from "../../net/connectionLimit.ts";
import { type Schedule, TunnelStream, tunnelSocketOptions } from "../../net/tunnelStream.ts";
import { tunnelProtocols } from "../../net/tunnelUrl.ts";
import { parseForwardedFor } from "./forwardedFor.ts";
import { membersPath } from "./handshake.ts";

/** What a caller may send before it is authenticated. A join request needs a tenth of each. */
export const anonymousBytesMax = 64 << 10;
export const anonymousMessagesMax = 256;
const tlsHandshakeRecord = 0x16;
const healthy =
  "HTTP/1.1 200 OK\r\nCache-Control: no-store\r\nConnection: close\r\nContent-Length: 0\r\n\r\n";
const notATunnel =
  "HTTP/1.1 426 Upgrade Required\r\nUpgrade: websocket\r\nConnection: Upgrade, close\r\n" +
  "Content-Length: 0\r\n\r\n";

type Port = (stream: TunnelStream) => void;

export interface TunnelOptions {
  /** By default, the server handles such a tunnel like a direct connection. */
  readonly toPeerPort?: Port;
  /** Without it, tunnels to the client port are rejected. */
  readonly toClientPort?: Port;
  readonly isAuthenticated: (outer: Socket) => boolean;
  /** Receives the caller and the progress of each tunnel. */
  readonly limit?: ConnectionLimit;
}

/**
 * The present `connection` listeners of the server then receive only direct TLS connections. Later
 * ones receive every TCP connection, and must limit their lifetime.
 */
export function acceptTunnels(server: Server, options: TunnelOptions): void {
  const listeners = server.listeners("connection");
  const toServer = (stream: Socket | TunnelStream): void => {
    for (const listener of listeners) Reflect.apply(listener, server, [stream]);
  };
  const http = createTunnelServer({ toPeerPort: toServer, ...options });

  server.removeAllListeners("connection").on("connection", (socket) => {
    socket.on("error", () => socket.destroy());
    socket.once("data", (first: Buffer) => {
      socket.pause().unshift(first);
      if (first[0] === tlsHandshakeRecord) return toServer(socket);

      http.emit("connection", socket);
      socket.resume();
    });
  });
}

function createTunnelServer(options: TunnelOptions): Server {
  const ports = new Map<string | undefined, Port | undefined>([
    [tunnelProtocols.peer, options.toPeerPort],
    [tunnelProtocols.client, options.toClientPort],
  ]);
  const webSockets = new WebSocketServer({
    ...tunnelSocketOptions,
    noServer: true,
    clientTracking: false,
  });
  const turns = new AnonymousTurns();

  return createServer(respond).on("upgrade", (request, _, head) => {
    const { socket: outer, headers } = request;
    const accept = ports.get(headers["sec-websocket-protocol"]);
    // Requests from browsers, which have an Origin header, are rejected too.
    if (accept === undefined || headers.origin !== undefined) return respond(request);

    options.limit?.mark(outer, "silent", parseForwardedFor(`${headers["x-forwarded-for"] ?? ""}`));
    webSockets.handleUpgrade(request, outer, head, (webSocket) => {
      const { schedule, cancel } = turns.addTunnel(() => options.isAuthenticated(outer));
      const remote = `the proxy at ${remoteHostOf(outer)}`;
      const stream = new TunnelStream(webSocket, outer, remote, schedule);
      stream.once("close", cancel);
      limitAnonymous(webSocket, outer, options);

      // The state of TLS takes most of a tunnel's memory, so a silent caller gets none.
      webSocket.prependOnceListener("message", () => {
        options.limit?.mark(outer, "advancing");
        schedule(() => {
          if (!stream.destroyed) accept(stream);
        });
      });
    });
  });
}

/** The response does not depend on a quorum, since members need the route to form one. */
function respond(request: IncomingMessage): void {
  const { socket } = request;
  const response = isHealthCheck(request) ? healthy : notATunnel;
  if (socket.writable) socket.end(response, () => socket.destroy());
  else socket.destroy();
}

/**
 * Excludes a handshake whose Upgrade header a proxy has dropped, and the request of a member
 * without TLS.
 */
function isHealthCheck({ method, url, headers }: IncomingMessage): boolean {
  const isHandshake = ["upgrade", "sec-websocket-key", "sec-websocket-protocol"].some(
    (name) => name in headers,
  );
  if (isHandshake || url === membersPath) return false;
  return method === "GET" || method === "HEAD" || method === "OPTIONS";
}

/**
 * Serves one anonymous tunnel per turn of the event loop. Hundreds of TLS handshakes in one turn
 * would delay the member's heartbeats.
 */
class AnonymousTurns {
  /** The waiting work of each tunnel, oldest first. */
  readonly #waiting = new Set<(() => void)[]>();
  #nextTurn: NodeJS.Immediate | undefined;

  /** `cancel` drops the work of a closed tunnel, so the limit of connections bounds the queue. */
  addTunnel(isAuthenticated: () => boolean): { schedule: Schedule; cancel: () => void } {
    const work: (() => void)[] = [];
    const schedule: Schedule = (run) => {
      if (work.length === 0 && isAuthenticated()) return run();
      work.push(run);
      this.#waiting.add(work);
      this.#nextTurn ??= setImmediate(this.#serve);
    };
    return { schedule, cancel: () => this.#waiting.delete(work) };
  }

  readonly #serve = (): void => {
    const [work = []] = this.#waiting;
    this.#waiting.delete(work);
    this.#nextTurn = this.#waiting.size > 0 ? setImmediate(this.#serve) : undefined;
    for (const run of work.splice(0)) run();
  };
}

/** Empty messages and pings cost time without advancing the TLS handshake. */
function limitAnonymous(
  webSocket: WebSocket,
  outer: Socket,
  { isAuthenticated }: TunnelOptions,
): void {
  let messageCount = 0;
  const checkLimits = (): void => {
    if (isAuthenticated(outer)) {
      webSocket.off("message", countMessage).off("ping", countMessage);
      outer.off("data", checkLimits);
    } else if (messageCount > anonymousMessagesMax || outer.bytesRead > anonymousBytesMax) {
      webSocket.terminate();
    }
  };
  const countMessage = (): void => {
    messageCount++;
    checkLimits();
  };

  webSocket.on("message", countMessage).on("ping", countMessage);
  outer.on("data", checkLimits);
}
