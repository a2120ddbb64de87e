// Lets a TLS port also accept tunnels: WebSockets in plain HTTP, at any path, with TLS inside.
// The proxy that forwards them is not trusted, so only the inner TLS authenticates a caller.
import { createServer, type IncomingMessage } from "node:http";
import type { Server, Socket } from "node:net";
import { type WebSocket, WebSocketServer } from "ws";
import { remoteHostOf } from "../../base/addressOf.ts";
import {
  type Schedule,
  TunnelStream,
  tunnelSocketOptions,
} from "../../protocol/net/tunnelStream.ts";
import { tunnelProtocols } from "../../protocol/net/tunnelUrl.ts";

/** What a caller may send before it is authenticated. A join request needs a tenth of each. */
export const anonymousBytesMax = 64 << 10;
export const anonymousMessagesMax = 256;
const tlsHandshakeRecord = 0x16;
const notATunnel =
  "HTTP/1.1 426 Upgrade Required\r\nConnection: close\r\nContent-Length: 0\r\n\r\n";

export interface TunnelOptions {
  /** Takes over a tunnel to the client port. Without it, such tunnels are rejected. */
  readonly toClientPort?: ((stream: TunnelStream) => void) | undefined;
  readonly isAuthenticated: (outer: Socket) => boolean;
}

/**
 * The present `connection` listeners of the server then receive direct TLS connections and the
 * streams of tunnels. Later ones receive every TCP connection, and must limit their lifetime.
 */
export function acceptTunnels(server: Server, options: TunnelOptions): void {
  const listeners = server.listeners("connection");
  const toPeerPort = (stream: Socket | TunnelStream): void => {
    for (const listener of listeners) listener.call(server, stream);
  };
  const ports = new Map<string | undefined, TunnelOptions["toClientPort"]>([
    [tunnelProtocols.peer, toPeerPort],
    [tunnelProtocols.client, options.toClientPort],
  ]);
  const webSockets = new WebSocketServer({
    ...tunnelSocketOptions,
    noServer: true,
    clientTracking: false,
  });
  const refuse = ({ socket }: IncomingMessage): void => {
    if (socket.writable) socket.end(notATunnel, () => socket.destroy());
    else socket.destroy();
  };
  const turns = new AnonymousTurns();
  const http = createServer(refuse);
  http.on("upgrade", (request, _, head) => {
    const { socket: outer, headers } = request;
    const accept = ports.get(headers["sec-websocket-protocol"]);
    // Refuse pages in browsers.
    if (accept === undefined || headers.origin !== undefined) return refuse(request);
    webSockets.handleUpgrade(request, outer, head, (webSocket) => {
      const schedule = turns.scheduleFor(() => options.isAuthenticated(outer));
      const remote = `the proxy at ${remoteHostOf(outer)}`;
      const stream = new TunnelStream(webSocket, outer, remote, schedule);
      schedule(() => stream.destroyed || accept(stream));
      limitAnonymous(webSocket, outer, options);
    });
  });
  server.removeAllListeners("connection").on("connection", (socket) => {
    socket.on("error", () => socket.destroy());
    socket.once("data", (first: Buffer) => {
      socket.pause().unshift(first);
      if (first[0] === tlsHandshakeRecord) return toPeerPort(socket);
      http.emit("connection", socket);
      socket.resume();
    });
  });
}

/**
 * Serves one anonymous tunnel per turn of the event loop. Hundreds of TLS handshakes in one turn would
 * delay the member's heartbeats.
 */
class AnonymousTurns {
  /** The waiting work of each tunnel, oldest first. */
  readonly #waiting = new Set<(() => void)[]>();

  scheduleFor(isAuthenticated: () => boolean): Schedule {
    const work: (() => void)[] = [];
    return (run) => {
      if (work.length === 0 && isAuthenticated()) return run();
      work.push(run);
      if (this.#waiting.size === 0) setImmediate(this.#serve);
      this.#waiting.add(work);
    };
  }

  readonly #serve = (): void => {
    const [work = []] = this.#waiting;
    this.#waiting.delete(work);
    if (this.#waiting.size > 0) setImmediate(this.#serve);
    for (const run of work.splice(0)) run();
  };
}

/** Empty messages and pings cost time without advancing the TLS handshake. */
function limitAnonymous(
  webSocket: WebSocket,
  outer: Socket,
  { isAuthenticated }: TunnelOptions,
): void {
  let messages = 0;
  const check = (): void => {
    if (isAuthenticated(outer)) {
      webSocket.off("message", count).off("ping", count);
      outer.off("data", check);
    } else if (messages > anonymousMessagesMax || outer.bytesRead > anonymousBytesMax)
      webSocket.terminate();
  };
  const count = (): void => {
    messages++;
    check();
  };
  webSocket.on("message", count).on("ping", count);
  outer.on("data", check);
}
