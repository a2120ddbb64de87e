// Resolves a name from the hosts file and DNS, without occupying a thread of libuv's pool.
import type { LookupAddress } from "node:dns";
import { Resolver } from "node:dns/promises";
import { readFile } from "node:fs/promises";
import { isIP } from "node:net";

const queryMsMax = 1_000;

export async function lookupDirectly(host: string): Promise<readonly LookupAddress[]> {
  const listed = addressesInHostsFile(host, await readTextOrEmpty("/etc/hosts"));
  const addresses = listed.length > 0 ? listed : await queryDns(host);
  return addresses.map((address) => ({ address, family: isIP(address) }));
}

async function queryDns(host: string): Promise<readonly string[]> {
  const resolver = new Resolver({ timeout: queryMsMax, tries: 1 });
  let failure = "ENOTFOUND";
  const onError = ({ code = failure }: NodeJS.ErrnoException): string[] => {
    if (code !== "ENOTFOUND" && code !== "ENODATA") failure = code;
    return [];
  };

  for (const name of searchNames(host, await readTextOrEmpty("/etc/resolv.conf"))) {
    const queries = [resolver.resolve4(name), resolver.resolve6(name)];
    const addresses = (await Promise.all(queries.map((query) => query.catch(onError)))).flat();
    if (addresses.length > 0) return addresses;
    // After a timeout, a later search domain could yield the address of a different host.
    if (failure === "ETIMEOUT") break;
  }

  throw Object.assign(new Error(`cannot resolve ${host} (${failure})`), { code: failure });
}

/** @param text in the format of hosts(5). */
export function addressesInHostsFile(host: string, text: string): readonly string[] {
  const name = host.toLowerCase();
  const addresses: string[] = [];
  for (const [address = "", ...names] of wordsByLine(text.toLowerCase())) {
    if (names.includes(name) && isIP(address) !== 0) addresses.push(address);
  }
  return addresses;
}

/** The names to query, in order, according to `search` and `ndots` in resolv.conf(5). */
export function searchNames(host: string, text: string): readonly string[] {
  if (host.endsWith(".")) return [host];

  const lines = wordsByLine(text);
  const [, ...domains] = lines.findLast(([key]) => key === "search" || key === "domain") ?? [];
  const option = lines.flat().findLast((word) => word.startsWith("ndots:"));
  const dotsMin = Number(option?.split(":")[1] ?? 1);

  const qualified = domains.filter((domain) => domain !== ".").map((domain) => `${host}.${domain}`);
  return host.split(".").length > dotsMin ? [host, ...qualified] : [...qualified, host];
}

const wordsByLine = (text: string): string[][] =>
  text.split("\n").map((line) =>
    line
      .replace(/[#;].*/, "")
      .trim()
      .split(/\s+/),
  );

/** Not every system has these files. */
const readTextOrEmpty = (file: string): Promise<string> => readFile(file, "utf8").catch(() => "");
