// A member's peer address: an HTTP server that only upgrades connections and lists the members for
// those that are about to join.
import {
  createServer,
  type IncomingMessage,
  type RequestListener,
  type Server,
  type ServerResponse,
} from "node:http";
import { createServer as createTlsServer } from "node:https";
import type { AddressInfo } from "node:net";
import type { Duplex } from "node:stream";
import type { PeerTls } from "../tls/peerTls.ts";
import { refuse } from "./socket.ts";

export const membersPath = "/quorlet/members";
/** Most connections at once, including those that have not identified themselves. */
export const peerConnectionsMax = 256;
/** Time for the TLS hello and the headers; then the connection is closed. */
const helloMsMax = 5_000;

export interface PeerListenerOptions {
  readonly host: string;
  /** 0 for any free port. */
  readonly port: number;
  /** Allow other processes to listen on the same address, if Node supports it. */
  readonly reusePort?: boolean;
  readonly tls?: PeerTls;
}

/** Accepts upgrade requests: a SocketLink. */
export interface PeerAcceptor {
  accept(request: IncomingMessage, stream: Duplex, head: Buffer): void;
  /** JSON about the members, for those that want to join; undefined while nothing is known. */
  members?(): string | undefined;
}

export interface PeerListener {
  readonly port: number;
  /** Stops listening. Close the link first: this waits for the connections that it accepted. */
  close(): Promise<void>;
}

/** Rejects if the address is in use or does not belong to this machine. */
export async function listenForPeers(
  link: PeerAcceptor,
  options: PeerListenerOptions,
): Promise<PeerListener> {
  const { tls, host, port: wantedPort, reusePort = false } = options;
  const server = serverOf(tls, async (request, response) => {
    const why = await tls?.addressFault(request.socket);
    if (why === undefined) respond(link, request, response);
    else response.writeHead(403, { connection: "close" }).end(why);
  });
  server.maxConnections = peerConnectionsMax;
  server.on("upgrade", async (request, stream, head) => {
    stream.on("error", () => stream.destroy());
    const why = await tls?.addressFault(request.socket);
    if (why === undefined) link.accept(request, stream, head);
    else refuse(stream, { status: 403, why });
  });
  await new Promise<void>((resolve, reject) => {
    server.once("error", reject);
    const address = { host, port: wantedPort, reusePort };
    server.listen(address, () => {
      server.off("error", reject);
      resolve();
    });
  });
  const { port } = server.address() as AddressInfo;
  return { port, close: () => closed(server) };
}

function respond(link: PeerAcceptor, request: IncomingMessage, response: ServerResponse): void {
  response.setHeader("connection", "close");
  const isMemberList = request.method === "GET" && request.url === membersPath;
  // Refuse pages in browsers.
  if (!isMemberList || request.headers.origin !== undefined) {
    response.writeHead(426, { upgrade: "websocket", connection: "Upgrade, close" }).end();
    return;
  }
  const members = link.members?.();
  if (members === undefined) response.writeHead(503).end();
  else response.writeHead(200, { "content-type": "application/json" }).end(members);
}

function serverOf(tls: PeerListenerOptions["tls"], onRequest: RequestListener): Server {
  const timeouts = { headersTimeout: helloMsMax, requestTimeout: helloMsMax };
  if (tls === undefined) return createServer(timeouts, onRequest);
  const options = { ...timeouts, ...tls.gate.serverOptions, handshakeTimeout: helloMsMax };
  const server = createTlsServer(options, onRequest);
  tls.gate.guard(server);
  return server;
}

function closed(server: Server): Promise<void> {
  return new Promise((resolve) => {
    server.close(() => resolve());
    server.closeAllConnections();
  });
}
