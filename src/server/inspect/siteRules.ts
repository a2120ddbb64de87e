// Protects the dashboard from other sites. It checks the Host header against DNS rebinding, checks
// the origin of WebSockets, and sets a content policy. --cors relaxes none of this.

import { memberOrigin } from "../../protocol/inspect/memberOrigin.ts";
import type { Fields } from "../http/exchange.ts";
import { isOwnHost, isOwnOrigin, type OwnNames, type PageRequest } from "../http/ownOrigin.ts";

export interface SiteConfig extends Required<OwnNames> {
  /** Whether members may be added on ports that are not known yet. */
  readonly addsMembers: boolean;
}

/** `URL` accepts more characters in a host, such as the semicolon that ends a policy directive. */
const plainHost = /^([\w.-]+|\[[\da-f:.]+\])(:\d+)?$/i;

export class SiteRules {
  readonly #config: SiteConfig;

  constructor(config: SiteConfig) {
    this.#config = config;
  }

  /** @returns the site that the browser has asked for; undefined if it is rejected. */
  resolveSite(host: string | undefined, isSecure: boolean): URL | undefined {
    const site = URL.parse(`${isSecure ? "https" : "http"}://${host}`);
    if (site === null || !plainHost.test(host ?? "")) return undefined;

    return isSecure || isOwnHost(site.hostname, this.#config) ? site : undefined;
  }

  /** Whether the request's page was served by this member or by another one of the cluster. */
  admits(request: PageRequest): boolean {
    const site = this.resolveSite(request.header("host"), request.isSecure);
    if (site === undefined) return false;

    // Browsers always send an origin.
    const origin = request.header("origin");
    if (origin === undefined || isOwnOrigin(origin, request, this.#config)) return true;
    return this.#origins(site.hostname).some((url) => url.origin === origin);
  }

  /** Returns the headers for every file of the dashboard. */
  fields(site: URL): Fields {
    const sockets = new Set(this.#origins(site.hostname).map((url) => this.#socketSource(url)));
    const policy = [
      "default-src 'none'",
      "script-src 'self'",
      "style-src 'self'",
      "img-src 'self'",
      ["connect-src 'self'", ...sockets].join(" "),
      "base-uri 'none'",
      "form-action 'none'",
      "frame-ancestors 'none'",
      "require-trusted-types-for 'script'",
      "trusted-types simulator",
    ];

    return [
      ["Content-Security-Policy", policy.join("; ")],
      ["Cross-Origin-Opener-Policy", "same-origin"],
      ["Cross-Origin-Resource-Policy", "same-origin"],
      ["Referrer-Policy", "no-referrer"],
      ["X-Content-Type-Options", "nosniff"],
      ["X-Frame-Options", "DENY"],
    ];
  }

  #socketSource({ protocol, hostname, port }: URL): string {
    // A policy cannot name an IPv6 address, or a host with an underscore.
    const host = /[[_]/.test(hostname) ? "*" : hostname;
    const ports = this.#config.addsMembers ? "*" : port;
    const portSuffix = ports === "" ? "" : `:${ports}`;
    return `${protocol.replace("http", "ws")}//${host}${portSuffix}`;
  }

  #origins(hostname: string): readonly URL[] {
    return this.#config
      .clientUrls()
      .flatMap((text) => memberOrigin(text, hostname) ?? [])
      .filter(({ host }) => plainHost.test(host));
  }
}
