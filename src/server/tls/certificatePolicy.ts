// Which certificates a member accepts: the same rules for clients, and for peers in each direction.
import { X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import type { TLSSocket } from "node:tls";
import { validityDetail } from "../../net/certificateDates.ts";
import {
  checkDirectIssuer,
  checkEachLink,
  describeFault,
  isValidNow,
  type Purpose,
  signersOf,
} from "../../net/directIssuer.ts";
import { coversHost } from "../../net/hostNames.ts";
import { commonNameOf, remoteChain, remoteFields } from "../../net/remoteCertificate.ts";
import { type CertificateRejection, certificateTexts } from "../rejections/certificateRejection.ts";
import type { TlsFiles } from "./tlsFiles.ts";

/** A list of exact names, or a text in which commas separate them. */
export type AllowedNames = string | readonly string[];

/** Rules for the certificates of callers, and of the peers that a member calls. */
export interface CertificatePolicy {
  /**
   * The file of trusted issuers. With it, callers must show a certificate. Without it, the system's
   * issuers are trusted.
   */
  readonly trustedCaFile?: string;
  /** Callers must show a certificate. */
  readonly clientCertAuth?: boolean;
  /** File of revoked certificates. */
  readonly crlFile?: string;
  /** Accepted common names or host names. */
  readonly allowedCn?: AllowedNames;
  readonly allowedHostname?: AllowedNames;
}

/** The remote end of a completed handshake. */
export interface RemoteEnd {
  readonly purpose: Purpose;
  /** Whether OpenSSL has rejected its chain. */
  readonly needsSecondCheck: boolean;
}

/** Whether callers must show a certificate: any rule about certificates implies it. */
export function requiresClientCert(rules: CertificatePolicy): boolean {
  const { clientCertAuth, trustedCaFile, allowedCn, allowedHostname } = rules;
  return clientCertAuth === true || Boolean(trustedCaFile || allowedCn || allowedHostname);
}

/** @returns why the remote end, by default a caller, must be rejected; otherwise undefined. */
export function certificateError(
  socket: TLSSocket,
  files: Pick<TlsFiles, "issuers" | "revocationFault">,
  { allowedCn, allowedHostname, crlFile }: CertificatePolicy,
  remote: RemoteEnd = { purpose: "clientAuth", needsSecondCheck: !socket.authorized },
): CertificateRejection | undefined {
  const { purpose, needsSecondCheck } = remote;
  const role = purpose === "clientAuth" ? "client" : "server";
  // `authorized` is also true for a resumed TLS 1.3 session that never had a certificate.
  const fields = remoteFields(socket);
  if (fields === undefined) return { kind: "holder", reason: certificateTexts.missing(role) };

  // Parsing is expensive, and most connections do not need it.
  const parsed = (): X509Certificate => new X509Certificate(fields.raw);
  const fault = needsSecondCheck && checkDirectIssuer(parsed(), files.issuers, purpose);
  const dates = validityDetail(fields);
  const unverified = (detail: string): CertificateRejection => ({
    kind: "chain",
    reason: `${certificateTexts.unverified(role)}: ${detail}${dates}`,
  });
  if (fault) {
    const cause = describeFault(fault, `${socket.authorizationError}`);
    const reason = cause ? `${socket.authorizationError}` : describeAuthorizationError(socket);
    return unverified(reason + cause);
  }
  // A resumed session has the verdict of its first handshake.
  if (dates !== "") return unverified("CERT_HAS_EXPIRED");

  if (crlFile !== undefined) {
    const revocationFault = needsSecondCheck
      ? files.revocationFault(withoutRoots(withSigners(parsed(), files.issuers)))
      : checkRevocation(socket, files);
    if (revocationFault !== undefined) return { kind: "revocationList", reason: revocationFault };
  }

  // A caller receives its error, and must not learn the allowed names.
  const notAllowed = (found: string | undefined, allowed: AllowedNames): string =>
    role === "client"
      ? certificateTexts.notAllowed(role)
      : `${certificateTexts.notAllowed(role)}: it must have one of the names "${allowed}", but has "${found ?? ""}"`;
  const name = commonNameOf(fields.subject);
  if (allowedCn !== undefined && !splitNames(allowedCn).some((one) => one === name)) {
    return { kind: "holder", reason: notAllowed(name, allowedCn) };
  }
  if (allowedHostname === undefined) return undefined;

  // OpenSSL's rules for names apply only to its chains, and Go's only to chains that Go accepts.
  const hosts = splitNames(allowedHostname);
  const certificate = parsed();
  if (!needsSecondCheck && hosts.some((host) => matchesInOpenssl(certificate, host))) {
    return undefined;
  }
  const reason = notAllowed(certificate.subjectAltName, allowedHostname);
  if (!hosts.some((host) => coversHost(certificate.subjectAltName, host))) {
    return { kind: "holder", reason };
  }

  const linkFault = checkEachLink(remoteChain(socket), files.issuers, purpose);
  return linkFault && { kind: "holder", reason: reason + describeFault(linkFault) };
}

/** The certificate, the trusted CAs whose keys have signed it, and so on for each of those. */
function withSigners(
  certificate: X509Certificate,
  issuers: readonly X509Certificate[],
): readonly X509Certificate[] {
  const found = new Set([certificate]);
  for (const one of found) {
    for (const signer of signersOf(one, issuers)) found.add(signer);
  }
  return [...found];
}

/** A root chooses its own serial number, which may equal one that it has issued and revoked. */
const withoutRoots = (chain: readonly X509Certificate[]): readonly X509Certificate[] =>
  chain.filter((one, at) => at === 0 || !one.checkIssued(one) || !one.verify(one.publicKey));

function checkRevocation(
  socket: TLSSocket,
  files: Pick<TlsFiles, "issuers" | "revocationFault">,
): string | undefined {
  const chain = remoteChain(socket);
  if (!leadsToIssuer(chain, files.issuers)) {
    return "cannot check revocation: the certificates must form one chain to a trusted CA";
  }

  return files.revocationFault(withoutRoots(chain));
}

/** Verifies the chain, so that a certificate with the same name cannot replace a revoked issuer. */
function leadsToIssuer(
  chain: readonly X509Certificate[],
  issuers: readonly X509Certificate[],
): boolean {
  for (const [at, certificate] of chain.entries()) {
    if (issuers.some((ca) => ca.raw.equals(certificate.raw) || isSignedBy(certificate, ca))) {
      return true;
    }

    const next = chain[at + 1];
    // Without a list of our own, Node.js has appended the root from its built-in list.
    if (next === undefined) return issuers.length === 0 && certificate.checkIssued(certificate);
    if (!isValidNow(next) || !certificate.verify(next.publicKey)) return false;
  }
  return false;
}

const isSignedBy = (certificate: X509Certificate, issuer: X509Certificate): boolean =>
  issuer.ca &&
  isValidNow(issuer) &&
  certificate.checkIssued(issuer) &&
  certificate.verify(issuer.publicKey);

function describeAuthorizationError({ authorizationError }: TLSSocket): string {
  return `${authorizationError}` === "INVALID_PURPOSE"
    ? "INVALID_PURPOSE: the extended key usage must include clientAuth; if the key usage omits digitalSignature, or nsCertType omits client, the trusted CA file must contain the direct issuer"
    : `${authorizationError}`;
}

/** The common name does not count as a host name, and `*` matches a whole label. */
function matchesInOpenssl(certificate: X509Certificate, host: string): boolean {
  // Certificates have no zones, as in fe80::1%eth0; Node throws for them.
  return isIP(host) === 0 || host.includes("%")
    ? certificate.checkHost(host, { subject: "never", partialWildcards: false }) !== undefined
    : certificate.checkIP(host) !== undefined;
}

function splitNames(names: AllowedNames): readonly string[] {
  if (typeof names !== "string") return names;
  // The whole text is included too, since a common name may itself contain a comma.
  return [names, ...names.split(",").map((name) => name.trim())];
}
