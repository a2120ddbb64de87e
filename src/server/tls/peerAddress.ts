// As in etcd, the names and addresses in a peer's certificate limit from where it may call, so that
// a stolen certificate is of no use elsewhere.
import type { X509Certificate } from "node:crypto";
import { reverse } from "node:dns/promises";
import { listAltNames } from "../../net/hostNames.ts";
import { resolveAllAddresses } from "../../net/nameResolver.ts";

/** Name look-ups. Both reject, or return an empty list, if there is no response. */
export interface NameService {
  addressesOf(host: string): Promise<readonly string[]>;
  hostsAt(address: string): Promise<readonly string[]>;
}

const systemNames: NameService = {
  addressesOf: resolveAllAddresses,
  hostsAt: (address) => reverse(address),
};

/**
 * @param from the caller's address.
 * @returns why the certificate does not fit it. A certificate without names and addresses fits
 * everywhere.
 */
export async function callerAddressFault(
  certificate: Pick<X509Certificate, "subjectAltName" | "checkIP">,
  from: string,
  names: NameService = systemNames,
): Promise<string | undefined> {
  // Remove the IPv6 prefix of an IPv4 address, and the zone of a link-local one.
  const address = from.replace(/^::ffff:(?=\d+\.)|%.*$/gi, "");
  const hosts = listAltNames(certificate.subjectAltName, "DNS:");
  const addresses = listAltNames(certificate.subjectAltName, "IP Address:");

  if (hosts.length === 0 && addresses.length === 0) return undefined;
  if (certificate.checkIP(address) !== undefined) return undefined;
  if (hosts.length === 0) return `certificate is valid for ${addresses.join(", ")}, not ${address}`;
  if (await isOneOf(address, hosts, names)) return undefined;
  return `${address} does not match any of DNSNames ${hosts.join(", ")}`;
}

/** Resolves at the first match, so that the hanging name of a lost peer delays no other peer. */
function isOneOf(address: string, hosts: readonly string[], names: NameService): Promise<boolean> {
  const plain = hosts.filter((host) => !host.startsWith("*."));
  const isListed = (name: string): boolean =>
    hosts.some((host) => (host.startsWith("*.") ? name.endsWith(host.slice(1)) : name === host));
  const lookups = [
    ...plain.map(async (host) => (await names.addressesOf(host)).includes(address)),
    names.hostsAt(address).then((found) => found.some(isListed)),
  ];

  // `Promise.any` skips only rejections, so a lookup without a match must reject.
  const matches = lookups.map(async (lookup) => (await lookup) || Promise.reject());
  return Promise.any(matches).catch(() => false);
}
