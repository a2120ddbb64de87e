// Queries DNS with the search list. Unlike getaddrinfo, a query occupies no thread of libuv's pool.
import type { SrvRecord } from "node:dns";
import type { Resolver } from "node:dns/promises";
import { isIP } from "node:net";
import { errorCode } from "../../base/builtins.ts";
import { clearTimeout, setTimeout } from "../../base/time/realTimers.ts";
import { dnsError, exchange, type NameServer } from "./dnsExchange.ts";
import { ownHostName, readNameFile, searchNames } from "./nameFiles.ts";

const dnsPort = 53;
/** Some networks drop queries for IPv6 addresses. RFC 8305 recommends this wait for a family. */
const secondFamilyMsMax = 50;

/** The module is loaded at first use, so that commands with an IP address start without it. */
export const loadDns = (): typeof import("node:dns") => process.getBuiltinModule("node:dns");

const namesToQuery = (name: string): readonly string[] =>
  searchNames(name, readNameFile("resolv.conf"), ownHostName());

/**
 * As in Go, the first name of the search list that has records is used, and any failure leads to
 * the next name.
 *
 * @throws the error for the name as it was given.
 */
export async function resolveSrv(
  name: string,
  resolver: Pick<Resolver, "resolveSrv"> = loadDns().promises,
  candidates = namesToQuery(name),
): Promise<SrvRecord[]> {
  let failure: unknown;
  for (const candidate of candidates) {
    try {
      const records = await resolver.resolveSrv(candidate);
      if (records.length > 0) return records;
    } catch (error) {
      if (candidate === name) failure = error;
    }
  }

  if (failure !== undefined) throw failure;
  return [];
}

/** The system's name servers, which Node lists as IP, IP:PORT or [IP]:PORT. */
function listNameServers(): readonly NameServer[] {
  return new (loadDns().Resolver)().getServers().map((text) => {
    if (isIP(text) !== 0) return { address: text, port: dnsPort };

    const [, address = "", port] = /^\[?(.*?)]?:(\d+)$/.exec(text) ?? [];
    return { address, port: Number(port) };
  });
}

/** The queries do not keep the process alive. */
export async function queryAddresses(
  host: string,
  servers = listNameServers(),
  candidates = namesToQuery(host),
): Promise<readonly string[]> {
  let failure = "ENOTFOUND";
  let skipsDomains = false;
  for (const name of candidates) {
    if (skipsDomains && name !== host) continue;

    try {
      return await queryBothFamilies(name, servers);
    } catch (error) {
      const code = String(errorCode(error));
      // The name may exist, and a later one could yield the address of a different host.
      if (code === "ESERVFAIL") throw dnsError(code, host);
      if (code !== "ETIMEOUT") continue;

      // The system resolver also tries only the name itself after a search domain has timed out.
      failure = code;
      if (name !== host) skipsDomains = true;
    }
  }

  throw dnsError(failure, host);
}

async function queryBothFamilies(name: string, servers: readonly NameServer[]): Promise<string[]> {
  const queries = new AbortController();
  const ipv4Query = exchange({ name, family: 4 }, servers, queries.signal);
  const ipv6Query = exchange({ name, family: 6 }, servers, queries.signal).catch(() => []);

  let timer: NodeJS.Timeout | undefined;
  const waitForIpv6 = (): Promise<string[]> => {
    timer = setTimeout(() => queries.abort(), secondFamilyMsMax).unref();
    return ipv6Query;
  };

  try {
    const ipv4 = await ipv4Query;
    return [...ipv4, ...(await waitForIpv6())];
  } catch (error) {
    // ENODATA means that the name exists, but has no IPv4 address.
    const ipv6 = await (errorCode(error) === "ENODATA" ? ipv6Query : waitForIpv6());
    if (ipv6.length === 0) throw error;
    return ipv6;
  } finally {
    clearTimeout(timer);
  }
}
