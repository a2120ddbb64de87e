// The details of call errors, and the rejection of invalid arguments.
import assert from "node:assert/strict";
import { test } from "node:test";
import { EtcdError, errCompacted, errNoLeader, errTimeout } from "../../src/base/errors.ts";
import type { CallError } from "../../src/client/callError.ts";
import { Client } from "../../src/client/client.ts";
import type { Bytes } from "../../src/client/kv/requests.ts";
import { compare, op } from "../../src/client/kv/txn.ts";
import { turnsUntil } from "../support/turns.ts";
import { silent, world } from "./fakeMember.ts";

const failureOf = (promise: Promise<unknown>): Promise<CallError> =>
  promise.then(
    () => assert.fail("it succeeded"),
    (error: CallError) => error,
  );

test("a call error has etcd's code and message, the request and the caller's stack frame", async (t) => {
  const { client: channel } = world(t, [(call) => call.fail(errCompacted)]);
  const client = new Client(channel);
  async function linesOfTheProgram(): Promise<void> {
    await client.get("web/1", { revision: 1 });
  }

  const error = await failureOf(linesOfTheProgram());

  assert.ok(error instanceof EtcdError);
  assert.equal(error.code, errCompacted.code);
  assert.equal(error.message, errCompacted.message);
  assert.equal(error.reason, "compacted");
  assert.equal(error.operation, 'get "web/1"');
  assert.match(error.stack ?? "", /^EtcdError: get "web\/1": etcdserver: mvcc: .*\n +at /);
  assert.match(error.stack ?? "", /linesOfTheProgram/);
});

test("a failed write reports whether it may have been applied", async (t) => {
  const rows = [
    { rejection: errTimeout, maybeApplied: true },
    { rejection: errNoLeader, maybeApplied: false },
    { rejection: errCompacted, maybeApplied: false },
  ];
  for (const { rejection, maybeApplied } of rows) {
    const { client: channel } = world(t, [(call) => call.fail(rejection)]);
    const client = new Client(channel);

    assert.equal((await failureOf(client.put("k", "v"))).maybeApplied, maybeApplied);
    assert.equal((await failureOf(client.get("k"))).maybeApplied, false, "a read changes nothing");
  }
});

test("only a call that changes something of the program's may have been applied", async (t) => {
  const { client: channel } = world(t, [silent]);
  const client = new Client(channel);
  const mayHaveApplied = async (call: Promise<unknown>): Promise<boolean> =>
    (await failureOf(call)).maybeApplied;
  t.mock.method(channel, "unary", () => Promise.reject(errTimeout));

  assert.equal(await mayHaveApplied(client.maintenance.alarms()), false);
  assert.equal(await mayHaveApplied(client.maintenance.hash()), false);
  assert.equal(await mayHaveApplied(client.put("k", "v", { ttl: 5 })), false, "its grant failed");
  const alarm = { memberId: 1n, kind: "noSpace" } as const;
  assert.equal(await mayHaveApplied(client.maintenance.disarm(alarm)), true);
});

test("an aborted call carries the signal's reason, and a closed call names what was closed", async (t) => {
  const { client: channel, members } = world(t, [silent]);
  const client = new Client(channel);
  const stop = new AbortController();
  const put = failureOf(client.put("k", "v", { signal: stop.signal }));
  await turnsUntil(() => members[0]?.requests.length === 1, "it is sent");

  const reason = new Error("the user went away");
  stop.abort(reason);

  const aborted = await put;
  assert.equal(aborted.reason, "aborted");
  assert.equal(aborted.maybeApplied, true);
  assert.equal(aborted.cause, reason);

  const open = failureOf(client.put("k", "v"));
  client.close();
  for (const error of [await open, await failureOf(client.get("k"))]) {
    assert.equal(error.reason, "closed");
    assert.equal(error.message, "the client is closed");
  }
});

test("a key or value that is not a string or bytes is rejected before sending", async (t) => {
  const { client: channel, members } = world(t, [(call) => call.respond(new Uint8Array())]);
  const client = new Client(channel);

  for (const wrong of [8080, { a: 1 }, true, undefined, null, ["a"]]) {
    // As plain JavaScript would call it.
    const value = wrong as unknown as Bytes;
    await assert.rejects(client.put("k", value), TypeError);
    await assert.rejects(client.put(value, "v"), TypeError);
    await assert.rejects(client.delete({ prefix: value }), TypeError);
    assert.throws(() => op.put("k", value), TypeError);
    assert.throws(() => compare("k").value("=", value), TypeError);
    assert.throws(() => client.watch(value), TypeError);
  }

  for (const limit of [Number.NaN, Number.POSITIVE_INFINITY, 0.5, 2 ** 60]) {
    await assert.rejects(client.getAll("k", { limit }), RangeError);
    await assert.rejects(client.get("k", { revision: limit }), RangeError);
    await assert.rejects(client.compact(limit), RangeError);
    assert.throws(() => client.watch("k", { from: limit }), RangeError);
    assert.throws(() => compare("k").version("=", limit), RangeError);
  }

  for (const ttl of [Number.NaN, Number.POSITIVE_INFINITY, -1]) {
    await assert.rejects(client.lease({ ttl }), RangeError);
  }
  assert.deepEqual(members[0]?.requests, []);

  await client.put("k", Uint8Array.of(1, 2).buffer);
  assert.equal(members[0]?.requests.length, 1, "a buffer is its bytes");
});
