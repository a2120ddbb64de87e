// Decides which HTTP requests may use their connection's client certificate. A browser presents its
// certificate for the requests of any page, and a reverse proxy for those of any client.
import type { IncomingMessage } from "node:http";
import type { Duplex } from "node:stream";
import type { TLSSocket } from "node:tls";
import { remoteFields } from "../../net/remoteCertificate.ts";

type HeaderLookup = (name: string) => string | undefined;

/** The user of each connection with a verified certificate, or "" if the certificate names none. */
export const certificateUsers = new WeakMap<Duplex, string>();

export const hasRemoteCertificate = (socket: Duplex): boolean =>
  "authorized" in socket && remoteFields(socket as TLSSocket) !== undefined;

const proxyHeaders = ["forwarded", "x-forwarded-for", "x-real-ip", "via"];

/** Returns the name of a header which shows that a proxy has forwarded the request. */
export const findProxyHeader = (header: HeaderLookup): string | undefined =>
  proxyHeaders.find((name) => header(name) !== undefined);

const isProxied = (header: HeaderLookup): boolean => findProxyHeader(header) !== undefined;

/** Browsers send `Origin` with every POST request and WebSocket handshake. */
function isCrossOrigin(header: HeaderLookup): boolean {
  const origin = header("origin");
  return origin !== undefined && origin !== `https://${header("host")}`;
}

/** Whether a browser presented its certificate for a page of another origin. */
export const isFromOtherPage = (header: HeaderLookup): boolean =>
  isCrossOrigin(header) && header("sec-fetch-site") !== "same-origin" && !isProxied(header);

/**
 * Returns the user of a WebSocket without a token. A page of another origin has none, even if
 * `--cors` allows it.
 */
export function webSocketUser({ socket, headers }: IncomingMessage): string | undefined {
  const header: HeaderLookup = (name) => headers[name]?.toString();
  if (isCrossOrigin(header) || isProxied(header)) return undefined;
  return certificateUsers.get(socket) || undefined;
}
