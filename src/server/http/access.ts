// The HTTP API's rules for Host names, against DNS rebinding (CVE-2018-1099), and for page origins.
import { isFromOtherPage } from "../tls/clientCertificate.ts";
import type { Fields, HttpRequest } from "./exchange.ts";
import { hostWhitelistAdvice, isOwnOrigin, type OwnNames, type PageRequest } from "./ownOrigin.ts";

export interface AccessRules extends OwnNames {
  /** The origins whose pages may call, besides the member's own. `*` allows all. */
  readonly cors: readonly string[];
  /** Host names that requests over plain HTTP may use; all if it contains `*` or is empty. */
  readonly hostWhitelist: readonly string[];
}

export const defaultAccess: AccessRules = { cors: [], hostWhitelist: [] };
export const openAccess: AccessRules = { cors: ["*"], hostWhitelist: [] };

/** Converts a page's URL to the form in which browsers send its origin. Other texts stay the same. */
export function toOrigin(text: string): string {
  const url = URL.parse(text);
  // `url.origin` is "null" for the schemes of browser extensions and apps.
  return url?.host ? `${url.protocol}//${url.host}` : text;
}

/**
 * A browser lets any page send a simple POST request or open a WebSocket, without a preflight
 * request. Programs send no origin.
 */
export function isOriginAllowed(request: PageRequest, rules: AccessRules): boolean {
  const origin = request.header("origin");
  if (origin === undefined || rules.cors.includes("*") || rules.cors.includes(origin)) return true;
  return isOwnOrigin(origin, request, rules);
}

const methodsField = ["Access-Control-Allow-Methods", "POST, GET, OPTIONS, PUT, DELETE"] as const;
const headersField = [
  "Access-Control-Allow-Headers",
  "accept, content-type, authorization",
] as const;
const none: Fields = [];
const anyOriginFields = fieldsAllowing("*");

/** @returns the Host name if it is rejected, else undefined. */
export function disallowedHost(request: HttpRequest, rules: AccessRules): string | undefined {
  const hosts = rules.hostWhitelist;
  if (request.isSecure || hosts.length === 0 || hosts.includes("*")) return undefined;
  const host = hostName(request.header("host") ?? "");
  return hosts.includes(host) ? undefined : host;
}

/** Whether a page would gain access through the browser's certificate. `*` does not allow that. */
export function hasDisallowedOrigin(request: HttpRequest, { cors }: AccessRules): boolean {
  if (!request.hasCertificate || cors.includes(request.header("origin") ?? "")) return false;
  return isFromOtherPage((name) => request.header(name));
}

/** Headers for every response to the request. */
export function corsFields(request: HttpRequest, { cors }: AccessRules): Fields {
  if (cors.includes("*")) return anyOriginFields;
  const origin = request.header("origin");
  return origin !== undefined && cors.includes(origin) ? fieldsAllowing(origin) : none;
}

export const disallowedOriginText =
  "A page of another origin may use a client certificate only if --cors lists that origin.\n";

export const unlistedOriginText = `A page of another origin may call this API only if --cors lists that origin. Without TLS, the member's own origin must have an IP address, an advertised name, or a name in --host-whitelist. ${hostWhitelistAdvice}\n`;

export const disallowedHostText = (host: string): string =>
  [
    "",
    "etcd received your request, but the Host header was unrecognized.",
    "",
    "Connect over TLS, or add the host name to the whitelist of the server:",
    `  --host-whitelist ${JSON.stringify(host)}`,
    "",
    "",
  ].join("\n");

function fieldsAllowing(origin: string): Fields {
  return [headersField, methodsField, ["Access-Control-Allow-Origin", origin]];
}

function hostName(host: string): string {
  return host.replace(/:\d*$/, "").replace(/^\[(.*)\]$/, "$1");
}
