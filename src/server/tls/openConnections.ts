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
  /** The open sockets, each with the time at which its certificate expires. */
  readonly #sockets = new Map<TLSSocket, number>();

  constructor(rule: CertificateRule) {
    this.#rule = rule;
  }

  /** @returns why the caller must close the socket; otherwise it is tracked until it closes. */
  admit(socket: TLSSocket): string | undefined {
    const certificate = remoteCertificate(socket);
    if (certificate === undefined) return "client didn't provide a certificate";
    const error = this.#rule(certificate);
    if (error !== undefined || socket.destroyed) return error;

    this.#sockets.set(socket, Date.parse(certificate.validTo));
    socket.once("close", () => this.#sockets.delete(socket));
    return undefined;
  }

  /**
   * Closes the connections that the rule now rejects, and with them their streams.
   * @returns how many it closed.
   */
  async recheck(isSpared?: (certificate: X509Certificate) => boolean): Promise<number> {
    let closed = 0;
    for (const [at, socket] of [...this.#sockets.keys()].entries()) {
      const certificate = socket.destroyed ? undefined : remoteCertificate(socket);
      if (certificate && !isSpared?.(certificate) && this.#rule(certificate) !== undefined) {
        socket.destroy();
        closed++;
      }

      // Parsing thousands of certificates at once would delay heartbeats.
      if ((at + 1) % checksPerTurn === 0) await nextTurn();
    }
    return closed;
  }

  /** @returns how many connections it closed. */
  closeExpired(nowMs: number): number {
    let closed = 0;
    for (const [socket, expiresMs] of this.#sockets) {
      if (nowMs < expiresMs || socket.destroyed) continue;
      socket.destroy();
      closed++;
    }
    return closed;
  }
}
