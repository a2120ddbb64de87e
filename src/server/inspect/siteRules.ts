// Protects the dashboard from other sites. It checks the Host header against DNS rebinding, checks
// the origin of WebSockets, and sets a content policy. --cors relaxes none of this.
import { isIP } from "node:net";
import type { Fields } from "../json/exchange.ts";
import { memberOrigin } from "./memberOrigin.ts";

export interface SiteConfig {
  /** Returns the URLs that the members currently advertise, and that of their gateway. */
  readonly clientUrls: () => readonly string[];
  /** Names that the owner has listed; `*` admits none here. */
  readonly hostWhitelist: readonly string[];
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

  /**
   * An attacker can point a DNS name at this machine, but cannot do so with an address, with
   * "localhost", or with a name that a certificate proves.
   *
   * @returns the site that the browser has asked for; undefined if it is rejected.
   */
  resolveSite(host: string | undefined, isSecure: boolean): URL | undefined {
    const text = `${isSecure ? "https" : "http"}://${host}`;
    if (!plainHost.test(host ?? "") || !URL.canParse(text)) return undefined;

    const site = new URL(text);
    const { hostname } = site;
    const isKnown =
      isSecure ||
      hostname === "localhost" ||
      isIP(hostname.replace(/^\[|\]$/g, "")) !== 0 ||
      this.#config.hostWhitelist.includes(hostname) ||
      this.#origins("localhost").some((url) => url.hostname === hostname);
    return isKnown ? site : undefined;
  }

  /** Whether a page of `origin` was served by this member or by another one of the cluster. */
  admits(site: URL, origin: string | undefined): boolean {
    // Browsers always send an origin. A proxy may have ended TLS before the member.
    if (origin === undefined || origin === `https://${site.host}`) return true;
    return [site, ...this.#origins(site.hostname)].some((url) => url.origin === origin);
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
