// Identifies a client in reports of the load and of leases.

export interface ClientId {
  /** The logged-in user or the name in the client's certificate; empty if there is neither. */
  readonly user: string;
  /** `host:port`; "local" for an embedded client or a Unix socket. */
  readonly address: string;
}
