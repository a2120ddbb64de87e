// A member whose users and roles are out of date denies no request that a current member allows.

import assert from "node:assert/strict";
import { test } from "node:test";
import { BufferedStream, bufferedMessagesMax } from "../../../src/api/auth/bufferedStream.ts";
import {
  type MethodTable,
  noopStreamHandler,
  type StreamCall,
  type UnaryCall,
} from "../../../src/api/call.ts";
import { bindMethods } from "../../../src/api/methods.ts";
import {
  type EtcdError,
  errCannotServe,
  errNoLeader,
  errPermissionDenied,
  errUserEmpty,
  StatusCode,
} from "../../../src/base/errors.ts";
import { findMethod } from "../../../src/protocol/proto/descriptors.ts";
import { encode, type Fields } from "../../../src/protocol/proto/message.ts";
import { Malformed } from "../../../src/protocol/proto/reader.ts";
import { decodeWatchResponse } from "../../../src/protocol/proto/watchCodec.ts";
import { callUnary, sendToStream } from "../../support/lentMessages.ts";
import { LocalCluster } from "../../support/localCluster.ts";

type Request = readonly [method: string, fields: Fields];

/** Records "ok" for each response, or the message of an error or of a canceled watch. */
class Caller implements UnaryCall, StreamCall {
  readonly results: string[] = [];
  readonly cancelled = false;
  readonly backlogBytes = 0;
  readonly responseBytesMax = Number.POSITIVE_INFINITY;
  readonly commonName: () => string | undefined;
  error: EtcdError | undefined;
  #isWatch = false;

  constructor(user: string | undefined) {
    this.commonName = () => user;
  }

  metadata = (): undefined => undefined;
  mustWait = (): boolean => false;
  onCancel(): void {}
  end(): void {}
  respond = (): void => void this.results.push("ok");
  respondInParts = this.respond;

  writeInParts = (): boolean => assert.fail("no message is long");

  write(message: Uint8Array): boolean {
    const watch = this.#isWatch ? decodeWatchResponse(message) : undefined;
    assert.ok(!(watch instanceof Malformed));
    return this.results.push(watch?.canceled ? watch.cancelReason : "ok") > 0;
  }

  fail(error: EtcdError): void {
    this.error = error;
    this.results.push(error.message);
  }

  /** A stream gets the further messages too. */
  send(methods: MethodTable, [method, fields]: Request, ...more: readonly Fields[]): this {
    const path = method.startsWith("/") ? method : `/etcdserverpb.${method}`;
    const type = findMethod(path)?.request.name ?? assert.fail(path);
    this.#isWatch = method === "Watch/Watch";

    callUnary(methods.unary.get(path), this, encode(type, fields));
    const stream = methods.stream.get(path)?.(this);
    for (const each of [fields, ...more]) sendToStream(stream, encode(type, each));
    return this;
  }
}

const addRoot = (name: string): readonly Request[] => [
  ["Auth/UserAdd", { name, options: { no_password: true } }],
  ["Auth/UserGrantRole", { user: name, role: "root" }],
];

const enable: readonly Request[] = [...addRoot("root"), ["Auth/AuthEnable", {}]];
const watch = (key: string): Fields => ({ create_request: { key } });

/**
 * A follower that has applied the first changes, and gets the missed ones when the cluster next
 * runs.
 */
function laggingFollower(applied: readonly Request[], missed: readonly Request[]) {
  const cluster = new LocalCluster(3);
  cluster.tick(50);
  const leader = cluster.leader();
  const id = cluster.ids.find((each) => each !== leader.id) ?? assert.fail();
  const atLeader = bindMethods(leader.service);
  const change = (request: Request): void => {
    const call = new Caller("root").send(atLeader, request);
    cluster.tick(1);
    assert.deepEqual(call.results, ["ok"], request[0]);
  };

  applied.forEach(change);
  cluster.paused.add(id);
  missed.forEach(change);
  cluster.paused.delete(id);

  return { cluster, id, methods: bindMethods(cluster.member(id).service) };
}

