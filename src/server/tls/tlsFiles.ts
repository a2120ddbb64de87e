// A TLS context from files, rebuilt when they change.
import { constants, type X509Certificate } from "node:crypto";
import { statSync } from "node:fs";
import { createSecureContext, type SecureContext, type SecureContextOptions } from "node:tls";
import { errorMessage } from "../../base/builtins.ts";
import type { Log } from "../../base/ports.ts";
import { issuersOfSystem } from "../../protocol/net/systemIssuers.ts";
import { CertificateFileError, type CertificatePair, readPair } from "./certificateFiles.ts";
import { opensslCiphers, type TlsLimits } from "./cipherSuites.ts";
import { asAnchors, issuersOfFile } from "./issuers.ts";
import { RevocationLists } from "./revocation.ts";

export interface TlsSource extends TlsLimits {
  /** Certificate shown to the other side: from files, or given directly in `own`. */
  readonly certFile?: string | undefined;
  readonly keyFile?: string | undefined;
  readonly own?: CertificatePair | undefined;
  /** Whether the other side's certificate is checked. */
  readonly verifiesRemote: boolean;
  /** The file of trusted issuers. By default, the system's issuers are trusted. */
  readonly trustedCaFile?: string | undefined;
  /** File of revocation lists. */
  readonly crlFile?: string | undefined;
  /** The host names of which callers must have one. */
  readonly allowedHostname?: string | readonly string[] | undefined;
}

interface Contents {
  readonly settings: SecureContextOptions;
  readonly context: SecureContext;
  readonly issuers: readonly X509Certificate[];
}

export class TlsFiles {
  readonly #source: TlsSource;
  readonly #log: Log;
  #stamp: string;
  #contents: Contents;
  #revoked: RevocationLists | CertificateFileError | undefined;
  #generation = 0;

  /** @throws {CertificateFileError} for unusable files; OpenSSL's error for cipher suites. */
  constructor(source: TlsSource, log: Log) {
    this.#source = source;
    this.#log = log;
    this.#stamp = readStamp(source);
    this.#contents = read(source);
    this.#revoked = readRevocationLists(source);
    if (this.#revoked instanceof CertificateFileError) throw this.#revoked;
  }

  /** The settings for servers, which create a context of their own. */
  get settings(): SecureContextOptions {
    return this.#contents.settings;
  }

  get context(): SecureContext {
    return this.#contents.context;
  }

  /** Trusted issuers; empty if no certificates are checked, or if Node's own list applies. */
  get issuers(): readonly X509Certificate[] {
    return this.#contents.issuers;
  }

  /** Increases when servers must apply `settings` again, which also ends earlier TLS sessions. */
  get generation(): number {
    return this.#generation;
  }

  /**
   * @param shown the other side's certificate, then those of its issuers, if any.
   * @returns why they may be revoked. While the lists are unreadable, all are rejected.
   */
  revocationFault(shown: readonly X509Certificate[]): string | undefined {
    if (this.#revoked instanceof CertificateFileError) return this.#revoked.message;
    const revoked = this.#revoked?.findRevoked(shown);
    return revoked && `transport: certificate serial ${revoked.serialNumber.toLowerCase()} revoked`;
  }

  /** Reads changed files. Checking a few timestamps costs nothing beside a handshake. */
  refresh(): void {
    const stamp = readStamp(this.#source);
    if (stamp === this.#stamp) return;
    this.#stamp = stamp;
    this.#generation++;

    this.#revoked = readRevocationLists(this.#source);
    if (this.#revoked instanceof CertificateFileError) {
      const reason = this.#revoked.message;
      this.#log.error(
        "failed to read the CRL file; rejecting new connections until it is readable",
        { why: reason },
      );
    }

    try {
      this.#contents = read(this.#source);
      this.#log.info("reloaded TLS certificates");
    } catch (error) {
      // A certificate may be replaced some moments before its key.
      const reason = errorMessage(error);
      this.#log.error("failed to reload TLS certificates; keeping the previous ones", {
        why: reason,
      });
    }
  }
}

function readRevocationLists({
  crlFile,
}: TlsSource): RevocationLists | CertificateFileError | undefined {
  try {
    return crlFile === undefined ? undefined : RevocationLists.read(crlFile);
  } catch (error) {
    if (error instanceof CertificateFileError) return error;
    throw error;
  }
}

function read(source: TlsSource): Contents {
  const { certFile, keyFile, own, verifiesRemote, trustedCaFile, cipherSuites = [] } = source;
  const pair = certFile !== undefined && keyFile !== undefined ? readPair(certFile, keyFile) : own;
  const issuers = verifiesRemote ? readIssuers(trustedCaFile) : [];
  // A resumed session has no chain, so a revoked intermediate would go unnoticed, and a wildcard
  // such as *.service could not be accepted.
  const needsChain = source.crlFile !== undefined || source.allowedHostname !== undefined;

  const settings: SecureContextOptions = {
    ...pair,
    // Node's servers ignore `allowPartialTrustChain`. `asAnchors` has the same effect, except for a
    // certificate that is itself in the list.
    ...(issuers.length > 0 && { ca: asAnchors(issuers), allowPartialTrustChain: true }),
    ...(cipherSuites.length > 0 && {
      ciphers: opensslCiphers(cipherSuites),
      honorCipherOrder: true,
    }),
    ...(needsChain && { secureOptions: constants.SSL_OP_NO_TICKET }),
    minVersion: source.minVersion ?? "TLSv1.2",
    ...(source.maxVersion !== undefined && { maxVersion: source.maxVersion }),
  };
  return { settings, context: createSecureContext(settings), issuers };
}

function readIssuers(trustedCaFile: string | undefined): readonly X509Certificate[] {
  return trustedCaFile === undefined ? issuersOfSystem(process.env) : issuersOfFile(trustedCaFile);
}

// Identifies the files' present state; "missing" for an absent one.
function readStamp({ certFile, keyFile, trustedCaFile, crlFile }: TlsSource): string {
  return [certFile, keyFile, trustedCaFile, crlFile]
    .map((file) => (file === undefined ? "" : readFileStamp(file)))
    .join();
}

function readFileStamp(path: string): string {
  try {
    const { ino, mtimeMs, size } = statSync(path);
    return `${ino} ${mtimeMs} ${size}`;
  } catch {
    return "missing";
  }
}
