// Reads the lifetime of a client certificate of a cluster from `init`, and whether it is renewable.
// pki/clientCertificate.ts describes how a certificate records them.
import type { X509Certificate } from "node:crypto";

/** Certificates are backdated, so that hosts whose clocks are behind accept them. */
export const backdateMs = 86_400_000;
const defaultLifetimeMs = 365 * 86_400_000;

export interface ClientTerms {
  readonly lifetimeMs: number;
  readonly isRenewable: boolean;
  /** The families and `nameLabel`s of the certificates with which this one was obtained. */
  readonly origins: readonly string[];
}

export const issuedMsOf = ({ validFromDate }: X509Certificate): number =>
  validFromDate.getTime() + backdateMs;

export const expiresMsOf = ({ validToDate }: X509Certificate): number => validToDate.getTime();

/** The form in which members list certificates, including those of their CAs. */
export const fingerprintOf = ({ fingerprint256 }: X509Certificate): string =>
  Buffer.from(fingerprint256.replaceAll(":", ""), "hex").toString("base64url");

export function parseClientTerms(certificate: X509Certificate): ClientTerms {
  const hosts = (certificate.subjectAltName ?? "")
    .split(", ")
    .map((one) => one.replace(/^DNS:/, ""));
  const lifetimeMs = expiresMsOf(certificate) - issuedMsOf(certificate);

  // Releases before 0.7.0 add no name. There, a lifetime below the default was meant to end access.
  const isRenewable =
    hosts.includes("renewable.invalid") ||
    (!certificate.subjectAltName && lifetimeMs >= defaultLifetimeMs);
  const origins = hosts.flatMap((host) => /^([\w-]+)\.origin\.invalid$/.exec(host)?.[1] ?? []);
  return { lifetimeMs, isRenewable, origins };
}