const requests: readonly Request[] = [
  ["KV/Range", { key: "k" }],
  ["KV/Range", { key: "k", serializable: true }],
  ["KV/Put", { key: "other" }],
  ["KV/RangeStream", { key: "k" }],
  ["KV/RangeStream", { key: "k", serializable: true }],
  ["Watch/Watch", watch("k")],
  ["Lease/LeaseKeepAlive", { ID: 7 }],
  ["Lease/LeaseLeases", {}],
  ["Maintenance/Status", {}],
  ["Maintenance/HashKV", {}],
  ["Maintenance/Snapshot", {}],
  ["Auth/UserList", {}],
];

for (const { change, user, applied, missed } of [
  {
    change: "auth enable",
    user: "root",
    applied: addRoot("root"),
    missed: [["Auth/AuthEnable", {}]],
  },
  { change: "a new user", user: "ann", applied: enable, missed: addRoot("ann") },
  { change: "auth disable", user: undefined, applied: enable, missed: [["Auth/AuthDisable", {}]] },
] as const) {
  test(`a member that has missed ${change} serves the callers that it allows`, () => {
    const { cluster, methods } = laggingFollower(applied, missed);

    const calls = requests.map((request) => new Caller(user).send(methods, request));
    cluster.tick(10);

    for (const [i, { results }] of calls.entries()) {
      assert.deepEqual([...new Set(results)], ["ok"], JSON.stringify(requests[i]));
    }
  });
}

for (const { change, user, applied, missed } of [
  {
    change: "auth enable",
    user: "root",
    applied: addRoot("root"),
    missed: [["Auth/AuthEnable", {}]],
  },
  { change: "a new user", user: "ann", applied: enable, missed: addRoot("ann") },
] as const) {
  test(`a member that has missed ${change} serves locks and elections`, async () => {
    const lease = ["Lease/LeaseGrant", { ID: 7, TTL: 600 }] as const;
    const leaderKey = ["KV/Put", { key: "led/1" }] as const;
    const { cluster, id, methods } = laggingFollower([lease, leaderKey, ...applied], missed);
    const requests: readonly Request[] = [
      ["/v3lockpb.Lock/Lock", { name: "a" }],
      ["/v3lockpb.Lock/Lock", { name: "b", lease: 7 }],
      ["/v3lockpb.Lock/Unlock", { key: "c/1" }],
      ["/v3electionpb.Election/Campaign", { name: "d", lease: 7 }],
      ["/v3electionpb.Election/Leader", { name: "led" }],
      ["/v3electionpb.Election/Observe", { name: "led" }],
      ["/v3electionpb.Election/Resign", { leader: { key: "e/1", rev: 1 } }],
    ];

    const calls = requests.map((request) => new Caller(user).send(methods, request));
    cluster.tick(10);
    // The queues are checked in a microtask.
    await Promise.resolve();

    assert.deepEqual(
      calls.map(({ results }) => results),
      requests.map(() => ["ok"]),
    );
    assert.equal(cluster.member(id).service.leases.list().length, 2);
  });
}

test("a lock that is denied after its key was written leaves no key, and is not run again", async () => {
  const mayUseOneKey: readonly Request[] = [
    ["Lease/LeaseGrant", { ID: 7, TTL: 600 }],
    ["Auth/UserAdd", { name: "ann", options: { no_password: true } }],
    ["Auth/RoleAdd", { name: "r" }],
    ["Auth/UserGrantRole", { user: "ann", role: "r" }],
    // The key is allowed, but the rest of its queue is not.
    ["Auth/RoleGrantPermission", { name: "r", perm: { key: "a/7", permType: 2 } }],
  ];
  const { cluster, id, methods } = laggingFollower([...enable, ...mayUseOneKey], []);
  const revisionNow = (): number => cluster.member(id).service.status().revision;
  const before = revisionNow();

  const lock = new Caller("ann").send(methods, ["/v3lockpb.Lock/Lock", { name: "a", lease: 7 }]);
  new Caller("root").send(methods, ["Auth/RoleAdd", { name: "other" }]);
  for (let i = 0; i < 3; i++) {
    cluster.tick(5);
    await Promise.resolve();
  }

  assert.deepEqual(lock.results, [errPermissionDenied.message]);
  assert.equal(revisionNow() - before, 2);
});

