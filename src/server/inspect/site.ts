// The dashboard on a member's client port. The host loads this module on first use.
import type { IncomingMessage } from "node:http";
import type { MethodTable } from "../api/call.ts";
import { type HttpReply, type HttpRequest, plainType } from "../json/exchange.ts";
import { sendFile } from "./files.ts";
import { type InspectParts, pageMethods } from "./methods.ts";
import { SiteRules } from "./siteRules.ts";

export interface SiteParts extends InspectParts {
  readonly hostWhitelist: readonly string[];
  readonly gatewayUrl?: string | undefined;
}

const disallowedHostText =
  "The dashboard is not served under this host name. Use an IP address, an advertised name or TLS, or add the name to --host-whitelist.\n";

export class Site {
  readonly methods: MethodTable;
  readonly #rules: SiteRules;

  constructor(parts: SiteParts) {
    this.methods = pageMethods(parts);
    this.#rules = new SiteRules({
      clientUrls: () => {
        const urls = parts.member.service.members().flatMap(({ clientUrls }) => clientUrls);
        return parts.gatewayUrl === undefined ? urls : [...urls, parts.gatewayUrl];
      },
      hostWhitelist: parts.hostWhitelist,
      addsMembers: parts.requestAction !== undefined,
    });
  }

  async serve(name: string, request: HttpRequest, reply: HttpReply): Promise<void> {
    const site = this.#rules.resolveSite(request.header("host"), request.isSecure);
    if (site === undefined) reply.respond(421, plainType, disallowedHostText);
    else await sendFile({ name, fields: this.#rules.fields(site) }, request, reply);
  }

  /** Whether this request may open the page's WebSocket. */
  admits({ headers, socket }: IncomingMessage): boolean {
    const site = this.#rules.resolveSite(headers.host, "encrypted" in socket);
    return site !== undefined && this.#rules.admits(site, headers.origin);
  }
}
