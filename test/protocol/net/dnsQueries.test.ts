// The files that configure name resolution, and the DNS queries that follow from them.
import assert from "node:assert/strict";
import { test } from "node:test";
import { queryAddresses, resolveSrv } from "../../../src/protocol/net/dnsQueries.ts";
import {
  addressesInHostsFile,
  searchNames,
  usesOnlyFilesAndDns,
} from "../../../src/protocol/net/nameFiles.ts";

const hang = (): Promise<never> => new Promise(() => {});
const fail = (code: string, name: string): Promise<never> =>
  Promise.reject(Object.assign(new Error(`${code} ${name}`), { code }));

test("the hosts file is read without regard to case, comments and invalid lines", () => {
  const hosts = "# 127.0.0.9 m1\r\n127.0.0.2\tM1.test M1 # m2\r\n::1 m1\nbad m1";

  assert.deepEqual(addressesInHostsFile("m1", hosts), ["127.0.0.2", "::1"]);
  assert.deepEqual(addressesInHostsFile("m2", hosts), []);
});

test("the search list follows resolv.conf, and defaults to the host's own domain", () => {
  assert.deepEqual(searchNames("m1", "domain x\nsearch a b.", "own.z"), ["m1.a", "m1.b", "m1"]);
  assert.deepEqual(searchNames("m1.q", "search a", "own"), ["m1.q", "m1.q.a"]);
  assert.deepEqual(searchNames("m1.q", "search a\noptions ndots:5", "own"), ["m1.q.a", "m1.q"]);
  assert.deepEqual(searchNames("m1.", "search a", "own"), ["m1."]);
  assert.deepEqual(searchNames("m1", "", "own.z"), ["m1.z", "m1"]);
  assert.deepEqual(searchNames("m1", "search .", "own.z"), ["m1"]);
  assert.deepEqual(searchNames("m1", `search ${"a".repeat(251)}`, "own"), ["m1"]);
});

test("a name service counts only for the names that it may know", () => {
  const desktop = "hosts: files mdns4_minimal [NOTFOUND=return] dns myhostname # comment";

  assert.equal(usesOnlyFilesAndDns("m1.test", "passwd: nis\nhosts:\tfiles dns\n", "own"), true);
  assert.equal(usesOnlyFilesAndDns("m1.test", desktop, "own"), true);
  for (const host of ["m1.local", "own", "m1.localhost", "_gateway"]) {
    assert.equal(usesOnlyFilesAndDns(host, desktop, "own"), false, host);
  }
  for (const text of ["", "hosts: files ldap dns", "hosts: files [NOTFOUND=return] dns"]) {
    assert.equal(usesOnlyFilesAndDns("m1.test", text, "own"), false, text);
  }
});

test("an SRV lookup uses the first name that has records, after any failure", async () => {
  const records = [{ name: "m1", port: 2379, priority: 0, weight: 0 }];
  const resolver = {
    resolveSrv: async (name: string) => (name === "s.b" ? records : fail("ETIMEOUT", name)),
  };

  assert.deepEqual(await resolveSrv("s", resolver, ["s.a", "s.b", "s"]), records);
  await assert.rejects(resolveSrv("s", resolver, ["s", "s.a"]), { message: "ETIMEOUT s" });
});

test("an address lookup skips later search domains after a timeout", async () => {
  const resolver = {
    resolve4: async (name: string) => (name === "m1.a" ? fail("ETIMEOUT", name) : [`of ${name}`]),
    resolve6: (name: string) => fail("ENODATA", name),
    cancel: () => {},
  };
  const { signal } = new AbortController();

  const found = await queryAddresses("m1", signal, resolver, ["m1.a", "m1.b", "m1"]);

  assert.deepEqual(found, ["of m1"]);
});

test("dropped IPv6 queries end with the lookup, also under fake timers", async (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const resolver = {
    resolve4: async (name: string) => (name === "m1" ? ["127.0.0.2"] : fail("ENOTFOUND", name)),
    resolve6: hang,
    cancel: t.mock.fn(),
  };
  const lookup = new AbortController();

  const found = await queryAddresses("m1", lookup.signal, resolver, ["m1.a", "m1"]);
  lookup.abort();

  assert.deepEqual(found, ["127.0.0.2"]);
  assert.equal(resolver.cancel.mock.callCount(), 1);
});
