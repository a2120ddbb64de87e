// The endpoints to which the gateway forwards.

import type { AddressInfo } from "node:net";
import { hostname } from "node:os";
import { ConfigError } from "../base/configError.ts";
import { listInterfaceAddresses } from "../base/interfaceAddresses.ts";
import { isLoopback } from "../base/loopback.ts";
import type { DialOptions } from "../net/dial.ts";
import { parseEndpoint } from "../net/endpoint.ts";
import { resolveAllAddresses } from "../net/nameResolver.ts";
import { hostOf, portOf, withoutLogin } from "../net/proxyRules.ts";

/** Limits each step of a connection attempt: the lookup, TCP, a proxy's response and so on. */
export const dialStepMsMax = 5_000;

export interface Upstream {
  /** The endpoint as the user wrote it. */
  readonly name: string;
  readonly url: URL;
  readonly route: Pick<DialOptions, "socketPath" | "tunnel">;
  /** Lower values are preferred, as in SRV records. */
  readonly priority: number;
}

/**
 * @param hasTls whether an endpoint without a scheme uses TLS. That selects HTTPS_PROXY instead of
 * HTTP_PROXY, and matters for --follow.
 */
export function parseUpstream(text: string, hasTls = false): Upstream {
  const name = withoutLogin(text);
  const endpoint = text.includes(":") ? parseEndpoint(text, hasTls) : undefined;
  if (endpoint === undefined) {
    throw new ConfigError(`an endpoint must be HOST:PORT or a URL; received "${name}"`);
  }

  // Commands recognize a proxy's https URL by its certificate, which the gateway does not see.
  // But a member's own URL has no path.
  const { origin, socketPath, tunnel } = endpoint;
  const isTunnel = tunnel !== undefined && (!tunnel.isFallback || tunnel.url.pathname !== "/");
  return { name, url: new URL(origin), route: isTunnel ? { tunnel } : { socketPath }, priority: 0 };
}

export const isWildcard = (address: string): boolean => address === "::" || address === "0.0.0.0";

const dialledHost = ({ url, route }: Upstream): string => hostOf(route.tunnel?.url ?? url);

/** Whether the endpoint means the caller's own host, wherever it is dialled. */
export function namesOwnHost(upstream: Upstream): boolean {
  const host = dialledHost(upstream).replace(/\.$/, "");
  const isAlias = /\.localhost$|^localhost\.localdomain$|^ip6-(localhost|loopback)$/.test(host);
  // A URL writes ::ffff:127.0.0.1 in hexadecimal.
  const isMapped = /^::ffff:7f[\da-f]{2}:/.test(host);
  const isSocket = upstream.route.socketPath !== undefined;
  return isSocket || isLoopback(host) || isWildcard(host) || isAlias || isMapped;
}

/** The socket or address that is dialled. The usual names of the own host are equal. */
export function dialledAddress({ url, route }: Upstream): string {
  const ownHost = /^(localhost|127\.0\.0\.1|0\.0\.0\.0|\[::1?\])(?=:|$)/;
  return route.socketPath ?? (route.tunnel?.url ?? url).host.replace(ownHost, "");
}

export function isOnThisHost(upstream: Upstream): boolean {
  const host = dialledHost(upstream);
  return namesOwnHost(upstream) || host === hostname().toLowerCase() || isOwnAddress(host);
}

const isOwnAddress = (address: string): boolean =>
  listInterfaceAddresses()?.some((one) => one.address === address) === true;

/** @throws {ConfigError} if an endpoint is the gateway itself, which would forward without end. */
export async function rejectLoops(
  upstreams: readonly Upstream[],
  listener: AddressInfo,
): Promise<void> {
  for (const { name, url, route } of upstreams) {
    const target = route.tunnel?.url ?? url;
    if (route.socketPath !== undefined || portOf(target) !== listener.port) continue;

    // Only a proxy may be able to resolve the name.
    const signal = AbortSignal.timeout(dialStepMsMax);
    const addresses = await resolveAllAddresses(hostOf(target), signal).catch(() => []);
    if (addresses.some((address) => reachesListener(address, listener))) {
      throw new ConfigError(
        `an endpoint must not be the gateway's own address; received "${name}"`,
      );
    }
  }
}

function reachesListener(address: string, listener: AddressInfo): boolean {
  if (address === listener.address || isWildcard(address)) return true;
  if (!isWildcard(listener.address)) return false;

  return address.startsWith("127.") || isOwnAddress(address);
}
