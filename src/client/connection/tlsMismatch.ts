// Explains why a server closed a connection before its first response. A TLS port gives no reason
// to a client without TLS, and none to a client whose certificate it rejects.

import { X509Certificate } from "node:crypto";
import type { ConnectionOptions } from "node:tls";
import { attempt } from "../../base/attempt.ts";
import { type DialOptions, dial } from "../../net/dial.ts";
import { tlsRequiredText } from "../../net/errorText.ts";

const probeMsMax = 1_000;

/** @returns `reason`, with the cause if TLS explains it. */
export async function explainEarlyClose(
  url: URL,
  reason: string,
  { socketPath, proxy, tls, signal }: DialOptions,
): Promise<string> {
  if (url.protocol === "https:" || url.protocol === "wss:") {
    const expiredAt = findPastExpiry(tls?.cert);
    if (expiredAt !== undefined) return `the client certificate has expired at ${expiredAt}`;
    const hasCertificate = (tls?.cert ?? tls?.pfx ?? tls?.secureContext) !== undefined;
    return hasCertificate
      ? `${reason}; it may have rejected the client certificate, and its log has the reason`
      : `${reason}; it may require a client certificate`;
  }

  // The probe sends neither credentials nor a request, so the server need not be verified.
  const options = {
    socketPath,
    proxy,
    signal,
    tls: { rejectUnauthorized: false },
    timeoutMs: probeMsMax,
  };
  const port = url.port || 80;
  const usesTls = await dial(new URL(`https://${url.hostname}:${port}`), options).then(
    (socket) => {
      socket.destroy();
      return true;
    },
    (error: NodeJS.ErrnoException) => /^ERR_SSL_.*ALERT/.test(error.code ?? ""),
  );

  return usesTls
    ? `${tlsRequiredText}: use an https:// endpoint, with the CA and client certificates`
    : reason;
}

/** @returns undefined unless the certificate has expired by this host's clock. */
function findPastExpiry(cert: ConnectionOptions["cert"]): string | undefined {
  const validTo = attempt(() => new X509Certificate([cert].flat()[0] ?? "").validTo);
  const expiresMs = Date.parse(validTo ?? "");
  return expiresMs <= Date.now() ? new Date(expiresMs).toISOString() : undefined;
}
