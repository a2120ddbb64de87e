// A TLS connection after its handshake, without a network.
import type { X509Certificate } from "node:crypto";
import { PassThrough } from "node:stream";
import { TLSSocket } from "node:tls";
import { der, sequence } from "./chains/certificate.ts";

/**
 * @param chain the remote certificate, then its issuers.
 * @param authorizationError the result of OpenSSL's verification, if it has failed.
 */
export function socketWith(
  chain: readonly X509Certificate[],
  authorizationError?: string,
): TLSSocket {
  const linked = chain.reduceRight(
    (issuerCertificate, one) => ({ ...one.toLegacyObject(), issuerCertificate }),
    {},
  );
  return Object.assign(new TLSSocket(new PassThrough()), {
    authorized: authorizationError === undefined,
    authorizationError,
    getPeerCertificate: () => linked,
    getSession: () => sequence(...chain.slice(0, 1).map(({ raw }) => der(0xa3, raw))),
  });
}
