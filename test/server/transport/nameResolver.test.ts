// Name resolution for peers while the system resolver hangs.
import assert from "node:assert/strict";
import { test } from "node:test";
import { addressesInHostsFile, searchNames } from "../../../src/server/transport/directLookup.ts";
import { NameResolver, systemLookupMsMax } from "../../../src/server/transport/nameResolver.ts";

const at = (address: string) => [{ address, family: 4 }];
const hang = (): Promise<never> => new Promise(() => {});

test("the system resolver's result or error is used when it is prompt", async () => {
  const names = new NameResolver({
    system: async (host) => (host === "a" ? at("127.0.0.2") : Promise.reject(new Error("unknown"))),
    direct: async () => at("127.0.0.9"),
  });
  await assert.rejects(names.resolve("b"), /unknown/);
  assert.deepEqual(await names.resolve("a"), at("127.0.0.2"));
});

test("hanging names occupy one pool thread, and other names still resolve", async (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const system = t.mock.fn(hang);
  let address: string | undefined;
  const names = new NameResolver({
    system,
    direct: async (host) => {
      if (host !== "healthy") return hang();
      if (address === undefined) throw new Error("ESERVFAIL");
      return at(address);
    },
  });
  // The peer moves, and then DNS fails.
  for (address of ["127.0.0.2", "127.0.0.3", undefined]) {
    for (const host of ["lost1", "lost2", "lost3"]) void names.resolve(host);
    const found = names.resolve("healthy");
    await new Promise(setImmediate);
    t.mock.timers.tick(systemLookupMsMax);
    assert.deepEqual(await found, at(address ?? "127.0.0.3"));
  }
  assert.equal(system.mock.callCount(), 1);
});

test("a known name is not passed to the system resolver while DNS times out", async (t) => {
  const system = t.mock.fn(async () => at("127.0.0.2"));
  const names = new NameResolver({ system, direct: () => Promise.reject({ code: "ETIMEOUT" }) });
  for (let i = 0; i < 3; i++) assert.deepEqual(await names.resolve("lost"), at("127.0.0.2"));
  assert.equal(system.mock.callCount(), 1);
});

test("a direct lookup honours the hosts file, search domains and ndots", () => {
  const hosts = "# 127.0.0.9 m1\r\n127.0.0.2\tM1.test M1 # m2\r\n::1 m1\nbad m1";
  assert.deepEqual(addressesInHostsFile("m1", hosts), ["127.0.0.2", "::1"]);
  assert.deepEqual(addressesInHostsFile("m2", hosts), []);
  assert.deepEqual(searchNames("m1", "domain x\nsearch a b"), ["m1.a", "m1.b", "m1"]);
  assert.deepEqual(searchNames("m1.q", "search a"), ["m1.q", "m1.q.a"]);
  assert.deepEqual(searchNames("m1.q", "search a\noptions ndots:5"), ["m1.q.a", "m1.q"]);
  assert.deepEqual(searchNames("m1.", "search a"), ["m1."]);
});
