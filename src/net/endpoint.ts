// Converts an endpoint, as a user writes it on a command line, to a URL and a route.
import { innerUrl, isTunnelUrl, type TunnelRoute, tunnelTo } from "./tunnelUrl.ts";

export interface Endpoint {
  readonly origin: string;
  readonly isSecure: boolean;
  /** A unix socket to dial. The origin then only names the server. */
  readonly socketPath?: string;
  readonly tunnel?: TunnelRoute | undefined;
}

/**
 * @param hasTls whether an endpoint with `unix:` or without a scheme uses TLS.
 * @returns undefined if the address is invalid.
 */
export function parseEndpoint(endpoint: string, hasTls: boolean): Endpoint | undefined {
  // The common path avoids regular expressions, because compiling them would delay every command.
  if (endpoint.startsWith("unix:") || endpoint.startsWith("unixs:")) {
    const path = endpoint.replace(/^unixs?:(\/\/)?/, "");
    return socketEndpoint(path, hasTls || endpoint.startsWith("unixs:"));
  }
  if (isTunnelUrl(endpoint)) {
    const { origin } = new URL(innerUrl(endpoint));
    return { origin, isSecure: true, tunnel: tunnelTo("client", endpoint) };
  }

  const scheme = ["http://", "https://"].find((start) => endpoint.toLowerCase().startsWith(start));
  const rest = endpoint.slice(scheme?.length);
  const isSecure = scheme === undefined ? hasTls : scheme === "https://";
  const defaultHost = rest.startsWith(":") && rest !== ":" ? "127.0.0.1" : "";
  const url = `${isSecure ? "https" : "http"}://${defaultHost}${rest}`;
  if (rest === "" || rest.includes("://") || !URL.canParse(url)) return undefined;

  const { origin } = new URL(url);
  // Only an explicit https URL can be that of a tunnel.
  if (scheme === "https://") return { origin, isSecure, tunnel: tunnelTo("client", url) };
  return { origin, isSecure };
}

/** As in etcd, the certificate must be for the name of the socket's file, without a `:port`. */
function socketEndpoint(socketPath: string, isSecure: boolean): Endpoint | undefined {
  if (socketPath === "") return undefined;
  if (!isSecure) return { origin: "http://localhost", isSecure, socketPath };

  const name = socketPath.slice(socketPath.lastIndexOf("/") + 1).replace(/:\d*$/, "");
  const isHost = /^([\w.-]+|\[[\da-f:]+\])$/i.test(name) && URL.canParse(`https://${name}`);
  return { origin: `https://${isHost ? name : "socket.invalid"}`, isSecure, socketPath };
}
