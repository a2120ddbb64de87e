// Explains why a server closed a connection before its first response. A TLS port gives no reason
// to a client without TLS, and none to a client whose certificate it rejects.

import { X509Certificate } from "node:crypto";
import type { ConnectionOptions } from "node:tls";
import { attempt } from "../../base/attempt.ts";
import { type ConnectFailure, createFailure, type OwnCode } from "../../net/connectFailure.ts";
import { type DialOptions, dial } from "../../net/dial.ts";

const probeMsMax = 1_000;

/** @returns `failure`, unless TLS explains it. */
export async function explainEarlyClose(
  url: URL,
  failure: ConnectFailure,
  { socketPath, proxy, tls, signal }: DialOptions,
): Promise<ConnectFailure> {
  const explain = (code: OwnCode, problem: string): ConnectFailure =>
    createFailure("tls", code, problem, failure);

  if (url.protocol === "https:" || url.protocol === "wss:") {
    const expiredAt = findPastExpiry(tls?.cert);
    if (expiredAt !== undefined) {
      const problem = `the client certificate has expired at ${expiredAt}`;
      return explain("CLIENT_CERTIFICATE_EXPIRED", problem);
    }

    const hasCertificate = (tls?.cert ?? tls?.pfx ?? tls?.secureContext) !== undefined;
    const code = hasCertificate ? "CLIENT_CERTIFICATE_REJECTED" : "CLIENT_CERTIFICATE_MISSING";
    return explain(code, failure.message);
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

  return usesTls ? explain("TLS_REQUIRED", "the port requires TLS") : failure;
}

/** @returns undefined unless the certificate has expired by this host's clock. */
function findPastExpiry(cert: ConnectionOptions["cert"]): string | undefined {
  const validTo = attempt(() => new X509Certificate([cert].flat()[0] ?? "").validTo);
  const expiresMs = Date.parse(validTo ?? "");
  return expiresMs <= Date.now() ? new Date(expiresMs).toISOString() : undefined;
}
