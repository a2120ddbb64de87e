// Resolves host names so that one hanging name delays neither other lookups nor the process's exit.
//
// Only the system resolver, getaddrinfo, knows all of the system's name services and its order of
// addresses. But a call cannot be cancelled, even by `process.exit`, and all calls of a process
// share two threads of libuv's pool. DNS is therefore queried directly first. While it does not
// respond, the system resolver is called only if another name service may know the name.
import type { LookupAddress } from "node:dns";
import { isIP } from "node:net";
import { clearTimeout, setTimeout } from "../../base/time/realTimers.ts";
import { loadDns, queryAddresses } from "./dnsQueries.ts";
import {
  addressesInHostsFile,
  ownHostName,
  readNameFile,
  usesOnlyFilesAndDns,
} from "./nameFiles.ts";

type Addresses = readonly LookupAddress[];

export interface NameSources {
  hostsFile(host: string): readonly string[];
  dns(host: string): Promise<readonly string[]>;
  system(host: string, allFamilies: boolean): Promise<Addresses>;
  /** Whether the system resolver may find the name outside the hosts file and DNS. */
  hasOtherServices(host: string): boolean;
  /** @returns a function that stops the timer. */
  startTimer(run: () => void, delayMs: number): () => void;
}

export interface LookupOptions {
  /** Ends the wait. */
  readonly signal?: AbortSignal | undefined;
  /** Include the addresses of a family in which this host has no address. */
  readonly allFamilies?: boolean;
  /** Whether the process may exit during the wait. Default: false. */
  readonly isUnref?: boolean | undefined;
}

/** How long the system resolver may take if it can only select and sort addresses already found. */
export const sortingMsMax = 100;
/** How long DNS may take before the system's other name services are asked. */
export const dnsHeadStartMs = 250;
/** How long a source may take before the addresses of a less reliable one are used. */
export const responseMsMax = 1_000;
/**
 * The limit on remembered results, of which the oldest is dropped, and on names that are being
 * queried in DNS. Further names go to the system resolver.
 */
const namesMax = 1_024;

interface Lookup {
  readonly host: string;
  readonly allFamilies: boolean;
  readonly key: string;
  /** It is aborted when the lookup has a result, or no caller is left. */
  readonly signal: AbortSignal;
}

interface SharedLookup {
  readonly result: Promise<Addresses>;
  readonly controller: AbortController;
  callerCount: number;
}

export class NameResolver {
  readonly #sources: NameSources;
  readonly #lookups = new Map<string, SharedLookup>();
  readonly #known = new Map<string, { addresses: Addresses; isInDns: boolean }>();
  /** A query outlasts its lookup, so that a slow server still renews the known addresses. */
  readonly #dnsQueries = new Map<string, Promise<Addresses>>();
  /** Calls of the system resolver that may hang have their own queue, and so at most one thread. */
  readonly #queueTails = { prompt: Promise.resolve(), mayHang: Promise.resolve() };
  /** The calls of the system resolver that are in flight. A call can outlast its lookup. */
  readonly #systemCalls = new Map<string, Promise<Addresses>>();

  constructor(sources: NameSources) {
    this.#sources = sources;
  }

  /** Concurrent calls for one name share a lookup. */
  async resolve(host: string, options: LookupOptions = {}): Promise<Addresses> {
    const { signal, allFamilies = false } = options;
    signal?.throwIfAborted();

    const key = `${host} ${allFamilies}`;
    let shared = this.#lookups.get(key);
    if (shared === undefined) {
      const controller = new AbortController();
      const result = this.#lookUp({ host, allFamilies, key, signal: controller.signal });
      shared = { result, controller, callerCount: 0 };
      this.#lookups.set(key, shared);
    }

    shared.callerCount++;
    try {
      return await untilAborted(shared.result, signal);
    } finally {
      shared.callerCount--;
      if (shared.callerCount === 0) {
        this.#lookups.delete(key);
        shared.controller.abort();
      }
    }
  }

  async #lookUp(lookup: Lookup): Promise<Addresses> {
    const listed = withFamilies(this.#sources.hostsFile(lookup.host));
    if (listed.length > 0) {
      const sorted = this.#querySystem(lookup, "prompt").catch(() => listed);
      return await Promise.race([sorted, this.#after(sortingMsMax, lookup, listed)]);
    }

    // Not every system has a hosts file at the usual path.
    if (lookup.host === "localhost") return await this.#querySystem(lookup, "prompt");

    return await this.#lookUpInServices(lookup);
  }

  async #lookUpInServices(lookup: Lookup): Promise<Addresses> {
    const known = this.#known.get(lookup.key);
    const hasOtherServices = this.#sources.hasOtherServices(lookup.host);
    const mayBeElsewhere = hasOtherServices && known?.isInDns !== true;

    let isInDns = false;
    const dns = this.#queryDns(lookup).then((addresses) => {
      isInDns = true;
      if (lookup.signal.aborted && !mayBeElsewhere) this.#remember(lookup, addresses, isInDns);
      return addresses;
    });
    const waitMs = mayBeElsewhere ? dnsHeadStartMs : responseMsMax;
    const ended = Promise.allSettled([dns]).then(([outcome]) => outcome);
    const outcome = await Promise.race([ended, this.#after(waitMs, lookup, undefined)]);

    let found: Promise<Addresses>;
    if (outcome?.status === "fulfilled") {
      found = this.#confirm(lookup, outcome.value, hasOtherServices);
    } else if (outcome?.status === "rejected") {
      found = this.#orKnown(lookup, this.#querySystem(lookup, "prompt"), responseMsMax);
    } else if (mayBeElsewhere) {
      found = this.#orKnown(lookup, this.#raceSlowDns(lookup, dns), responseMsMax);
    } else {
      found = this.#orKnown(lookup, dns, 0);
    }

    const addresses = await found;
    if (addresses !== known?.addresses) this.#remember(lookup, addresses, isInDns);
    return addresses;
  }

  /** The system resolver may prefer another name service to DNS, or another order of addresses. */
  async #confirm(lookup: Lookup, inDns: Addresses, hasOtherServices: boolean): Promise<Addresses> {
    if (!hasOtherServices && inDns.length === 1) return inDns;

    const fallback = this.#after(hasOtherServices ? responseMsMax : sortingMsMax, lookup, inDns);
    return await Promise.race([this.#querySystem(lookup, "prompt"), fallback]);
  }

  /** A failure of DNS decides nothing, since only the system resolver may know the name. */
  #raceSlowDns(lookup: Lookup, dns: Promise<Addresses>): Promise<Addresses> {
    const system = this.#querySystem(lookup, "mayHang");
    const lateDns = dns.then(
      (addresses) => this.#after(sortingMsMax, lookup, addresses),
      () => system,
    );
    return Promise.race([system, lateDns]);
  }

  /** Uses the name's last addresses, if there are any, unless `result` settles in time. */
  #orKnown(lookup: Lookup, result: Promise<Addresses>, waitMs: number): Promise<Addresses> {
    const known = this.#known.get(lookup.key);
    if (known === undefined) return result;

    const fallback = waitMs > 0 ? this.#after(waitMs, lookup, known.addresses) : known.addresses;
    return Promise.race([result, fallback]);
  }

