// Requests that need much more memory than their own size, at a member with 256 MiB.
import assert from "node:assert/strict";
import { test } from "node:test";
import { errAuthTooLarge, errCopiesTooLarge } from "../../../src/base/errors.ts";
import { unlimitedMemory } from "../../../src/base/memoryBudget.ts";
import { memoryLimitsOf } from "../../../src/base/memoryLimits.ts";
import { Writer } from "../../../src/protocol/proto/writer.ts";
import { Applier } from "../../../src/state/apply/applier.ts";
import { LocalServer, message } from "./localServer.ts";

const memory = { ...unlimitedMemory, bytes: 256 << 20 };
const limits = memoryLimitsOf(memory);
const value = "v".repeat(1_000_000);
const kv = "/etcdserverpb.KV";

/** A message whose second field has these values. */
function secondField(...values: readonly Uint8Array[]): Buffer {
  const writer = new Writer();
  for (const one of values.toReversed()) writer.bytes(0x12, one);
  return Buffer.from(writer.finish());
}

const txnOf = (puts: readonly Buffer[]): Buffer =>
  secondField(...puts.map((put) => secondField(put)));
const ignoringValue = (key: string): Buffer => message(key, "", 0, 0, 1);

async function serverWith(keys: readonly string[], members = 1): Promise<LocalServer> {
  const server = new LocalServer({ memory }, members);
  for (const key of keys) server.call("a", `${kv}/Put`, message(key, value));
  await server.settle();
  return server;
}

for (const [method, request] of [
  ["Put", ignoringValue("k")],
  ["Txn", txnOf([ignoringValue("k")])],
] as const) {
  test(`the log entry of a ${method} with ignore_value is as long as the copy that it stores`, async (t) => {
    const server = await serverWith(["k"], 3);
    const apply = t.mock.method(Applier.prototype, "apply");
    const write = server.call("a", `${kv}/${method}`, request);
    await server.settle();
    const get = server.call("a", `${kv}/Range`, message("k"));
    await server.settle();
    assert.equal(write.result, "ok");
    assert.ok(get.response?.includes(value));
    const long = apply.mock.calls.filter((call) => call.arguments[0].data.length > value.length);
    assert.equal(long.length, 3, "once on each member");
  });

  test(`${method} calls with ignore_value behind an unapplied put are padded, except for the first six`, async (t) => {
    const server = await serverWith([]);
    const apply = t.mock.method(Applier.prototype, "apply");
    const length = 100_000;
    server.call("a", `${kv}/Put`, message("k", value.slice(0, length)));
    const writes = Array.from({ length: 30 }, () => server.call("a", `${kv}/${method}`, request));
    await server.settle(20);
    assert.deepEqual(new Set(writes.map(({ result }) => result)), new Set(["ok"]));
    const logged = apply.mock.calls.reduce((sum, call) => sum + call.arguments[0].data.length, 0);
    assert.equal(Math.floor(logged / length), 1 + writes.length - 6);
  });
}

test("a transaction that would copy more values than fit is rejected with the limit", async () => {
  const keys = ["1", "2", "3"];
  const server = await serverWith(keys);
  const calls = [keys, keys.slice(1)].map((some) =>
    server.call("a", `${kv}/Txn`, txnOf(some.map(ignoringValue))),
  );
  await server.settle();
  assert.deepEqual(
    calls.map(({ result }) => result),
    [errCopiesTooLarge(limits.writeWindowBytes), "ok"],
  );
});

test("concurrent grants stop at the limit of users and roles, and a deletion makes space", async () => {
  const server = await serverWith([]);
  const auth = (method: string, request: Buffer) =>
    server.call("a", `/etcdserverpb.Auth/${method}`, request);
  const grant = (role: string, key: string) =>
    auth("RoleGrantPermission", Buffer.concat([message(role), secondField(message(0, key))]));
  for (const role of ["first", "second"]) auth("RoleAdd", message(role));
  await server.settle();
  const grants = [1, 2, 3, 4].map((i) => grant("first", i + value));
  await server.settle();
  assert.deepEqual(
    grants.map(({ result }) => result),
    ["ok", "ok", "ok", errAuthTooLarge(limits.authBytes)],
  );
  auth("RoleDelete", message("first"));
  await server.settle();
  const later = grant("second", value);
  await server.settle();
  assert.equal(later.result, "ok");
});

test("a queued write stays intact if the write that it displaces proposes a cleanup", async () => {
  const server = await serverWith([]);
  // Each call gets a lease of its own, which is revoked if the call fails.
  const lock = (address: string, name: string) =>
    server.call(address, "/v3lockpb.Lock/Lock", message(name));
  const heavy = Array.from({ length: 20 }, (_, i) => lock("a", i + value.slice(500_000)));
  const light = lock("b", value.slice(500_000));
  await server.settle(10);
  assert.ok(heavy.some(({ result }) => /too many requests/.test(`${result}`)));
  assert.equal(light.result, "ok");
});
