// Callers and servers with a given certificate, which observe whether a member accepts them.
import { once } from "node:events";
import type { AddressInfo, Socket } from "node:net";
import type { TestContext } from "node:test";
import { createServer, type TLSSocket } from "node:tls";
import type { CertificatePair } from "../../../../src/net/certificateFiles.ts";
import { dial } from "../../../../src/net/dial.ts";
import { innerUrl, type TunnelRoute, tunnelTo } from "../../../../src/net/tunnelUrl.ts";
import { acceptTunnels } from "../../../../src/server/peers/tunnelAcceptor.ts";

export interface Call {
  /** Whether any response has arrived. */
  readonly isAccepted: boolean;
  readonly isResumed: boolean;
  readonly session: Buffer | undefined;
}

interface CallOptions {
  readonly session?: Buffer | undefined;
  /** The port to which the URL leads, if it is a tunnel's. */
  readonly port?: TunnelRoute["port"];
}

export async function call(
  url: string,
  pair: CertificatePair,
  { session, port = "peer" }: CallOptions = {},
): Promise<Call> {
  const tls = { ...pair, ...(session && { session }), rejectUnauthorized: false };
  // With TLS 1.3, the caller's handshake ends before the server has seen its certificate.
  const socket = (await dial(new URL(innerUrl(url)), {
    tls,
    tunnel: tunnelTo(port, url),
  })) as TLSSocket;
  const result = { isAccepted: false, isResumed: socket.isSessionReused(), session };

  socket.on("session", (next) => {
    result.session = next;
  });
  socket.on("data", () => {
    result.isAccepted = true;
    socket.destroy();
  });
  socket.on("error", () => socket.destroy());
  socket.on("end", () => socket.destroy());
  socket.write("GET /version HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n\r\n");
  await new Promise((resolve) => socket.on("close", resolve));
  return result;
}

export interface ObservedServer {
  readonly url: string;
  /** Whether the first caller has sent any byte of a request before its connection ended. */
  readonly isAccepted: Promise<boolean>;
}

export async function serve(
  t: TestContext,
  pair: CertificatePair,
  isTunnel = false,
): Promise<ObservedServer> {
  const server = createServer(pair);
  const isAccepted = new Promise<boolean>((resolve) => {
    server.on("tlsClientError", () => resolve(false));
    server.on("secureConnection", (socket) => {
      socket.on("error", () => socket.destroy());
      socket.on("close", () => resolve(false));
      socket.once("data", () => {
        resolve(true);
        socket.end("HTTP/1.1 503 Service Unavailable\r\nContent-Length: 0\r\n\r\n");
      });
    });
  });
  if (isTunnel) acceptTunnels(server, { isAuthenticated: () => true });

  const sockets: Socket[] = [];
  server.on("connection", (socket: Socket) => sockets.push(socket));
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });

  const { port } = server.address() as AddressInfo;
  return { url: `${isTunnel ? "tunnel+http" : "https"}://127.0.0.1:${port}`, isAccepted };
}
