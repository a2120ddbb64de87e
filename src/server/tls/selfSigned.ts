// Creates a key and a self-signed certificate for --auto-tls.
import type { CertificatePair } from "../../net/certificateFiles.ts";
import { issueCertificate, yearMs } from "../../pki/issue.ts";
import type { AutoTls } from "./tlsAcceptor.ts";

/** @param hosts names and addresses for which the certificate is valid. */
export function makeCertificate(
  hosts: readonly string[],
  nowMs: number,
  validYears = 1,
): CertificatePair {
  const purposes = ["serverAuth", "clientAuth"] as const;
  // Clients can also use the certificate as their trusted CA.
  return issueCertificate({ hosts, purposes, isCa: true, nowMs, validMs: validYears * yearMs });
}

/** Adds a certificate for the hosts and for loopback to automatic TLS that has none yet. */
export function withOwnCertificate<Given extends object>(
  tls: Given | AutoTls,
  hosts: readonly string[],
): Given | AutoTls {
  if (!("auto" in tls) || tls.own !== undefined) return tls;
  const names = new Set([...hosts, "localhost", "127.0.0.1", "::1"]);
  return { ...tls, own: makeCertificate([...names], Date.now(), tls.validYears) };
}
