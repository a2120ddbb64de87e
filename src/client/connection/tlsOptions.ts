// Options for TLS connections.
import type { ConnectionOptions } from "node:tls";

/** The names are those of Node's `tls.connect`. */
export type TlsOptions = Pick<
  ConnectionOptions,
  "ca" | "cert" | "key" | "passphrase" | "servername" | "rejectUnauthorized"
>;

/**
 * Paths of PEM files, in place of `ca`, `cert` and `key`. The client uses renewed files without a
 * restart.
 */
export interface TlsFileOptions {
  readonly caFile?: string;
  readonly certFile?: string;
  readonly keyFile?: string;
}