  #queryDns({ host }: Lookup): Promise<Addresses> {
    const inFlight = this.#dnsQueries.get(host);
    if (inFlight !== undefined) return inFlight;
    if (this.#dnsQueries.size >= namesMax) return Promise.reject(new Error("too many DNS queries"));

    const query = this.#sources
      .dns(host)
      .then(withFamilies)
      .finally(() => this.#dnsQueries.delete(host));
    this.#dnsQueries.set(host, query);
    return query;
  }

  #querySystem(lookup: Lookup, queue: "prompt" | "mayHang"): Promise<Addresses> {
    const { host, allFamilies, key, signal } = lookup;
    const inFlight = this.#systemCalls.get(key);
    if (inFlight !== undefined) return inFlight;

    const result = this.#queueTails[queue].then(() => {
      signal.throwIfAborted();
      const call = this.#sources.system(host, allFamilies);
      this.#systemCalls.set(key, call);
      return call.finally(() => this.#systemCalls.delete(key));
    });
    this.#queueTails[queue] = result.then(ignore, ignore);
    return result;
  }

  /** Resolves with `value` after the delay, or never if the lookup ends before. */
  #after<T>(delayMs: number, { signal }: Lookup, value: T): Promise<T> {
    return new Promise((resolve) => {
      if (signal.aborted) return;
      const stop = this.#sources.startTimer(() => resolve(value), delayMs);
      signal.addEventListener("abort", stop);
    });
  }

  #remember({ key }: Lookup, addresses: Addresses, isInDns: boolean): void {
    this.#known.delete(key);
    this.#known.set(key, { addresses, isInDns });

    const [oldest = key] = this.#known.keys();
    if (this.#known.size > namesMax) this.#known.delete(oldest);
  }
}

const ignore = (): void => {};

const withFamilies = (addresses: readonly string[]): Addresses =>
  addresses.map((address) => ({ address, family: isIP(address) }));

function untilAborted<T>(result: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  let onAbort: () => void;
  return new Promise<T>((resolve, reject) => {
    result.then(resolve, reject);
    onAbort = () => reject(signal?.reason);
    signal?.addEventListener("abort", onAbort);
  }).finally(() => signal?.removeEventListener("abort", onAbort));
}

/** No lookup takes this long. */
const lookupMsMax = 3_600_000;

/** These variables change what getaddrinfo does. */
const resolverVariables = ["LD_PRELOAD", "LOCALDOMAIN", "RES_OPTIONS", "HOSTALIASES"];

const resolver = new NameResolver({
  hostsFile: (host) => addressesInHostsFile(host, readNameFile("hosts")),
  dns: queryAddresses,
  system: (host, allFamilies) => {
    const { promises, ADDRCONFIG } = loadDns();
    const hints = allFamilies || process.platform === "win32" ? 0 : ADDRCONFIG;
    return promises.lookup(host, { all: true, hints });
  },
  hasOtherServices: (host) =>
    resolverVariables.some((name) => process.env[name]) ||
    // This option selects DNS over TCP.
    /\buse-vc\b/.test(readNameFile("resolv.conf")) ||
    !usesOnlyFilesAndDns(host, readNameFile("nsswitch.conf"), ownHostName()),
  startTimer: (run, delayMs) => {
    const timer = setTimeout(run, delayMs).unref();
    return () => clearTimeout(timer);
  },
});

/** All connections of this thread share one resolver. */
export async function resolveName(host: string, options: LookupOptions = {}): Promise<Addresses> {
  const keepAlive = options.isUnref ? undefined : setTimeout(ignore, lookupMsMax);
  try {
    return await resolver.resolve(host, options);
  } finally {
    clearTimeout(keepAlive);
  }
}

/** Every address of a name or an IP address, for a comparison with other addresses. */
export async function resolveAllAddresses(
  host: string,
  signal?: AbortSignal,
): Promise<readonly string[]> {
  if (isIP(host) !== 0) return [host];

  const found = await resolveName(host, { signal, allFamilies: true });
  return found.map(({ address }) => address);
}
