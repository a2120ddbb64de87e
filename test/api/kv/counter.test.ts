// Increments through the handlers of whole members.
import assert from "node:assert/strict";
import { test } from "node:test";
import { MemberId } from "../../../src/base/brand.ts";
import { features } from "../../../src/base/features.ts";
import { isDisposableId } from "../../../src/member/leases/disposableIds.ts";
import { incrementPath } from "../../../src/protocol/proto/counterCodec.ts";
import { findMethod } from "../../../src/protocol/proto/descriptors.ts";
import { decodeMessage, encodeMessage } from "../../support/messages.ts";
import { type CallState, LocalServer } from "../localServer.ts";
import { SecuredServer } from "../securedServer.ts";

type Fields = Readonly<Record<string, unknown>>;

const key = Buffer.from("counter");
const timeToLivePath = "/etcdserverpb.Lease/LeaseTimeToLive";
const int64Max = 2n ** 63n - 1n;
const int64Min = -(2n ** 63n);

class CounterServer extends LocalServer {
  constructor(members = 1) {
    super({ release: "0.18.0" }, members);
    this.cluster.tick(10);
  }

  get state() {
    return this.cluster.leader().internals.applier;
  }

  send(path: string, fields: Fields, at?: MemberId): CallState {
    const type = findMethod(path)?.request.name ?? assert.fail(path);
    return this.call("client", path, Buffer.from(encodeMessage(type, fields)), at);
  }

  /** @throws the error of the call. */
  run(path: string, fields: Fields): Fields {
    const call = this.send(path, fields);
    for (let i = 0; i < 60 && call.result === "waiting"; i++) this.cluster.tick(1);
    if (call.result !== "ok") throw call.result;
    return decodeMessage(findMethod(path)?.response.name ?? "", call.response ?? Buffer.of());
  }

  /** @returns the value, in parentheses if the increment was refused. */
  increment(fields: Fields = {}): string {
    const { succeeded, value = "0" } = this.run(incrementPath, { key, ...fields });
    return succeeded ? `${value}` : `(${value})`;
  }

  put(value: string, fields: Fields = {}): void {
    this.run("/etcdserverpb.KV/Put", { key, value: Buffer.from(value), ...fields });
  }

  read(): Fields | undefined {
    const { kvs = [] } = this.run("/etcdserverpb.KV/Range", { key });
    const [pair] = kvs as Fields[];
    return pair && { ...pair, value: `${pair.value}` };
  }

  /** Runs a call that must change neither keys nor leases. */
  assertNoEffect(act: () => void): void {
    const before = [this.state.revision, this.state.lessor.count];
    act();
    assert.deepEqual([this.state.revision, this.state.lessor.count], before);
  }

  assertRejects(fields: Fields, error: RegExp): void {
    this.assertNoEffect(() => assert.throws(() => this.increment(fields), error));
  }
}

test("a missing key counts as 0, and the amount is 1 unless it is given", () => {
  const server = new CounterServer();

  const values = [{}, { by: 41 }, { by: 0 }, { by: -50 }, { by: 8 }].map((fields) =>
    server.increment(fields),
  );

  assert.deepEqual(values, ["1", "42", "42", "-8", "0"]);
  assert.partialDeepStrictEqual(server.read(), { value: "0", version: "5", mod_revision: "6" });
});

test("the increments of one batch each get their own value and revision", () => {
  const server = new CounterServer(3);
  server.increment({ by: 0 });

  const calls = server.cluster.ids.flatMap((id) =>
    Array.from({ length: 50 }, () => server.send(incrementPath, { key, max: 140 }, id)),
  );
  server.cluster.tick(5);

  const responses = calls.map(({ response }) =>
    decodeMessage("IncrementResponse", response ?? assert.fail("no response")),
  );
  const written = responses.filter(({ succeeded }) => succeeded);
  assert.equal(written.length, 140);
  assert.equal(new Set(written.map(({ value }) => value)).size, 140);
  for (const { header, value } of written) {
    assert.partialDeepStrictEqual(header, { revision: `${Number(value) + 2}` });
  }
  assert.equal(server.read()?.value, "140");
});

