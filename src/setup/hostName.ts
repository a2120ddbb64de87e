// Host names and IP addresses in the flags of `init` and `join`.

import { BlockList, isIP, isIPv4, isIPv6 } from "node:net";
import { domainToASCII } from "node:url";
import { listInterfaceAddresses } from "../base/interfaceAddresses.ts";
import { addressText } from "../net/address.ts";

/** Every member's certificates include these, for commands on its own host. */
export const localNames: readonly string[] = ["localhost", "127.0.0.1", "::1"];

const loopback = new BlockList();
loopback.addSubnet("127.0.0.0", 8);
loopback.addAddress("::1", "ipv6");
const unspecified = new BlockList();
unspecified.addAddress("0.0.0.0");
unspecified.addAddress("::", "ipv6");

const isIn = (list: BlockList, host: string): boolean =>
  isIP(host) !== 0 && list.check(host, isIPv4(host) ? "ipv4" : "ipv6");

/**
 * Keeps the spelling of an address, because the member's name and URLs are derived from it.
 * @returns undefined unless `text` is a host that others can connect to.
 */
export function parseHost(text: string): string | undefined {
  const bare = text.replace(/^\[(.*)\]$/, "$1").toLowerCase();
  // A zone, as in fe80::1%eth0, has a meaning only on one host.
  if (isIP(bare) !== 0) return isIn(unspecified, bare) || bare.includes("%") ? undefined : bare;

  const name = /^\p{ASCII}*$|[/\\?#]/u.test(bare) ? bare : domainToASCII(bare);
  const isName = /^(?![\d.]+$)[\w-]+(\.[\w-]+)*\.?$/.test(name);
  return isName && name.replace(/\.$/, "").length <= 253 ? name : undefined;
}

export const httpsUrl = (host: string, port: number): string =>
  `https://${addressText({ host, port })}`;

/**
 * Returns the address to listen on. It covers all interfaces, since an advertised address may
 * belong to a NAT gateway, but a loopback address stays local.
 */
export function listenHost(host: string): string {
  if (/^localhost\.?$/.test(host)) return "localhost";
  if (isIn(loopback, host)) return host;
  if (isIPv4(host)) return "0.0.0.0";

  // If the interfaces are unknown, "::" is safe: it falls back to IPv4.
  const hasIpv6 = listInterfaceAddresses()?.some(({ family }) => family === "IPv6") ?? true;
  return isIPv6(host) || hasIpv6 ? "::" : "0.0.0.0";
}
