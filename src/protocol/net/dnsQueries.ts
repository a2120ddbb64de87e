// Queries DNS with the search list. Unlike getaddrinfo, a query occupies no thread of libuv's pool.
import type { SrvRecord } from "node:dns";
import type { Resolver } from "node:dns/promises";
import { errorCode } from "../../base/builtins.ts";
import { clearTimeout, setTimeout } from "../../base/time/realTimers.ts";
import { ownHostName, readNameFile, searchNames } from "./nameFiles.ts";

/** The timeout doubles with each try, so a server has about seven seconds to respond. */
const queryOptions = { timeout: 1_000, tries: 3 };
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

type AddressResolver = Pick<Resolver, "cancel"> &
  Record<"resolve4" | "resolve6", (name: string) => Promise<string[]>>;

/** @param signal ends the queries, which keep the process alive until then. */
export async function queryAddresses(
  host: string,
  signal: AbortSignal,
  resolver: AddressResolver = new (loadDns().promises.Resolver)(queryOptions),
  candidates = namesToQuery(host),
): Promise<readonly string[]> {
  signal.addEventListener("abort", () => resolver.cancel());

  let failure = "ENOTFOUND";
  let skipsDomains = false;
  for (const name of candidates) {
    if (skipsDomains && name !== host) continue;
    signal.throwIfAborted();

    try {
      return await queryBothFamilies(resolver, name);
    } catch (error) {
      const code = String(errorCode(error));
      if (code !== "ENOTFOUND" && code !== "ENODATA") failure = code;
      // After a timeout, a later search domain could yield the address of a different host.
      if (code === "ETIMEOUT" && name !== host) skipsDomains = true;
    }
  }

  throw Object.assign(new Error(`cannot resolve ${host} (${failure})`), { code: failure });
}

async function queryBothFamilies(resolver: AddressResolver, name: string): Promise<string[]> {
  const ipv6Query = resolver.resolve6(name).catch((): string[] => []);
  const waitForIpv6 = (): Promise<string[]> =>
    new Promise((resolve) => {
      const timer = setTimeout(() => resolve([]), secondFamilyMsMax);
      void ipv6Query.then(resolve).finally(() => clearTimeout(timer));
    });

  try {
    const ipv4 = await resolver.resolve4(name);
    return [...ipv4, ...(await waitForIpv6())];
  } catch (error) {
    // ENODATA means that the name exists, but has no IPv4 address.
    const ipv6 = await (errorCode(error) === "ENODATA" ? ipv6Query : waitForIpv6());
    if (ipv6.length === 0) throw error;
    return ipv6;
  }
}
