// Name resolution while DNS or the system resolver hangs.
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import {
  dnsHeadStartMs,
  NameResolver,
  type NameSources,
  responseMsMax,
  sortingMsMax,
} from "../../../src/protocol/net/nameResolver.ts";

const at = (...addresses: string[]) => addresses.map((address) => ({ address, family: 4 }));
const hang = (): Promise<never> => new Promise(() => {});
const notFound = (): Promise<never> => Promise.reject(new Error("not found"));
const settle = (): Promise<void> => new Promise(setImmediate);

/** By default, DNS and the system resolver hang, and the system has no other name service. */
function createResolver(t: TestContext, sources: Partial<NameSources>) {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const system = t.mock.fn<NameSources["system"]>(sources.system ?? hang);
  const names = new NameResolver({
    hostsFile: () => [],
    dns: hang,
    hasOtherServices: () => false,
    startTimer: (run, delayMs) => {
      const timer = setTimeout(run, delayMs);
      return () => clearTimeout(timer);
    },
    ...sources,
    system,
  });

  const advance = async (ms: number): Promise<void> => {
    await settle();
    t.mock.timers.tick(ms);
    await settle();
  };
  const systemHosts = (): string[] => system.mock.calls.map((call) => call.arguments[0]);
  return { names, advance, systemHosts };
}

test("a name that hangs in DNS never reaches the system resolver, and delays no other", async (t) => {
  const { names, advance, systemHosts } = createResolver(t, {
    dns: async (host) => (host === "healthy" ? ["127.0.0.2"] : hang()),
  });

  void names.resolve("lost");
  await advance(60_000);

  assert.deepEqual(await names.resolve("healthy"), at("127.0.0.2"));
  assert.deepEqual(systemHosts(), []);
});

test("the system resolver decides the order of addresses, and the error", async (t) => {
  const { names } = createResolver(t, {
    hostsFile: (host) => (host === "listed" ? ["127.0.0.2", "127.0.0.3"] : []),
    dns: async (host) => (host === "inDns" ? ["127.0.0.2", "127.0.0.3"] : notFound()),
    system: async (host) => {
      if (host === "unknown") throw new Error("getaddrinfo ENOTFOUND");
      return at("127.0.0.3", "127.0.0.2");
    },
  });

  assert.deepEqual(await names.resolve("listed"), at("127.0.0.3", "127.0.0.2"));
  assert.deepEqual(await names.resolve("inDns"), at("127.0.0.3", "127.0.0.2"));
  await assert.rejects(names.resolve("unknown"), /getaddrinfo ENOTFOUND/);
});

test("the hosts file and DNS suffice while the system resolver is busy", async (t) => {
  const { names, advance } = createResolver(t, {
    hostsFile: (host) => (host === "listed" ? ["127.0.0.2"] : []),
    dns: async () => ["127.0.0.3", "127.0.0.4"],
  });

  const listed = names.resolve("listed");
  const inDns = names.resolve("inDns");
  await advance(sortingMsMax);

  assert.deepEqual(await listed, at("127.0.0.2"));
  assert.deepEqual(await inDns, at("127.0.0.3", "127.0.0.4"));
});

for (const { state, dns, systemDelayMs } of [
  {
    state: "has another address",
    dns: async () => ["127.0.0.9"],
    systemDelayMs: responseMsMax - 1,
  },
  { state: "does not know the name", dns: notFound, systemDelayMs: 30_000 },
  { state: "does not respond", dns: hang, systemDelayMs: 30_000 },
] as const) {
  test(`a slow name service of the system is used if DNS ${state}`, async (t) => {
    const { names, advance } = createResolver(t, {
      hasOtherServices: () => true,
      dns,
      system: () => new Promise((resolve) => setTimeout(resolve, systemDelayMs, at("127.0.0.2"))),
    });

    const found = names.resolve("elsewhere");
    await advance(dnsHeadStartMs);
    await advance(dns === hang ? systemDelayMs : systemDelayMs - dnsHeadStartMs);

    assert.deepEqual(await found, at("127.0.0.2"));
  });
}

test("with other name services, hanging names occupy one thread and delay no other", async (t) => {
  const { names, advance, systemHosts } = createResolver(t, {
    hasOtherServices: () => true,
    dns: (host) => (host === "elsewhere" ? notFound() : hang()),
    system: async (host) => (host === "elsewhere" ? at("127.0.0.2") : hang()),
  });

  for (const host of ["lost1", "lost2", "lost3"]) void names.resolve(host);
  await advance(dnsHeadStartMs);

  assert.deepEqual(await names.resolve("elsewhere"), at("127.0.0.2"));
  assert.deepEqual(systemHosts(), ["lost1", "elsewhere"]);
});

test("a name keeps its last addresses while DNS does not respond", async (t) => {
  let address: string | undefined;
  const { names, advance, systemHosts } = createResolver(t, {
    hasOtherServices: () => true,
    dns: async () => (address === undefined ? hang() : [address]),
    system: async () => at(address ?? ""),
  });
  for (address of ["127.0.0.2", "127.0.0.3"]) await names.resolve("moved");

  address = undefined;
  const found = names.resolve("moved");
  await advance(responseMsMax);

  assert.deepEqual(await found, at("127.0.0.3"));
  assert.equal(systemHosts().length, 2);
});

test("a response that is too late for its lookup renews the last addresses", async (t) => {
  let address = "127.0.0.2";
  let delayMs = 0;
  const { names, advance } = createResolver(t, {
    dns: () => new Promise((resolve) => setTimeout(resolve, delayMs, [address])),
  });
  const resolveInTime = async () => {
    const found = names.resolve("moved");
    await advance(responseMsMax);
    return await found;
  };
  await resolveInTime();

  address = "127.0.0.3";
  delayMs = 3 * responseMsMax;
  assert.deepEqual(await resolveInTime(), at("127.0.0.2"));
  await advance(delayMs);

  assert.deepEqual(await resolveInTime(), at("127.0.0.3"));
});

test("callers share a query, and a lookup without callers leaves the system resolver alone", async (t) => {
  const dns = t.mock.fn(hang);
  const { names, advance, systemHosts } = createResolver(t, { hasOtherServices: () => true, dns });
  const attempt = new AbortController();
  const results = [1, 2].map(() => names.resolve("lost", { signal: attempt.signal }));

  attempt.abort();
  await Promise.all(results.map((result) => assert.rejects(result, { name: "AbortError" })));
  await advance(60_000);

  assert.equal(dns.mock.callCount(), 1);
  assert.deepEqual(systemHosts(), []);
});
