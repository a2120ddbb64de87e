// What callers receive while a call of the system resolver is slow.
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { NameResolver, namesMax, slowCallMs } from "../../src/net/nameResolver.ts";
import type { Addresses, NameQuery } from "../../src/net/systemLookup.ts";

interface SystemCall extends NameQuery {
  start(): void;
  succeed(address: string): void;
  fail(code: string): void;
}

const at = (address: string): Addresses => [{ address, family: 4 }];
const settle = (): Promise<void> => new Promise((resolve) => setImmediate(() => resolve()));
const isPending = async (result: Promise<unknown>): Promise<boolean> =>
  (await Promise.race([result, settle()])) === undefined;

function startTimer(run: () => void, delayMs: number): () => void {
  const timer = setTimeout(run, delayMs);
  return () => clearTimeout(timer);
}

function createResolver(t: TestContext) {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const calls: SystemCall[] = [];
  const lookUp = (query: NameQuery, start: () => void): Promise<Addresses> =>
    new Promise((resolve, reject) => {
      const succeed = (address: string): void => resolve(at(address));
      const fail = (code: string): void => reject(Object.assign(new Error(code), { code }));
      calls.push({ ...query, start, succeed, fail });
    });
  const names = new NameResolver(lookUp, startTimer);

  const lastCall = (): SystemCall => calls.at(-1) ?? assert.fail("no call");
  const learn = async (host: string, address: string): Promise<void> => {
    const result = names.resolve(host);
    lastCall().succeed(address);
    assert.deepEqual(await result, at(address));
  };
  const beSlow = (): void => {
    lastCall().start();
    t.mock.timers.tick(slowCallMs);
  };
  return { names, calls, lastCall, learn, beSlow };
}

test("a name has one call at a time, which outlasts a caller that gives up", async (t) => {
  const { names, calls, lastCall } = createResolver(t);
  const caller = new AbortController();
  const abandoned = names.resolve("m1", { signal: caller.signal });
  caller.abort(new Error("given up"));
  await assert.rejects(abandoned, /given up/);

  const results = [names.resolve("m1"), names.resolve("m1")];
  lastCall().succeed("127.0.0.1");

  assert.deepEqual(await Promise.all(results), [at("127.0.0.1"), at("127.0.0.1")]);
  assert.equal(calls.length, 1);
});

test("the last addresses are used only once the call is slow, and its result renews them", async (t) => {
  const { names, lastCall, learn, beSlow } = createResolver(t);
  await learn("m1", "127.0.0.1");

  const result = names.resolve("m1");
  t.mock.timers.tick(slowCallMs);
  assert.ok(await isPending(result), "time in the queue does not count");
  beSlow();
  assert.deepEqual(await result, at("127.0.0.1"));
  assert.deepEqual(await names.resolve("m1"), at("127.0.0.1"));

  lastCall().succeed("127.0.0.2");
  await settle();
  const renewed = names.resolve("m1");
  beSlow();
  assert.deepEqual(await renewed, at("127.0.0.2"));
});

test("a name may hang from a slow call until a prompt one", async (t) => {
  const { names, calls, lastCall, learn, beSlow } = createResolver(t);
  const result = names.resolve("m1");
  beSlow();
  lastCall().fail("EAI_AGAIN");
  await assert.rejects(result, { code: "EAI_AGAIN" });

  await learn("m1", "127.0.0.1");
  await learn("m1", "127.0.0.1");

  const flags = calls.map(({ mayHang }) => mayHang);
  assert.deepEqual(flags, [false, true, false]);
});

for (const [code, isKept] of [
  ["EAI_AGAIN", true],
  ["ENOTFOUND", false],
] as const) {
  test(`${code} reaches the caller, and ${isKept ? "keeps" : "drops"} the last addresses`, async (t) => {
    const { names, lastCall, learn, beSlow } = createResolver(t);
    await learn("m1", "127.0.0.1");
    const failed = names.resolve("m1");
    lastCall().fail(code);
    await assert.rejects(failed, { code });

    const result = names.resolve("m1");
    beSlow();

    assert.equal(await isPending(result), !isKept);
  });
}

test("the oldest name is forgotten at the limit", async (t) => {
  const { names, learn, beSlow } = createResolver(t);
  for (let i = 0; i <= namesMax; i++) await learn(`m${i}`, "127.0.0.1");

  const oldest = names.resolve("m0");
  beSlow();
  const next = names.resolve("m1");
  beSlow();

  assert.ok(await isPending(oldest));
  assert.deepEqual(await next, at("127.0.0.1"));
});
