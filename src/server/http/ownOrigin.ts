// Recognizes the requests of pages that have the member's own origin, also behind a reverse proxy.
// A page of another origin cannot make a browser send any of the headers that are used here.
import type { IncomingMessage } from "node:http";
import { isIP } from "node:net";
import type { HttpRequest } from "./exchange.ts";

export type PageRequest = Pick<HttpRequest, "header" | "isSecure">;

/** The host names that the operator has given to the cluster. */
export interface OwnNames {
  /** `*` adds no name. */
  readonly hostWhitelist: readonly string[];
  /** Returns the URLs that the members currently advertise, and that of their gateway. */
  readonly clientUrls?: () => readonly string[];
}

/** Ends every message that suggests the flag, whose default admits all hosts. */
export const hostWhitelistAdvice =
  "With that flag, the member rejects HTTP requests without TLS for all other hosts, so list every name and address that clients use, such as --host-whitelist=NAME,localhost,127.0.0.1";

export const toPageRequest = ({ headers, socket }: IncomingMessage): PageRequest => ({
  header: (name) => headers[name]?.toString(),
  isSecure: "encrypted" in socket,
});

/**
 * Whether a host is safe from DNS rebinding without TLS. The owner of any other name can point it
 * at this machine.
 */
export function isOwnHost(hostname: string, { hostWhitelist, clientUrls }: OwnNames): boolean {
  if (/(^|\.)localhost$/.test(hostname)) return true;
  if (isIP(hostname.replace(/^\[|\]$/g, "")) !== 0) return true;
  if (hostWhitelist.includes(hostname)) return true;
  return (clientUrls?.() ?? []).some((url) => URL.parse(url)?.hostname === hostname);
}

export function isOwnOrigin(origin: string, request: PageRequest, names: OwnNames): boolean {
  const hostHeader = request.header("host");
  // Some libraries send the server's address without a scheme, which no browser does.
  if (origin === hostHeader && origin !== "null") return true;
  if (!URL.canParse(origin)) return false;

  const { protocol, host, hostname } = new URL(origin);
  // A proxy may have ended TLS, so the scheme only determines the default port.
  const isOriginHost = (name: string | undefined): boolean =>
    name !== undefined && URL.parse(`${protocol}//${name}`)?.host === host;

  // Only the member's certificate can prove such a name.
  if (protocol === "http:" && !isOwnHost(hostname, names)) {
    return request.isSecure && isOriginHost(hostHeader);
  }
  // Browsers send this only to https URLs and to localhost.
  if (request.header("sec-fetch-site") === "same-origin") return true;

  // In a chain of proxies, the first entry is the one that the browser has asked for.
  const requested = [
    hostHeader,
    request.header("x-forwarded-host")?.split(",", 1)[0]?.trim(),
    /^(?:[^,]*;)?\s*host="?([^";,]+)/i.exec(request.header("forwarded") ?? "")?.[1],
  ];
  return requested.some(isOriginHost);
}
