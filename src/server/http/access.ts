// The HTTP API's rules for Host names, against DNS rebinding (CVE-2018-1099), and for page origins.
import { isFromOtherPage } from "./clientCertificate.ts";
import type { Fields, HttpRequest } from "./exchange.ts";
import { isOwnOrigin, type OwnNames, type PageRequest } from "./ownOrigin.ts";

export interface AccessRules extends OwnNames {
  /** The origins whose pages may call, besides the member's own. `*` allows all. */
  readonly cors: readonly string[];
  /** Host names that requests over plain HTTP may use; all if it contains `*` or is empty. */
  readonly hostWhitelist: readonly string[];
}

export const defaultAccess: AccessRules = { cors: [], hostWhitelist: [] };
export const openAccess: AccessRules = { cors: ["*"], hostWhitelist: [] };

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

export class SiteAccess {
  readonly #origins: ReadonlySet<string>;
  readonly #hosts: ReadonlySet<string>;
  readonly #anyOriginHeaders: Fields = corsFields("*");

  constructor(rules: AccessRules) {
    this.#origins = new Set(rules.cors);
    this.#hosts = new Set(rules.hostWhitelist);
  }

  /** @returns the Host name if it is rejected, else undefined. */
  disallowedHost(request: HttpRequest): string | undefined {
    if (request.isSecure || this.#hosts.size === 0 || this.#hosts.has("*")) return undefined;
    const host = hostName(request.header("host") ?? "");
    return this.#hosts.has(host) ? undefined : host;
  }

  /**
   * Whether a page would gain access through the browser's certificate. `*` does not allow that.
   */
  hasDisallowedOrigin(request: HttpRequest): boolean {
    if (!request.hasCertificate || this.#origins.has(request.header("origin") ?? "")) return false;
    return isFromOtherPage((name) => request.header(name));
  }

  /** Headers for every response to the request. */
  corsFields(request: HttpRequest): Fields {
    if (this.#origins.has("*")) return this.#anyOriginHeaders;
    const origin = request.header("origin");
    return origin !== undefined && this.#origins.has(origin) ? corsFields(origin) : none;
  }
}

export const disallowedOriginText =
  "A page of another origin may use a client certificate only if --cors lists that origin.\n";

export const unlistedOriginText =
  "A page of another origin may call this API only if --cors lists that origin. Without TLS, the member's own origin must have an IP address, an advertised name, or a name in --host-whitelist.\n";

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

function corsFields(origin: string): Fields {
  return [headersField, methodsField, ["Access-Control-Allow-Origin", origin]];
}

function hostName(host: string): string {
  return host.replace(/:\d*$/, "").replace(/^\[(.*)\]$/, "$1");
}
