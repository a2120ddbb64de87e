// The certificates that a cluster uses for its clients.

import type { ClientListeners } from "../server/host/control.ts";
import { makeCertificate } from "../server/tls/selfSigned.ts";

/** Paths of files, which are read again when they change. */
export interface ClusterTls {
  readonly certFile: string;
  readonly keyFile: string;
  /** Authority of the clients' certificates. */
  readonly trustedCaFile?: string;
  /** Whether clients without a certificate are refused. */
  readonly clientCertAuth?: boolean;
}

/**
 * Creates the TLS settings, with one certificate for all members.
 * @param host on which the members listen.
 * @internal
 */
export function clientTlsOf(
  wanted: "self-signed" | ClusterTls,
  host: string,
): NonNullable<ClientListeners["tls"]> {
  if (wanted !== "self-signed") return wanted;
  const hosts = new Set([host, "localhost", "127.0.0.1", "::1"]);
  return { auto: true, own: makeCertificate([...hosts], Date.now()) };
}
