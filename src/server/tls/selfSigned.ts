// Creates a key and a self-signed certificate for --auto-tls.
import type { CertificatePair } from "./certificateFiles.ts";
import { issueCertificate, yearMs } from "./issue.ts";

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
