// Tells the callers behind a proxy apart. Anyone can send X-Forwarded-For, so the result may only
// decide which anonymous connection is closed first.
import { isIPv4, isIPv6 } from "node:net";

/** Real chains of proxies are shorter. Further addresses would only cost time at each eviction. */
export const forwardedAddressesMax = 8;

/**
 * Each proxy appends the address of its own caller, so an address is only as reliable as those to
 * its right.
 * @returns the addresses from right to left.
 */
export function parseForwardedFor(header: string): readonly string[] {
  if (header === "") return [];
  return header.split(",").slice(-forwardedAddressesMax).reverse().map(parseCaller);
}

/** @returns an IPv4 address, an IPv6 network, or "" if the text is not a valid address. */
function parseCaller(field: string): string {
  const text = field.trim();
  // Some load balancers append the caller's port.
  const address = /^\[(.*)\](?::\d+)?$/.exec(text)?.[1] ?? text;
  const ipv4 = /^(?:::ffff:)?([\d.]+)(?::\d+)?$/i.exec(address)?.[1] ?? "";

  if (isIPv4(ipv4)) return ipv4;
  // A zone has no meaning on another host, and may contain colons.
  return isIPv6(address) && !address.includes("%") ? formatNetwork(address) : "";
}

/** A single host can usually choose among all addresses of a /64 network. */
function formatNetwork(ipv6: string): string {
  const [head = [], tail = []] = ipv6.split("::").map((part) => part.split(":").filter(Boolean));
  const zeros = Array<string>(8 - head.length - tail.length).fill("0");
  return `${[...head, ...zeros, ...tail].slice(0, 4).join(":")}::/64`;
}
