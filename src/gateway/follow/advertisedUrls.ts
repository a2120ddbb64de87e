// Selects the URLs of a member list at which the gateway may look for members.

import { ConfigError } from "../../base/configError.ts";
import { isTunnelUrl } from "../../net/tunnelUrl.ts";
import { dialledAddress, parseUpstream, type Upstream } from "../upstreams.ts";
import type { EndpointState } from "./endpointState.ts";
import type { ListedMember } from "./observations.ts";

export interface AdvertisedUrl {
  readonly memberId: string;
  readonly upstream: Upstream;
  /** Whether the server there must report a history ID, because its other IDs prove nothing. */
  readonly needsHistory?: boolean;
}

/** An arbiter advertises no URL. Each member's direct URLs precede its tunnels. */
export function selectAdvertisedUrls(
  members: readonly ListedMember[],
  given: readonly Upstream[],
): readonly AdvertisedUrl[] {
  // A member that SRV records do not list must not be preferred to those that they do.
  const priority = Math.max(...given.map((upstream) => upstream.priority));
  const all = members.flatMap(({ id, clientUrls, isLearner }) => {
    const ordered = clientUrls.toSorted((a, b) => Number(isTunnelUrl(a)) - Number(isTunnelUrl(b)));
    return ordered
      .flatMap(parseIfValid)
      .map((upstream) => ({ memberId: id, isLearner, upstream: { ...upstream, priority } }));
  });

  return all.filter(({ memberId, isLearner, upstream }) => {
    const key = routeKey(upstream);
    if (isLearner || given.some((one) => routeKey(one) === key)) return false;
    // Clients speak TLS or they do not, whichever member they get.
    if (!given.some(({ url }) => url.protocol === upstream.url.protocol)) return false;
    // A URL of several members is a balancer, which may lead back to this gateway.
    return all.every((other) => other.memberId === memberId || routeKey(other.upstream) !== key);
  });
}

export const advertises = (member: ListedMember, { ids, upstream }: EndpointState): boolean =>
  member.id === ids?.memberId &&
  member.clientUrls.flatMap(parseIfValid).map(dialledAddress).includes(dialledAddress(upstream));

/**
 * Whether a local endpoint may be the member's own, although it is not advertised: a Unix socket, or
 * another address with the member's port. These can be forwarded too, and a local cluster with equal
 * flags has equal IDs. Only the history ID, which is random, can then tell the two apart.
 */
export function mayListenAt(member: ListedMember, { ids, upstream }: EndpointState): boolean {
  if (member.id !== ids?.memberId || ids.historyId === undefined) return false;
  const ports = member.clientUrls.flatMap(parseIfValid).map(({ url }) => url.port);
  return upstream.route.socketPath !== undefined || ports.includes(upstream.url.port);
}

const routeKey = ({ url, route }: Upstream): string =>
  [url.origin, route.socketPath, route.tunnel?.url].join();

function parseIfValid(text: string): readonly Upstream[] {
  try {
    return [parseUpstream(text)];
  } catch (error) {
    if (error instanceof ConfigError) return [];
    throw error;
  }
}
