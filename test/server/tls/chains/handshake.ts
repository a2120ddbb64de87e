// TLS handshakes in memory, in which one side presents a chain and the other verifies it.
import { type Duplex, PassThrough } from "node:stream";
import { createServer, type TLSSocket, type TlsOptions } from "node:tls";
import { joinStreams } from "../../../../src/net/joinStreams.ts";
import { type OutgoingTls, secureStream } from "../../../../src/net/secureStream.ts";
import { asAnchors } from "../../../../src/server/tls/issuers.ts";
import { buildChain, type Chain } from "./chain.ts";

export const pairOf = ({ presented, key }: Chain): { cert: string; key: string } => ({
  cert: presented.join(""),
  key,
});

const validPair = pairOf(buildChain());

/** Runs `use` with the client's end of a connection to a new server, and with the server's socket. */
export async function withServer<T>(
  options: TlsOptions,
  use: (stream: Duplex, accepted: Promise<TLSSocket>) => Promise<T>,
): Promise<T> {
  const [up, down] = [new PassThrough(), new PassThrough()];
  const clientEnd = joinStreams({ readable: down, writable: up }).on("error", () => {});
  const serverEnd = joinStreams({ readable: up, writable: down }).on("error", () => {});
  const server = createServer(options);
  const accepted = new Promise<TLSSocket>((resolve, reject) => {
    server.on("secureConnection", (socket) => resolve(socket.on("error", () => {})));
    server.on("tlsClientError", reject);
  });
  accepted.catch(() => clientEnd.destroy(new Error("the server has ended the handshake")));
  server.emit("connection", serverEnd);

  try {
    return await use(clientEnd, accepted);
  } finally {
    clientEnd.destroy();
    serverEnd.destroy();
  }
}

/** @returns why our client rejects a server with the chain; undefined if it accepts it. */
export function dialChain(chain: Chain, tls: OutgoingTls = {}): Promise<string | undefined> {
  return withServer(pairOf(chain), (stream) =>
    secureStream(stream, chain.host, { ca: chain.trusted.join(""), ...tls }),
  ).then(
    () => undefined,
    (error: Error) => error.message,
  );
}

/** Passes `inspect` the server's socket of a client with the chain. */
export function withCaller<T>(chain: Chain, inspect: (socket: TLSSocket) => T): Promise<T> {
  const options = {
    ...validPair,
    ca: asAnchors(chain.trusted),
    requestCert: true,
    rejectUnauthorized: false,
  };
  return withServer(options, async (stream, accepted) => {
    await secureStream(stream, "server", { ...pairOf(chain), rejectUnauthorized: false });
    return inspect(await accepted);
  });
}
