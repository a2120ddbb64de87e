// The certificates that a cluster uses for its clients.

import type { ClientListeners } from "../server/host/control.ts";
import { makeCertificate } from "../server/tls/selfSigned.ts";

/** The TLS configuration for clients. Its files are read again when they change. */
export interface ClusterTls {
  /** The path of the members' certificate, in PEM format. Required. */
  readonly certFile: string;
  /** The path of the certificate's private key, in PEM format. Required. */
  readonly keyFile: string;
  /**
   * The path of the CAs that issue client certificates, in PEM format. If it is set, every client
   * must present a certificate. Default: none.
   */
  readonly trustedCaFile?: string;
  /**
   * Requires a certificate from every client, and accepts its common name as the user when
   * authentication is enabled. It requires `trustedCaFile`. Default: false.
   */
  readonly clientCertAuth?: boolean;
}

/**
 * Creates the TLS settings, with one certificate for all members.
 * @param host the address on which the members listen.
 * @internal
 */
export function createClusterTls(
  wanted: "self-signed" | ClusterTls,
  host: string,
): NonNullable<ClientListeners["tls"]> {
  if (wanted !== "self-signed") return wanted;
  const hosts = new Set([host, "localhost", "127.0.0.1", "::1"]);
  return { auto: true, own: makeCertificate([...hosts], Date.now()) };
}
