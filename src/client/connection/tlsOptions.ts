// Options for TLS connections.
import type { ConnectionOptions } from "node:tls";

/**
 * These options are passed to Node's `tls.connect`.
 *
 * - `ca`: the PEM certificates of the CAs to trust. Default: Node's trusted CAs.
 * - `cert`: the client's PEM certificate chain. Default: none.
 * - `key`: the PEM private key of `cert`. Default: none.
 * - `passphrase`: the passphrase of an encrypted `key`. Default: none.
 * - `servername`: the name that the server's certificate must have. Default: the address's host.
 * - `rejectUnauthorized`: whether to reject a server that cannot be verified. Default: true.
 */
export type TlsOptions = Pick<
  ConnectionOptions,
  "ca" | "cert" | "key" | "passphrase" | "servername" | "rejectUnauthorized"
>;

/**
 * Paths of PEM files, in place of `ca`, `cert` and `key`. The client uses renewed files without a
 * restart.
 */
export interface TlsFileOptions {
  /** The file with the CAs to trust, unless `ca` is given. Default: Node's trusted CAs. */
  readonly caFile?: string | undefined;
  /** The file with the client's certificate chain, unless `cert` is given. Default: none. */
  readonly certFile?: string | undefined;
  /** The file with the client's private key, unless `key` is given. Default: none. */
  readonly keyFile?: string | undefined;
}