test("a result above max is refused, whatever the sign of the amount", () => {
  const server = new CounterServer();
  server.assertNoEffect(() => assert.equal(server.increment({ max: 0, TTL: 60 }), "(0)"));
  assert.equal(server.increment({ by: 10, max: 10 }), "10");

  server.assertNoEffect(() => {
    assert.equal(server.increment({ max: 10 }), "(10)");
    assert.equal(server.increment({ by: -1, max: 5 }), "(10)");
    assert.equal(server.increment({ by: `${int64Max}`, max: 10 }), "(10)");
  });
  assert.equal(server.increment({ by: -15, max: -5 }), "-5");
});

test("only the canonical text of a 64-bit integer is a counter", () => {
  const server = new CounterServer();
  const malformed = ["", "+1", " 1", "1 ", "1\n", "01", "-0", "-", "1.0", "1e3", "0x1", "١"];

  for (const value of [...malformed, `${int64Max + 1n}`, `${int64Min - 1n}`, "9".repeat(9_999)]) {
    server.put(value);
    server.assertRejects({ by: -1, max: 0 }, /must be a signed 64-bit integer/);
  }
});

test("a result beyond 64 bits is rejected, and on request one beyond the safe integers", () => {
  const server = new CounterServer();
  const limits = [
    [int64Max, 1, false, /must fit in a signed 64-bit integer/],
    [int64Min, -1, false, /must fit in a signed 64-bit integer/],
    [BigInt(Number.MAX_SAFE_INTEGER), 1, true, /must be a safe integer/],
    [BigInt(Number.MIN_SAFE_INTEGER), -1, true, /must be a safe integer/],
  ] as const;

  for (const [limit, by, isSafe, error] of limits) {
    server.put(`${limit - BigInt(by)}`);
    assert.equal(server.increment({ by, safe_integer: isSafe }), `${limit}`);
    server.assertRejects({ by, safe_integer: isSafe }, error);
  }
});

test("an empty key and a TTL out of range are rejected", () => {
  const server = new CounterServer();

  server.assertRejects({ key: Buffer.of() }, /key is not provided/);
  server.assertRejects({ TTL: -1 }, /TTL must not be negative; received -1/);
  server.assertRejects({ TTL: 9_000_000_001 }, /too large lease TTL/);
  assert.equal(server.state.store.featureLevel, 0);
});

test("a TTL applies only to a new key, and later increments do not extend it", () => {
  const server = new CounterServer(3);
  server.increment({ TTL: 3 });
  const [lease] = server.state.lessor.all();
  assert.ok(lease && isDisposableId(lease.id));

  server.cluster.tick(15);
  server.increment({ TTL: 600 });
  server.increment();
  assert.partialDeepStrictEqual(server.read(), { value: "3", lease: `${lease.id}` });
  assert.equal(server.state.lessor.count, 1);

  server.cluster.tick(25);
  assert.equal(server.read(), undefined);
  assert.equal(server.state.lessor.count, 0);

  server.put("7");
  assert.equal(server.increment({ TTL: 3 }), "8");
  assert.equal(server.state.lessor.count, 0);
});

for (const ttlSec of [1, 2, 5]) {
  test(`a window of ${ttlSec} s ends within a tick of that time, as its lease says`, () => {
    const server = new CounterServer(3);
    server.increment({ by: 0, key: Buffer.from("first") });
    server.send(incrementPath, { key, max: 1, TTL: ttlSec });
    server.cluster.settle();
    const [lease] = server.state.lessor.all();

    server.cluster.tick(8);
    const call = server.send(timeToLivePath, { ID: `${lease?.id}` });
    server.cluster.settle();
    const { TTL = "0" } = decodeMessage("LeaseTimeToLiveResponse", call.response ?? assert.fail());
    assert.equal(TTL, `${ttlSec - 1}`);

    server.cluster.tick(10 * ttlSec - 9);
    assert.equal(server.state.lessor.count, 1);
    server.cluster.tick(2);
    assert.equal(server.state.lessor.count, 0);
  });
}

test("without max, a short TTL is raised to the minimum", () => {
  const server = new CounterServer();
  server.increment({ TTL: 1 });

  server.cluster.tick(22);
  assert.equal(server.read()?.value, "1");
});

