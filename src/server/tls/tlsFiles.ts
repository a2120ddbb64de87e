// A TLS context from files, rebuilt when they change, or when a CA expires or becomes valid.

import { constants, type X509Certificate } from "node:crypto";
import { statSync } from "node:fs";
import type { SecureContext, SecureContextOptions, TLSSocket } from "node:tls";
import { createSecureContext } from "node:tls";
import { attempt } from "../../base/attempt.ts";
import { errorMessage } from "../../base/builtins.ts";
import type { Log } from "../../base/ports.ts";
import {
  CertificateFileError,
  type CertificatePair,
  readCertificates,
  readPair,
} from "../../net/certificateFiles.ts";
import { isValidNow } from "../../net/directIssuer.ts";
import { presentedIssuers } from "../../net/remoteCertificate.ts";
import { issuersOfSystem } from "../../net/systemIssuers.ts";
import { opensslCiphers, type TlsLimits } from "./cipherSuites.ts";
import { asAnchors } from "./issuers.ts";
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

type Certificates = Pick<Contents, "pair" | "issuers">;

interface Contents {
  readonly pair: CertificatePair | undefined;
  readonly issuers: readonly X509Certificate[];
  readonly settings: SecureContextOptions;
  readonly context: SecureContext;
  /** The subjects of the issuers that are valid. */
  readonly validNames: ReadonlySet<string>;
  /** The period in which none of the known CAs expires or becomes valid. */
  readonly sinceMs: number;
  untilMs: number;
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
    this.#contents = build(source, read(source), log);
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

  /** A resumed session has no chain to check, so all sessions end when a presented CA expires. */
  limitSessions(socket: TLSSocket): void {
    for (const { valid_to } of presentedIssuers(socket, this.#contents.validNames)) {
      this.#contents.untilMs = Math.min(this.#contents.untilMs, Date.parse(valid_to) + 1);
    }
  }

  /** Reads changed files. Checking a few timestamps costs nothing beside a handshake. */
  refresh(): void {
    const nowMs = Date.now();
    if (nowMs < this.#contents.sinceMs || nowMs >= this.#contents.untilMs) {
      this.#contents = build(this.#source, this.#contents, this.#log);
      this.#generation++;
    }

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
      this.#contents = build(this.#source, read(this.#source), this.#log);
      this.#log.info("reloaded TLS certificates");
    } catch (error) {
      // A certificate may be replaced some moments before its key.
      const why = errorMessage(error);
      this.#log.error("failed to reload TLS certificates; keeping the previous ones", { why });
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

function read({ certFile, keyFile, own, verifiesRemote, trustedCaFile }: TlsSource): Certificates {
  const pair = certFile !== undefined && keyFile !== undefined ? readPair(certFile, keyFile) : own;
  if (!verifiesRemote) return { pair, issuers: [] };
  if (trustedCaFile === undefined) return { pair, issuers: issuersOfSystem(process.env) };
  return { pair, issuers: readCertificates(trustedCaFile) };
}

function build(source: TlsSource, { pair, issuers }: Certificates, log: Log): Contents {
  const nowMs = Date.now();
  const changesMs = issuers.flatMap((ca) => [Date.parse(ca.validFrom), Date.parse(ca.validTo) + 1]);
  const sinceMs = Math.max(...changesMs.filter((ms) => ms <= nowMs));
  const untilMs = Math.min(...changesMs.filter((ms) => ms > nowMs));

  const { trustedCaFile: file, cipherSuites = [] } = source;
  const validNames = new Set(issuers.filter(isValidNow).map(({ subject }) => subject));
  for (const { subject, validFrom: from, validTo: to } of issuers) {
    if (file === undefined || validNames.has(subject)) continue;
    log.warn("ignoring a CA that has expired or is not yet valid", { file, subject, from, to });
  }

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
  const context = createSecureContext(settings);
  return { pair, issuers, settings, context, validNames, sinceMs, untilMs };
}

// Identifies the files' present state; "missing" for an absent one.
function readStamp({ certFile, keyFile, trustedCaFile, crlFile }: TlsSource): string {
  return [certFile, keyFile, trustedCaFile, crlFile]
    .map((file) => (file === undefined ? "" : readFileStamp(file)))
    .join();
}

function readFileStamp(path: string): string {
  const stats = attempt(() => statSync(path));
  return stats ? `${stats.ino} ${stats.mtimeMs} ${stats.size}` : "missing";
}
