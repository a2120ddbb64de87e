// Finds the members of a new cluster in DNS: SRV records of _etcd-server._tcp and
// _etcd-server-ssl._tcp.
import type { SrvRecord } from "node:dns";
import { errorMessage } from "../base/builtins.ts";
import { StartError } from "../base/startError.ts";
import { addressText } from "../net/address.ts";
import type { MemberSeed } from "./identity.ts";

export interface SrvQuery {
  readonly domain: string;
  /** The suffix of the service name, or "" for none. */
  readonly serviceName: string;
  /** This member, whose name is not in DNS. */
  readonly self: { readonly name: string; readonly peerUrls: readonly string[] };
}

/** The needed functions of DNS. */
export interface SrvResolver {
  resolveSrv(name: string): Promise<SrvRecord[]>;
  /** All addresses of a host. */
  addresses(host: string): Promise<readonly string[]>;
}

const services = [
  { service: "etcd-server-ssl", scheme: "https" },
  { service: "etcd-server", scheme: "http" },
] as const;

/**
 * Returns all members in the order of their records, each with one URL. As in etcd, the member with
 * our URL gets our name, and the others are numbered.
 *
 * @throws {StartError} if there are no records, or none of them is this member.
 */
export async function discoverMembers(
  { domain, serviceName, self }: SrvQuery,
  resolver: SrvResolver,
): Promise<readonly Omit<MemberSeed, "id">[]> {
  const suffix = serviceName === "" ? "" : `-${serviceName}`;
  // The queries run together, so that a silent domain costs its timeout only once.
  const lookups = services.map(async ({ service, scheme }) => {
    const records = await resolver.resolveSrv(`_${service}${suffix}._tcp.${domain}`);
    return records.map((record) => formatUrl(scheme, record));
  });

  const failures: string[] = [];
  const urls: string[] = [];
  for (const outcome of await Promise.allSettled(lookups)) {
    if (outcome.status === "rejected") failures.push(errorMessage(outcome.reason));
    else urls.push(...outcome.value);
  }
  if (urls.length === 0) {
    throw new StartError(`no members found in DNS SRV records: ${failures.join("; ")}`);
  }

  const resolved = await Promise.all(self.peerUrls.map((url) => resolveUrl(url, resolver)));
  const own = resolved.flat();
  const members: Omit<MemberSeed, "id">[] = [];
  let found = false;
  for (const url of new Set(urls)) {
    const isOwn =
      self.peerUrls.includes(url) ||
      (await resolveUrl(url, resolver)).some((endpoint) => own.includes(endpoint));
    found ||= isOwn;
    members.push({ name: isOwn ? self.name : String(members.length), peerUrls: [url] });
  }

  if (!found) {
    throw new StartError(`the SRV records of ${domain} do not include ${self.peerUrls.join()}`);
  }
  return members;
}

const formatUrl = (scheme: string, { name, port }: SrvRecord): string =>
  `${scheme}://${addressText({ host: name.replace(/\.$/, ""), port })}`;

/** Returns the scheme, IP address and port for each address of the URL's host, if it has any. */
async function resolveUrl(url: string, resolver: SrvResolver): Promise<readonly string[]> {
  const { protocol, hostname, port } = new URL(url);
  const addresses = await resolver.addresses(hostname.replace(/^\[|\]$/g, "")).catch(() => []);
  return addresses.map((address) => `${protocol}${address} ${port}`);
}
