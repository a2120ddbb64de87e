// Applies a certificate rule that can change to new and to open connections.
import type { X509Certificate } from "node:crypto";
import { setImmediate as nextTurn } from "node:timers/promises";
import type { TLSSocket } from "node:tls";
import { remoteCertificate } from "./remoteCertificate.ts";

/** @returns why the certificate is rejected; undefined if it is accepted. */
type CertificateRule = (certificate: X509Certificate) => string | undefined;

const checksPerTurn = 64;

export class OpenConnections {
  readonly #rule: CertificateRule;
  readonly #sockets = new Set<TLSSocket>();

  constructor(rule: CertificateRule) {
    this.#rule = rule;
  }

  /** @returns why the caller must close the socket; otherwise it is tracked until it closes. */
  admit(socket: TLSSocket): string | undefined {
    const error = this.#errorOf(socket);
    if (error !== undefined || socket.destroyed) return error;
    this.#sockets.add(socket);
    socket.once("close", () => this.#sockets.delete(socket));
    return undefined;
  }

  /**
   * Closes the connections that the rule now rejects, and with them their streams.
   * @returns how many it closed.
   */
  async recheck(): Promise<number> {
    let closed = 0;
    for (const [at, socket] of [...this.#sockets].entries()) {
      if (!socket.destroyed && this.#errorOf(socket) !== undefined) {
        socket.destroy();
        closed++;
      }
      // Parsing thousands of certificates at once would delay heartbeats.
      if ((at + 1) % checksPerTurn === 0) await nextTurn();
    }
    return closed;
  }

  #errorOf(socket: TLSSocket): string | undefined {
    const certificate = remoteCertificate(socket);
    return certificate ? this.#rule(certificate) : "client didn't provide a certificate";
  }
}
