// Requests that need much more memory than their own size, at a member with 256 MiB.
import assert from "node:assert/strict";
import { test } from "node:test";
import { errAuthTooLarge } from "../../src/base/errors.ts";
import { unlimitedMemory } from "../../src/base/memory/memoryBudget.ts";
import { computeMemoryLimits } from "../../src/base/memory/memoryLimits.ts";
import { Writer } from "../../src/protocol/proto/writer.ts";
import { Applier } from "../../src/state/apply/applier.ts";
import { LocalServer, message } from "./localServer.ts";
import { type Call, LockstepNetwork, requestOf } from "./lockstepNetwork.ts";

const memory = { ...unlimitedMemory, bytes: 256 << 20 };
const limits = computeMemoryLimits(memory);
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

async function newServer(): Promise<LocalServer> {
  const server = new LocalServer({ memory });
  await server.settle();
  return server;
}

for (const [method, request] of [
  ["Put", ignoringValue("k")],
  ["Txn", txnOf([ignoringValue("k")])],
] as const) {
  test(`${method} calls with ignore_value behind an unapplied put keep the backlog within its limit`, async (t) => {
    const server = await newServer();
    let peakBytes = 0;
    const { takeBatch } = Applier.prototype;
    t.mock.method(Applier.prototype, "takeBatch", function (this: Applier) {
      peakBytes = Math.max(peakBytes, this.unflushedBytes);
      return takeBatch.call(this);
    });

    server.call("a", `${kv}/Put`, message("k", value.repeat(2).slice(900_000)));
    const writes = Array.from({ length: 30 }, () => server.call("a", `${kv}/${method}`, request));
    await server.settle(20);

    assert.deepEqual(new Set(writes.map(({ result }) => result)), new Set(["ok"]));
    assert.ok(peakBytes > 0 && peakBytes <= limits.storeBacklogBytes, `${peakBytes}`);
  });
}

test("a transaction may copy more than the backlog of the store can hold", async () => {
  const keys = Array.from({ length: 24 }, (_, i) => `${i}`);
  const server = await newServer();
  for (const key of keys) {
    server.call("a", `${kv}/Put`, message(key, value));
    await server.settle();
  }

  const write = server.call("a", `${kv}/Txn`, txnOf(keys.map(ignoringValue)));
  await server.settle();
  const get = server.call("a", `${kv}/Range`, message("23"));
  await server.settle();

  assert.equal(write.result, "ok");
  assert.ok(get.response?.includes(value));
});

test("concurrent grants stop at the limit of users and roles, and a deletion makes space", async () => {
  const server = await newServer();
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
  const server = await newServer();
  // Each call gets a lease of its own, which is revoked if the call fails.
  const lock = (address: string, name: string) =>
    server.call(address, "/v3lockpb.Lock/Lock", message(name));

  const heavy = Array.from({ length: 20 }, (_, i) => lock("a", i + value.slice(500_000)));
  const light = lock("b", value.slice(500_000));
  await server.settle(10);

  assert.ok(heavy.some(({ result }) => /too many requests/.test(`${result}`)));
  assert.equal(light.result, "ok");
});

test("streams that are opened at a busy member keep no more buffers than the budget counts", async () => {
  const network = new LockstepNetwork(memory.bytes);
  const clients = await network.connect(20);
  const watch = requestOf("Watch/Watch", { create_request: { key: Buffer.from("quiet") } });

  const streams: Call[] = [];
  for (const client of clients) {
    for (let i = 0; i < 15; i++) {
      streams.push(client.start(watch));
      await network.roundTrip();
    }
  }

  const keptBytes = Buffer.poolSize * (await network.pools.countKept());
  const countedBytes = network.memory.openCalls.used;
  assert.ok(keptBytes <= countedBytes, `${keptBytes} bytes are kept, ${countedBytes} counted`);
  assert.ok(
    streams.every(({ status, receivedBytes }) => status === undefined && receivedBytes > 0),
  );
});
