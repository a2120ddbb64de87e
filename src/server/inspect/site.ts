// The dashboard on a member's client port. The host loads this module on first use.
import type { IncomingMessage } from "node:http";
import type { MethodTable } from "../../api/call.ts";
import { type HttpReply, type HttpRequest, plainType } from "../http/exchange.ts";
import { hostWhitelistAdvice, type OwnNames, toPageRequest } from "../http/ownOrigin.ts";
import { sendFile } from "./files.ts";
import { type InspectParts, pageMethods } from "./methods.ts";
import { SiteRules } from "./siteRules.ts";

export interface SiteParts extends InspectParts {
  readonly names: Required<OwnNames>;
}

const disallowedHostText = `The dashboard is not served under this host name. Use an IP address, an advertised name or TLS, or add the name to --host-whitelist.\n${hostWhitelistAdvice}\n`;

export class Site {
  readonly methods: MethodTable;
  readonly #rules: SiteRules;

  constructor(parts: SiteParts) {
    this.methods = pageMethods(parts);
    this.#rules = new SiteRules({ ...parts.names, addsMembers: parts.requestAction !== undefined });
  }

  async serve(name: string, request: HttpRequest, reply: HttpReply): Promise<void> {
    const site = this.#rules.resolveSite(request.header("host"), request.isSecure);
    if (site === undefined) reply.respond(421, plainType, disallowedHostText);
    else await sendFile({ name, fields: this.#rules.fields(site) }, request, reply);
  }

  /** Whether this request may open the page's WebSocket. */
  admits(request: IncomingMessage): boolean {
    return this.#rules.admits(toPageRequest(request));
  }
}
