// TLS for clients, on connections that were accepted elsewhere.
import type { Duplex } from "node:stream";
import { createServer, type Server, type TLSSocket } from "node:tls";
import { commonNameOf, remoteFields } from "../../net/remoteCertificate.ts";
import type { TunnelStream } from "../../net/tunnelStream.ts";
import { TlsAcceptor, type TlsAcceptorOptions } from "./tlsAcceptor.ts";
import { TunnelHandshakes } from "./tunnelHandshakes.ts";

export interface ClientTlsServerOptions extends TlsAcceptorOptions {
  /** Time for the handshake, even if the client sends nothing. */
  readonly handshakeMsMax: number;
  /** @param callerName common name in the certificate, if it identifies a user. */
  readonly onSecure: (socket: TLSSocket, callerName: string | undefined) => void;
}

/** Protocols that clients may select; without a selection, the first bytes decide. */
const protocols = ["h2", "http/1.1"];

/** Turns accepted sockets into secure ones, or closes them. */
export class ClientTlsServer {
  readonly #server: Server;
  readonly #tunnels: TunnelHandshakes;
  readonly #open: (protocols: string[]) => Server;
  #http1Server: Server | undefined;

  /** @throws {CertificateFileError} for unusable files; OpenSSL's error for cipher suites. */
  constructor({ handshakeMsMax, onSecure, ...options }: ClientTlsServerOptions) {
    const gate = new TlsAcceptor(options);
    // As in etcd, names count only with clientCertAuth, not if another rule requires a certificate.
    const namesUsers = "clientCertAuth" in options.settings && options.settings.clientCertAuth;

    this.#open = (ALPNProtocols) => {
      const server = createServer({
        ...gate.serverOptions,
        ALPNProtocols,
        handshakeTimeout: handshakeMsMax,
      });
      gate.guard(server);
      return server.on("secureConnection", (socket) => {
        if (!socket.destroyed) {
          onSecure(socket, namesUsers ? commonNameOf(remoteFields(socket)?.subject) : undefined);
        }
      });
    };

    this.#server = this.#open(protocols);
    this.#tunnels = new TunnelHandshakes(this.#server, gate, {
      ALPNProtocols: protocols,
      handshakeTimeout: handshakeMsMax,
    });
  }

  acceptTunnel(stream: TunnelStream): void {
    this.#tunnels.accept(stream);
  }

  /**
   * Takes over the paused socket.
   * @param options.prefersHttp1 select HTTP/1.1 if the client offers both protocols.
   */
  accept(socket: Duplex, { prefersHttp1 = false } = {}): void {
    if (prefersHttp1) this.#http1Server ??= this.#open(protocols.toReversed());
    const server = prefersHttp1 ? this.#http1Server : this.#server;
    server?.emit("connection", socket);
  }
}
