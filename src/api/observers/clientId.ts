// Identifies a client in reports of the load and of leases.

export interface ClientId {
  /** The logged-in user or the name in the client's certificate; empty if there is neither. */
  readonly user: string;
  /** The address as `host:port`, or "local" for an embedded client or a Unix socket. */
  readonly address: string;
}
