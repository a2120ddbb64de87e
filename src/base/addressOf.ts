// The address of a connection's other end, for logs, limits and certificate checks.

interface RemoteEnd {
  readonly remoteAddress?: string | undefined;
  readonly remotePort?: number | undefined;
}

/** Removes the prefix with which a listener for both IPv6 and IPv4 reports an IPv4 address. */
export const remoteHostOf = ({ remoteAddress }: RemoteEnd): string | undefined =>
  remoteAddress?.replace(/^::ffff:(?=\d+\.)/, "");

/** @returns `host:port`, or "" for a unix socket, a thread's port, or a disconnected client. */
export function addressOf(socket: RemoteEnd): string {
  const host = remoteHostOf(socket);
  if (!host) return "";
  return host.includes(":") ? `[${host}]:${socket.remotePort}` : `${host}:${socket.remotePort}`;
}

/** The host in a result of `addressOf`. */
export const hostOfAddress = (address: string): string =>
  address.slice(0, Math.max(0, address.lastIndexOf(":")));
