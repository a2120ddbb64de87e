// Binds a server as Go does, and therefore etcd: 0.0.0.0 and :: both mean IPv4 and IPv6.
import { once } from "node:events";
import { isIPv6, type ListenOptions, type Server } from "node:net";

/**
 * Without IPv6, both wildcards accept only IPv4. So does 0.0.0.0 if its port is in use for IPv6.
 * @throws the system's error, such as EADDRINUSE.
 */
export async function listenOn(server: Server, options: ListenOptions): Promise<void> {
  const bind = async (overrides: ListenOptions): Promise<void> => {
    await once(server.listen({ ...options, ...overrides }), "listening");
  };

  const { host } = options;
  if (host !== "0.0.0.0" && host !== "::") return await bind({});

  try {
    await bind({ host: "::" });
  } catch (error) {
    if (host === "::" && (error as NodeJS.ErrnoException).code === "EADDRINUSE") throw error;
    await bind({ host: "0.0.0.0" });
  }
}

/** Sorts IPv6 addresses first, so that 0.0.0.0 on the same port leaves them to their listeners. */
export function ipv6First(a: { readonly host: string }, b: { readonly host: string }): number {
  if (isIPv6(a.host) === isIPv6(b.host)) return 0;
  return isIPv6(a.host) ? -1 : 1;
}
