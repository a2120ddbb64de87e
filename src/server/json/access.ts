// The gateway's rules for Host names, against DNS rebinding (CVE-2018-1099), and for page origins.
import { isFromOtherPage } from "./clientCertificate.ts";
import type { Fields, HttpRequest } from "./exchange.ts";
import { isOwnOrigin } from "./ownOrigin.ts";

export interface AccessRules {
  /** Origins that browsers may call from; all if it contains `*` or is empty. */
  readonly cors: readonly string[];
  /** Host names that requests over plain HTTP may use; all if it contains `*` or is empty. */
  readonly hostWhitelist: readonly string[];
}

export const openAccess: AccessRules = { cors: ["*"], hostWhitelist: ["*"] };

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
    if (request.isSecure || allows(this.#hosts, "*")) return undefined;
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

  /**
   * Whether a page that `--cors` excludes has sent the request. A browser sends a simple POST
   * without a preflight request.
   */
  hasUnlistedOrigin(request: HttpRequest): boolean {
    if (allows(this.#origins, "*")) return false;
    const origin = request.header("origin");
    if (origin === undefined || this.#origins.has(origin)) return false;
    return !isOwnOrigin(origin, (name) => request.header(name));
  }

  /** Headers for every response to the request. */
  corsFields(request: HttpRequest): Fields {
    if (allows(this.#origins, "*")) return this.#anyOriginHeaders;
    const origin = request.header("origin");
    return origin !== undefined && this.#origins.has(origin) ? corsFields(origin) : none;
  }
}

export const disallowedOriginText =
  "A page of another origin may use a client certificate only if --cors lists that origin.\n";

export const unlistedOriginText =
  "A page of another origin may call this API only if --cors lists that origin.\n";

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

function allows(set: ReadonlySet<string>, item: string): boolean {
  return set.size === 0 || set.has(item);
}

function corsFields(origin: string): Fields {
  return [headersField, methodsField, ["Access-Control-Allow-Origin", origin]];
}

function hostName(host: string): string {
  return host.replace(/:\d*$/, "").replace(/^\[(.*)\]$/, "$1");
}
