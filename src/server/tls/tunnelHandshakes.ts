// Performs the TLS handshakes of a server's tunnels, and records which tunnel carries each socket.
// Node does not say from which stream a server has made a socket. Each handshake therefore borrows
// a server that performs no other at that time.
import type { EventEmitter } from "node:events";
import { createServer, type Server, type TLSSocket, type TlsOptions } from "node:tls";
import type { TunnelStream } from "../../net/tunnelStream.ts";
import type { TlsAcceptor } from "./tlsAcceptor.ts";

/** Servers are reused, because a new one must parse the certificates and the key. */
const idleServersMax = 16;

export class TunnelHandshakes {
  readonly #owner: EventEmitter;
  readonly #gate: TlsAcceptor;
  readonly #options: TlsOptions;
  #idle: Server[] = [];
  /** The generation of the certificates that the idle servers have. */
  #generation: number | undefined;

  /**
   * @param owner is guarded by `gate`, and emits the result of each handshake as its own.
   * @param options are those that the owner has in addition to the gate's.
   */
  constructor(owner: EventEmitter, gate: TlsAcceptor, options: TlsOptions) {
    this.#owner = owner;
    this.#gate = gate;
    this.#options = options;
  }

  accept(stream: TunnelStream): void {
    const server = this.#borrowServer();
    const generation = this.#generation;
    const finish = (socket: TLSSocket): void => {
      stream.carry(socket);
      copyAddresses(stream, socket);
      server.removeAllListeners("secureConnection").removeAllListeners("tlsClientError");
      if (generation === this.#generation && this.#idle.length < idleServersMax) {
        this.#idle.push(server);
      }
    };

    server.on("secureConnection", (socket) => {
      finish(socket);
      this.#owner.emit("secureConnection", socket);
    });
    server.on("tlsClientError", (error, socket) => {
      finish(socket);
      this.#owner.emit("tlsClientError", error, socket);
    });
    server.emit("connection", stream);
  }

  #borrowServer(): Server {
    const generation = this.#gate.refresh();
    if (generation !== this.#generation) this.#idle = [];
    this.#generation = generation;

    return this.#idle.pop() ?? createServer({ ...this.#gate.serverOptions, ...this.#options });
  }
}

/** TLS inside a tunnel has no address of its own. Logs and limits use the proxy's. */
function copyAddresses({ outer }: TunnelStream, socket: TLSSocket): void {
  for (const name of ["remoteAddress", "remotePort", "localAddress", "localPort"] as const) {
    Object.defineProperty(socket, name, { value: outer[name] });
  }
}