test("a request that is not allowed is denied exactly once", () => {
  const { cluster, methods } = laggingFollower(enable, addRoot("ann"));

  const calls = requests.map((request) => new Caller(undefined).send(methods, request));
  cluster.tick(10);

  for (const [i, { results }] of calls.entries()) {
    assert.match(results.join(), /^[^,]*user name is empty$/, JSON.stringify(requests[i]));
  }
});

test("without a quorum, a user gets an error to retry, and missing credentials are reported at once", () => {
  const { cluster, id, methods } = laggingFollower(enable, addRoot("ann"));
  cluster.cut.add(id);

  const calls = requests
    .filter(([method]) => !/Put|Lease|Status/.test(method))
    .map((request) => new Caller("ann").send(methods, request));
  cluster.tick(200);

  assert.deepEqual(
    new Set(calls.map(({ error }) => error?.code)),
    new Set([StatusCode.unavailable]),
  );
  assert.equal(new Caller(undefined).send(methods, ["Maintenance/Status", {}]).error, errUserEmpty);
});

test("without a quorum to confirm its user, a watch gets no leader only if it requires one", () => {
  const { cluster, id, methods } = laggingFollower(enable, addRoot("ann"));
  const plain = new Caller("ann");
  const bound = Object.assign(new Caller("ann"), {
    metadata: (name: string) => (name === "hasleader" ? "true" : undefined),
  });
  cluster.cut.add(id);

  for (const call of [plain, bound]) call.send(methods, ["Watch/Watch", watch("k")]);
  cluster.tick(200);

  assert.equal(plain.error, errCannotServe);
  assert.equal(bound.error, errNoLeader);
});

test("the watches of a stream get their responses in order, and only a bounded number waits", () => {
  const mayReadK: readonly Request[] = [
    ["Auth/UserAdd", { name: "ann", options: { no_password: true } }],
    ["Auth/RoleAdd", { name: "r" }],
    ["Auth/RoleGrantPermission", { name: "r", perm: { key: "k" } }],
    ["Auth/UserGrantRole", { user: "ann", role: "r" }],
  ];
  const { cluster, methods } = laggingFollower([...enable, ...mayReadK], []);
  const start = (allowed: number): Caller =>
    new Caller("ann").send(
      methods,
      ["Watch/Watch", watch("secret")],
      ...Array(allowed).fill(watch("k")),
    );

  const few = start(1);
  const many = start(bufferedMessagesMax);
  assert.deepEqual(
    { few: few.results.length, many: many.results.length },
    { few: 0, many: 1 + bufferedMessagesMax },
  );

  cluster.tick(1);
  assert.deepEqual(
    few.results.map((text) => (text.endsWith(errPermissionDenied.message) ? "denied" : text)),
    ["denied", "ok"],
  );
  assert.equal(many.results.length, 1 + bufferedMessagesMax);
});

test("the messages of a stream that waits for a quorum round reach its handler intact", () => {
  const stream = new BufferedStream(new Caller("ann"), errPermissionDenied);
  for (const text of ["first", "second"]) sendToStream(stream, Buffer.from(text));

  const received: string[] = [];
  const onMessage = (message: Uint8Array): void => void received.push(`${Buffer.from(message)}`);
  stream.start(() => ({ ...noopStreamHandler, onMessage }));

  assert.deepEqual(received, ["first", "second"]);
});
