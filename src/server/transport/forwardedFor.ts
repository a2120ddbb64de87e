// Tells the callers behind a proxy apart. Anyone can send X-Forwarded-For, so the result may only
// decide which anonymous connection is closed first.
import { isIPv4, isIPv6 } from "node:net";

/**
 * Reads the last address, which the nearest proxy has added.
 * @returns an IPv4 address, an IPv6 network, or "" if there is no valid address.
 */
export function parseForwardedFor(header: string): string {
  const last = header.slice(header.lastIndexOf(",") + 1).trim();
  // Some load balancers append the caller's port.
  const address = /^\[(.*)\](?::\d+)?$/.exec(last)?.[1] ?? last;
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
