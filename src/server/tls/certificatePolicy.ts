// Which callers a server accepts by their certificate: the same rules for clients and peers.
import type { X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import type { TLSSocket } from "node:tls";
import type { TlsFiles } from "./tlsFiles.ts";

/** Rules for the certificates of callers. */
export interface CallerRules {
  /**
   * File of trusted issuers; with it, callers must show a certificate. Missing: the system's
   * issuers.
   */
  readonly trustedCaFile?: string;
  /** Callers must show a certificate. */
  readonly clientCertAuth?: boolean;
  /** File of revoked certificates. */
  readonly crlFile?: string;
  /** Accepted common names or host names, separated by commas. */
  readonly allowedCn?: string;
  readonly allowedHostname?: string;
}

/** Extended key usages of callers: clientAuth and any. */
const clientUsages: readonly string[] = ["1.3.6.1.5.5.7.3.2", "2.5.29.37.0"];
const invalidPurpose = "INVALID_PURPOSE";

/** Whether callers must show a certificate: any rule about certificates implies it. */
export function asksCallers(rules: CallerRules): boolean {
  const { clientCertAuth, trustedCaFile, allowedCn, allowedHostname } = rules;
  return clientCertAuth === true || Boolean(trustedCaFile || allowedCn || allowedHostname);
}

/** @returns why the caller must be rejected; undefined if it may connect. */
export function callerFault(
  socket: TLSSocket,
  files: Pick<TlsFiles, "issuers" | "revocationFault">,
  { allowedCn, allowedHostname }: CallerRules,
): string | undefined {
  const shown = certificatesOf(socket);
  const [certificate] = shown;
  if (certificate === undefined) return "client didn't provide a certificate";
  if (!socket.authorized && !isGoodForGo(socket, certificate, files.issuers)) {
    return `client certificate is not good: ${reasonOf(socket)}`;
  }
  const revocationFault = files.revocationFault(shown);
  if (revocationFault !== undefined) return revocationFault;
  const isAllowed =
    (allowedCn === undefined || partsOf(allowedCn).includes(commonName(socket))) &&
    (allowedHostname === undefined ||
      partsOf(allowedHostname).some((host) => isFor(certificate, host)));
  return isAllowed ? undefined : "client certificate authentication failed";
}

/** Certificates in the order in which the caller sent them: its own, then those of its issuers. */
function certificatesOf(socket: TLSSocket): readonly X509Certificate[] {
  const found: X509Certificate[] = [];
  let next = socket.getPeerX509Certificate();
  while (next !== undefined) {
    found.push(next);
    next = next.issuerCertificate;
  }
  return found;
}

/**
 * Accepts two kinds of certificates that Go accepts and OpenSSL rejects: one that the file of
 * issuers contains itself, without its issuer; and one whose key usage lacks digitalSignature, as
 * the openssl recipe in the manual of Kubernetes makes them.
 */
function isGoodForGo(
  { authorizationError }: TLSSocket,
  certificate: X509Certificate,
  issuers: readonly X509Certificate[],
): boolean {
  const { keyUsage: extendedUsages = clientUsages } = certificate;
  if (!isOfToday(certificate) || !extendedUsages.some((id) => clientUsages.includes(id))) {
    return false;
  }
  const isOnlyPurpose = `${authorizationError}` === invalidPurpose;
  return issuers.some(
    (issuer) =>
      issuer.raw.equals(certificate.raw) || (isOnlyPurpose && isSignedBy(certificate, issuer)),
  );
}

const isSignedBy = (certificate: X509Certificate, issuer: X509Certificate): boolean =>
  issuer.ca &&
  isOfToday(issuer) &&
  certificate.checkIssued(issuer) &&
  certificate.verify(issuer.publicKey);

function isOfToday({ validFrom, validTo }: X509Certificate): boolean {
  const now = Date.now();
  return Date.parse(validFrom) <= now && now <= Date.parse(validTo);
}

function reasonOf({ authorizationError }: TLSSocket): string {
  return `${authorizationError}` === invalidPurpose
    ? "INVALID_PURPOSE: its extended key usage must name clientAuth; if its key usage leaves out digitalSignature, the trusted file must hold its very issuer"
    : `${authorizationError}`;
}

const commonName = (socket: TLSSocket): string => `${socket.getPeerCertificate().subject?.CN}`;

/** As in Go: the common name is no host name, and `*` stands for a whole label. */
function isFor(certificate: X509Certificate, host: string): boolean {
  // Certificates have no zones, as in fe80::1%eth0; Node throws for them.
  return isIP(host) === 0 || host.includes("%")
    ? certificate.checkHost(host, { subject: "never", partialWildcards: false }) !== undefined
    : certificate.checkIP(host) !== undefined;
}

// A common name may itself contain a comma.
const partsOf = (names: string): readonly string[] => [
  names,
  ...names.split(",").map((name) => name.trim()),
];