test("a counter without a lease starts to expire when it refuses an increment with a TTL", () => {
  const server = new CounterServer(3);
  const limit = { max: 1, TTL: 3 };
  server.increment({ by: -1 });
  assert.deepEqual([server.increment(limit), server.increment(limit)], ["0", "1"]);
  server.assertNoEffect(() => assert.equal(server.increment({ max: 1 }), "(1)"));

  const calls = server.cluster.ids.map((id) => server.send(incrementPath, { key, ...limit }, id));
  server.cluster.tick(2);
  assert.ok(calls.every(({ result }) => result === "ok"));
  const [lease] = server.state.lessor.all();
  assert.partialDeepStrictEqual(server.read(), { value: "1", lease: `${lease?.id}` });
  assert.equal(server.state.lessor.count, 1);
  server.assertNoEffect(() => assert.equal(server.increment(limit), "(1)"));

  server.cluster.tick(40);
  assert.equal(server.increment(limit), "1");
});

test("a value above max, or one that is put during the refusal, stays without a lease", () => {
  const server = new CounterServer(3);
  const limit = { max: 1, TTL: 3 };
  server.increment();

  server.send(incrementPath, { key, ...limit });
  server.send("/etcdserverpb.KV/Put", { key, value: Buffer.from("99") });
  server.cluster.tick(2);
  assert.equal(server.state.lessor.count, 0);

  server.assertNoEffect(() => assert.equal(server.increment(limit), "(99)"));
});

test("a user with the permissions for a counter restores its expiry", () => {
  const server = new SecuredServer();
  const { lessor } = server.cluster.leader().internals.applier;

  for (const fields of [{}, { max: 1, TTL: 60 }]) {
    const count = lessor.count;
    const call = server.send("prefixOwner", incrementPath, { key: "p/counter", ...fields });
    server.cluster.tick(3);
    assert.equal(call.result, "ok");
    assert.equal(lessor.count, "TTL" in fields ? count + 1 : count);
  }
});

test("a quota or the NOSPACE alarm rejects an increment, and leaves no lease", () => {
  const server = new CounterServer();
  server.run("/quorlet.Quota/Set", { prefix: key, keys_max: 1 });
  server.increment();

  server.assertRejects({ key: Buffer.from("counter2"), TTL: 60 }, /quota exceeded for prefix/);
  assert.equal(server.increment(), "2");

  server.run("/etcdserverpb.Maintenance/Alarm", { action: 1, memberID: 7, alarm: 1 });
  server.assertRejects({}, /database space exceeded/);
});

test("the first increment is rejected while a member may lack the feature", () => {
  const server = new CounterServer(3);
  const learner = { kind: "addLearner", id: MemberId(10n), peerUrls: ["http://m4:2380"] } as const;
  const completion = { onResult() {}, onRejected: assert.fail };
  server.cluster.leader().service.changeMembership(learner, completion);
  server.cluster.tick(5);

  server.assertRejects({}, /cannot use increments until all members run Quorlet 0\.18\.0/);
  assert.equal(server.state.store.featureLevel, 0);
});

test("a first increment that is cancelled while the level rises is not proposed", () => {
  const server = new CounterServer(3);

  const call = server.send(incrementPath, { key });
  call.cancel();
  server.cluster.tick(10);

  assert.equal(server.state.store.featureLevel, features.increment.level);
  assert.equal(server.read(), undefined);
});

test("a caller without both permissions neither raises the level nor increments later", () => {
  const server = new SecuredServer();
  const { store } = server.cluster.leader().internals.applier;
  const increment = (caller: "reader" | "writer" | "prefixOwner"): string | undefined => {
    const call = server.send(caller, incrementPath, { key: "p/counter" });
    server.cluster.tick(3);
    return call.result;
  };
  const denied = Array(2).fill("etcdserver: permission denied");

  assert.deepEqual([increment("reader"), increment("writer")], denied);
  assert.ok(store.featureLevel < features.increment.level);

  assert.equal(increment("prefixOwner"), "ok");
  assert.deepEqual([increment("reader"), increment("writer")], denied);
});
