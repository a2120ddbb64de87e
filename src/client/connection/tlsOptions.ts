// Options for TLS connections.
import type { ConnectionOptions } from "node:tls";

/** The names are those of Node's `tls.connect`. */
export type TlsOptions = Pick<
  ConnectionOptions,
  "ca" | "cert" | "key" | "passphrase" | "servername" | "rejectUnauthorized"
>;
