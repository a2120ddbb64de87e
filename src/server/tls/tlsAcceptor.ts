// The TLS side of a server, for clients and peers alike: reloads certificates while it runs, and
// checks those of callers, and of the peers that the member calls.

import { X509Certificate } from "node:crypto";
import type { Socket } from "node:net";
import type { Server, TLSSocket, TlsOptions } from "node:tls";
import { remoteHostOf } from "../../base/addressOf.ts";
import type { Clock, Log } from "../../base/ports.ts";
import { RateLimitedLog } from "../../base/rateLimitedLog.ts";
import type { CertificatePair } from "../../net/certificateFiles.ts";
import { commonNameOf, readRemoteCertificate } from "../../net/remoteCertificate.ts";
import type { CertificateRejection } from "../rejections/certificateRejection.ts";
import { incomingHint } from "../rejections/setupHints.ts";
import {
  type CertificatePolicy,
  certificateError,
  type RemoteEnd,
  requiresClientCert,
} from "./certificatePolicy.ts";
import type { TlsLimits } from "./cipherSuites.ts";
import type { OpenConnections } from "./openConnections.ts";
import { TlsFiles } from "./tlsFiles.ts";

/** Paths of files, which are read again when they change, and the rules for callers. */
export interface ServerTlsSettings extends CertificatePolicy, TlsLimits {
  readonly certFile?: string;
  readonly keyFile?: string;
}

/**
 * TLS with a self-signed certificate and none from callers. It encrypts, but proves no identity.
 */
export interface AutoTls extends TlsLimits {
  readonly auto: true;
  /** The certificate's lifetime, by default one year. */
  readonly validYears?: number;
  /** The certificate and its key, once they are generated. */
  readonly own?: CertificatePair;
}

export interface TlsAcceptorOptions {
  readonly settings: ServerTlsSettings | AutoTls;
  readonly log: Log;
  readonly clock: Clock;
  /** A further rule for callers, which also applies after the handshake. */
  readonly connections?: OpenConnections | undefined;
}

export class TlsAcceptor {
  /** There are no rules if callers need no certificate. */
  readonly #rules: CertificatePolicy | undefined;
  readonly #connections: OpenConnections | undefined;
  readonly #files: TlsFiles;
  readonly #rejections: RateLimitedLog;

  /** @throws {CertificateFileError} for unusable files; OpenSSL's error for cipher suites. */
  constructor({ settings, log, clock, connections }: TlsAcceptorOptions) {
    this.#connections = connections;
    this.#rules = "auto" in settings || !requiresClientCert(settings) ? undefined : settings;
    this.#files = new TlsFiles({ ...settings, verifiesRemote: this.requiresClientCert }, log);
    this.#rejections = new RateLimitedLog(log, clock);
  }

  get requiresClientCert(): boolean {
    return this.#rules !== undefined;
  }

  /** Whether a certificate must have an allowed name, or be absent from a CRL. */
  get hasLists(): boolean {
    return Boolean(this.#rules?.allowedCn ?? this.#rules?.allowedHostname ?? this.#rules?.crlFile);
  }

  /** The certificate that callers currently receive. */
  get certificate(): X509Certificate | undefined {
    const { cert } = this.#files.settings;
    return cert === undefined ? undefined : new X509Certificate(`${cert}`);
  }

  /** Options for a server that is then passed to `guard`. */
  get serverOptions(): TlsOptions {
    return {
      ...this.#files.settings,
      requestCert: this.requiresClientCert,
      // `guard` rejects the caller: Node would close the connection without a log line.
      rejectUnauthorized: false,
    };
  }

  /** Reads the files that have changed, and returns a number that changes with `serverOptions`. */
  refresh(): number {
    this.#files.refresh();
    return this.#files.generation;
  }

  /**
   * Existing `secureConnection` listeners receive only accepted sockets. Later ones must check that
   * the socket is not destroyed, so they cannot be combined with `close`.
   *
   * @param close takes over a socket whose certificate was rejected.
   * @param isExempt selects connections that the server authenticates by other means.
   */
  guard(
    server: Server,
    close: (socket: TLSSocket, rejection: CertificateRejection) => void = (socket) =>
      socket.destroy(),
    isExempt?: (socket: TLSSocket) => boolean,
  ): void {
    let { generation } = this.#files;
    server.prependListener("connection", (socket: Socket) => {
      // Node.js caches the address at its first use, and cannot get it from a closed socket.
      void socket.remoteAddress;
      if (generation === this.refresh()) return;
      generation = this.#files.generation;
      server.setSecureContext(this.#files.settings);
    });
    server.on("tlsClientError", (error, socket) => {
      this.warn(socket, error.message);
      socket.destroy();
    });

    const listeners = server.listeners("secureConnection");
    server.removeAllListeners("secureConnection");
    server.on("secureConnection", (socket: TLSSocket) => {
      const fault = isExempt?.(socket) ? undefined : this.admit(socket);
      if (fault === undefined) {
        for (const listener of listeners) listener.call(server, socket);
        return;
      }

      this.warn(socket, fault.reason);
      close(socket, fault);
    });
  }

  /**
   * The one decision about the remote certificate, whichever side has opened the connection.
   * @returns why the socket must be closed. It is also closed later if `connections` rejects it.
   */
  admit(socket: TLSSocket, remote?: RemoteEnd): CertificateRejection | undefined {
    if (this.#rules === undefined) return undefined;
    const error = certificateError(socket, this.#files, this.#rules, remote);
    if (error !== undefined) return error;

    this.#files.limitSessions(socket);
    const reason = this.#connections?.admit(socket);
    return reason === undefined ? undefined : { kind: "holder", reason };
  }

  /** Logs a rejected connection. The log is rate-limited, since any caller can cause one. */
  warn(socket: TLSSocket, error: string): void {
    const from = remoteAddressOf(socket);
    const { subject, issuer, serialNumber } = readRemoteCertificate(socket);
    this.#rejections.warn(`${from} ${error}`, "rejected connection", {
      "remote-addr": from,
      "server-name": `${socket.servername || ""}`,
      error,
      ...incomingHint(error),
      ...(serialNumber !== undefined && {
        subject: commonNameOf(subject) ?? "",
        issuer: commonNameOf(issuer) ?? "",
        serial: serialNumber,
      }),
    });
  }
}

/** After a failed handshake only the TCP socket has the address, and no public API leads to it. */
const remoteAddressOf = (socket: TLSSocket & { readonly _parent?: Socket | null }): string =>
  remoteHostOf(socket) ?? remoteHostOf(socket._parent ?? {}) ?? "unknown";
