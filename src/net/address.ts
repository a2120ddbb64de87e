// Addresses as users write them: host:port.

export interface Address {
  readonly host: string;
  /** For listening, 0 means any free port. */
  readonly port: number;
  /** A Unix socket. The host is then only a name for certificates, and the port is 0. */
  readonly path?: string;
}

/** Puts IPv6 addresses in brackets, as in URLs. */
export function addressText({ host, port, path }: Address): string {
  if (path !== undefined) return path;
  return host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
}

/** @returns undefined if `text` is not host:port. */
export function parseAddress(text: string): Address | undefined {
  const [, bracketed, plain, port] =
    /^(?:\[([0-9a-f:.]+)\]|([\w.-]+)):(\d{1,5})$/i.exec(text) ?? [];
  const host = bracketed ?? plain;
  if (host === undefined || Number(port) > 65_535) return undefined;
  return { host, port: Number(port) };
}

/** Address for dialling the peer with this URL: etcd's `http` becomes `ws`, with or without TLS. */
export function linkUrl(peerUrl: string): string {
  return peerUrl.replace(/^http/, "ws").replace(/\/$/, "");
}
