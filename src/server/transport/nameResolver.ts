// Resolves the host names of peers so that one hanging name delays neither others nor disk I/O.
//
// getaddrinfo runs in libuv's pool, cannot be cancelled, and gets only two of its threads. It stays
// the first choice, since only it knows all of the system's name services, but at most one call is
// in flight. A lookup that it does not complete quickly is also made without the pool.
// If that fails too, the last known addresses are used. A name that has resolved before is queried
// directly first, because a call of getaddrinfo in progress delays the exit of the process.
import type { LookupAddress } from "node:dns";
import { lookup } from "node:dns/promises";
import { lookupDirectly } from "./directLookup.ts";

type Addresses = readonly LookupAddress[];

export interface NameSources {
  system(host: string): Promise<Addresses>;
  direct(host: string): Promise<Addresses>;
}

/** How long the system resolver may take before the other sources are used. */
export const systemLookupMsMax = 100;
/** For this long, a result of the system resolver takes precedence over a direct lookup. */
const freshMs = 5_000;
/**
 * While DNS times out for a known name, one lookup in this many still goes to the system resolver.
 */
const timeoutsPerSystemLookup = 100;
/** The limit on names that are being resolved, and on remembered results. */
const namesMax = 1_024;

export class NameResolver {
  readonly #sources: NameSources;
  readonly #lookups = new Map<string, Promise<Addresses>>();
  /** Calls of the system resolver, waiting or in flight. */
  readonly #queued = new Map<string, Promise<Addresses>>();
  #queueTail: Promise<unknown> = Promise.resolve();
  readonly #known = new Map<
    string,
    { addresses: Addresses; freshUntilMs: number; timeouts: number }
  >();

  constructor(sources: NameSources) {
    this.#sources = sources;
  }

  /** Concurrent calls for one name share a lookup. */
  readonly resolve = (host: string): Promise<Addresses> => {
    const result =
      this.#lookups.get(host) ?? this.#lookUp(host).finally(() => this.#lookups.delete(host));
    this.#lookups.set(host, result);
    return result;
  };

  // A hanging getaddrinfo also delays the exit of the process. Avoid it if DNS does not respond and
  // earlier addresses can be used.
  async #lookUp(host: string): Promise<Addresses> {
    const known = this.#known.get(host);
    if (known !== undefined) {
      // This query only tests whether DNS responds.
      const timedOut = await this.#sources.direct(host).then(
        () => false,
        ({ code }: NodeJS.ErrnoException) => code === "ETIMEOUT",
      );
      if (timedOut) {
        known.timeouts++;
        if (known.timeouts % timeoutsPerSystemLookup !== 0) return known.addresses;
      }
    }

    return this.#querySystemOrFallBack(host);
  }

  #querySystemOrFallBack(host: string): Promise<Addresses> {
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => this.#fallBack(host).then(resolve, reject), systemLookupMsMax);
      void this.#querySystem(host)
        .then(resolve, reject)
        .finally(() => clearTimeout(timer));
    });
  }

  #querySystem(host: string): Promise<Addresses> {
    const queued = this.#queued.get(host);
    if (queued !== undefined) return queued;
    if (this.#queued.size >= namesMax) {
      return Promise.reject(new Error(`cannot resolve ${host}: ${namesMax} lookups are waiting`));
    }

    const result = this.#queueTail
      .then(() => this.#sources.system(host))
      .then((addresses) => this.#remember(host, addresses, performance.now() + freshMs))
      .finally(() => this.#queued.delete(host));
    this.#queued.set(host, result);
    this.#queueTail = result.catch(() => undefined);
    return result;
  }

  async #fallBack(host: string): Promise<Addresses> {
    const known = this.#known.get(host);
    if (known !== undefined && performance.now() < known.freshUntilMs) return known.addresses;

    try {
      return this.#remember(host, await this.#sources.direct(host), 0);
    } catch (error) {
      if (known !== undefined) return known.addresses;
      // Perhaps only the system resolver knows this name. Do not wait for it indefinitely, since
      // the name may appear in DNS meanwhile.
      await new Promise((resolve) => setTimeout(resolve, 20 * systemLookupMsMax).unref());
      throw error;
    }
  }

  #remember(host: string, addresses: Addresses, freshUntilMs: number): Addresses {
    if (this.#known.size >= namesMax) this.#known.clear();
    this.#known.set(host, { addresses, freshUntilMs, timeouts: 0 });
    return addresses;
  }
}

/** All peer connections of this thread share this resolver. */
export const peerNames = new NameResolver({
  system: (host) => lookup(host, { all: true }),
  direct: lookupDirectly,
});
