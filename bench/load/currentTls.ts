// Follows the certificate files of an existing cluster, which may be renewed during a benchmark.
import { Certificates } from "../../src/admin/connection/certificates.ts";
import { readTlsFiles, type TlsFlags } from "../../src/cli/connection/tlsFiles.ts";
import type { TlsOptions } from "../../src/client/connection/tlsOptions.ts";

export interface FollowedTls {
  readonly tls?: TlsOptions;
  /** Where `tls` was read from, if it has a client certificate. */
  readonly tlsFiles?: TlsFlags;
}

/** The key is the path of the certificate. Each thread has its own map. */
const followed = new Map<string, Certificates>();

export async function currentTls({ tls = {}, tlsFiles }: FollowedTls): Promise<TlsOptions> {
  if (tlsFiles === undefined) return tls;

  const certificates =
    followed.get(tlsFiles.cert) ??
    new Certificates(tls, async () => ({ ...tls, ...(await readTlsFiles(tlsFiles)) }));
  followed.set(tlsFiles.cert, certificates);
  return await certificates.current();
}
