// The address of a member behind an HTTP proxy: the proxy's URL with "tunnel+" before its scheme,
// as in tunnel+https://host:443/path. A WebSocket to that URL carries the member's own TLS.
import { errorMessage } from "../base/builtins.ts";
import { ConnectFailure, toProxyCode } from "./connectFailure.ts";

export const tunnelPrefix = "tunnel+";

/** The WebSocket subprotocols, which select the port that a tunnel leads to. */
export const tunnelProtocols = { peer: "quorlet-peer", client: "quorlet-client" } as const;

/** Begins the message of each failure outside the member's own TLS. */
export const tunnelErrorText = "the tunnel to ";

export class TunnelError extends ConnectFailure {
  /** @param remote the proxy's URL or address. */
  constructor(remote: string, cause: ConnectFailure | string) {
    const message = `${tunnelErrorText}${remote} failed: ${errorMessage(cause)}`;
    super("proxy", toProxyCode(cause), message, cause);
  }
}

export interface TunnelRoute {
  /** The proxy's URL. */
  readonly url: URL;
  readonly port: keyof typeof tunnelProtocols;
  /** Use the tunnel only if a direct connection finds another server than a member. */
  readonly isFallback: boolean;
}

/** Uses no regular expression, since every command calls it. */
export function isTunnelUrl(text: string): boolean {
  if (!text.startsWith(tunnelPrefix)) return false;
  const url = text.slice(tunnelPrefix.length);
  const schemes = ["https://", "http://", "wss://", "ws://"];
  return schemes.some((scheme) => url.startsWith(scheme)) && URL.canParse(url);
}

/**
 * A client may also name a tunnel by the proxy's https URL, as it was passed to --tunnel.
 * @returns undefined if the address cannot be that of a tunnel.
 */
export function tunnelTo(port: TunnelRoute["port"], address: string): TunnelRoute | undefined {
  if (isTunnelUrl(address)) {
    return { url: new URL(address.slice(tunnelPrefix.length)), port, isFallback: false };
  }
  const mayBeTunnel = port === "client" && address.startsWith("https://");
  return mayBeTunnel ? { url: new URL(address), port, isFallback: true } : undefined;
}

/** The URL of the member inside a tunnel. Any other address is returned unchanged. */
export const innerUrl = (address: string): string =>
  isTunnelUrl(address) ? `https://${new URL(address).host}` : address;

/** Orders a list with commas for etcdctl 3.4, which takes the scheme from the first endpoint. */
export function withTunnelsLast(endpoints: string): string {
  const all = endpoints.split(",");
  const direct = all.filter((endpoint) => !isTunnelUrl(endpoint));
  const tunnels = all.filter(isTunnelUrl);
  return [...direct, ...tunnels].join();
}
