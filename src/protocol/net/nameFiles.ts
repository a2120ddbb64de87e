// Interprets the files that configure name resolution: hosts, resolv.conf and nsswitch.conf.
import { readFileSync } from "node:fs";
import { isIP } from "node:net";

/** The longest name in DNS, without its final dot. */
const nameLengthMax = 253;
/** resolv.conf(5) caps `ndots` at this value. */
const ndotsMax = 15;

/** Not every system has these files. The read is synchronous, since libuv's pool may be busy. */
export function readNameFile(name: "hosts" | "resolv.conf" | "nsswitch.conf"): string {
  try {
    return readFileSync(`/etc/${name}`, "utf8");
  } catch {
    return "";
  }
}

export const ownHostName = (): string => process.getBuiltinModule("node:os").hostname();

/** @param text in the format of hosts(5). */
export function addressesInHostsFile(host: string, text: string): readonly string[] {
  const name = host.toLowerCase();
  const lowercase = text.toLowerCase();
  // A file that blocks advertisements can have a hundred thousand lines.
  if (!lowercase.includes(name)) return [];

  const addresses: string[] = [];
  for (const [address = "", ...names] of wordsByLine(lowercase)) {
    if (names.includes(name) && isIP(address) !== 0) addresses.push(address);
  }
  return addresses;
}

/**
 * The names to query, in order, according to `search` and `ndots` in resolv.conf(5).
 *
 * @param ownName the name of this host, whose domain is the default search list.
 */
export function searchNames(host: string, text: string, ownName: string): readonly string[] {
  if (host.endsWith(".")) return [host];

  const lines = wordsByLine(text);
  const search = lines.findLast(([key]) => key === "search" || key === "domain");
  const domains = search?.slice(1) ?? [ownName.replace(/^[^.]*\.?/, "")];
  const qualified = domains
    .map((domain) => domain.replace(/\.$/, ""))
    .filter((domain) => domain !== "")
    .map((domain) => `${host}.${domain}`)
    .filter((name) => name.length <= nameLengthMax);

  const options = lines.filter(([key]) => key === "options").flat();
  const ndots = options.findLast((word) => word.startsWith("ndots:"))?.split(":")[1] ?? "1";
  const dotsMin = Math.min(Number.parseInt(ndots, 10) || 0, ndotsMax);
  return host.split(".").length > dotsMin ? [host, ...qualified] : [...qualified, host];
}

/**
 * Whether the system looks for this name in the hosts file, then in DNS, and nowhere else.
 *
 * @param text in the format of nsswitch.conf(5).
 */
export function usesOnlyFilesAndDns(host: string, text: string, ownName: string): boolean {
  const name = host.toLowerCase().replace(/\.$/, "");
  const isOwn = name === ownName.toLowerCase() || /^_|(^|\.)localhost(\.localdomain)?$/.test(name);
  const mayKnowName = (service: string): boolean => {
    if (/^mdns[46]?_minimal$/.test(service)) return name.endsWith(".local");
    return service !== "myhostname" || isOwn;
  };

  // An action in brackets, such as [NOTFOUND=return], belongs to the service before it.
  const line = /^\s*hosts:([^#\n]*)/m.exec(text)?.[1] ?? "";
  const entries = [...line.matchAll(/(\w+)(\s*\[[^\]]*\])?/g)];
  const relevant = entries.filter(([, service = ""]) => mayKnowName(service));
  return relevant.map(([entry]) => entry).join(" ") === "files dns";
}

const wordsByLine = (text: string): string[][] =>
  text.split("\n").map((line) =>
    line
      .replace(/[#;].*/, "")
      .trim()
      .split(/\s+/),
  );
