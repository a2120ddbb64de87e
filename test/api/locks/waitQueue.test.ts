// Lock queues on complete members in one thread: the cost of waiting and the order of waiters.
import assert from "node:assert/strict";
import { test } from "node:test";
import { QueueCommands } from "../../../src/api/locks/queueCommands.ts";
import { QueueView } from "../../../src/api/locks/queueView.ts";
import type { QueuePlace } from "../../../src/api/locks/waiter.ts";
import { type QueueOptions, WaitQueue } from "../../../src/api/locks/waitQueue.ts";
import { LeaseId } from "../../../src/base/brand.ts";
import { type EtcdError, errMutexExpired, errTooManyRequests } from "../../../src/base/errors.ts";
import { queueKey } from "../../../src/base/queueKeys.ts";
import type { Member } from "../../../src/member/member.ts";
import type { MemberService, StateReader } from "../../../src/member/service.ts";
import { encodePutRequest } from "../../../src/protocol/proto/encodeRequests.ts";
import {
  encodeLeaseGrantRequest,
  encodeLeaseIdRequest,
} from "../../../src/protocol/proto/leaseCodec.ts";
import { Writer } from "../../../src/protocol/proto/writer.ts";
import { CommandKind } from "../../../src/state/apply/command.ts";
import { compact, put } from "../../member/support.ts";
import { LocalCluster, type LocalOptions } from "../../support/localCluster.ts";

const name = Buffer.from("queue");
const ttlSec = 500;

class Call {
  status = "waits";
  place: QueuePlace | undefined;
  cancel: () => void = () => {};
}

function started(count: number, options: LocalOptions = {}): LocalCluster {
  const cluster = new LocalCluster(count, 1, options);
  cluster.tick(30);
  return cluster;
}

const followerOf = (cluster: LocalCluster): Member => {
  const leader = cluster.leader();
  const id = cluster.ids.find((other) => other !== leader.id);
  assert.ok(id);
  return cluster.member(id);
};

const queueOf = (member: MemberService, options?: QueueOptions): WaitQueue =>
  new WaitQueue(member, new QueueCommands(member, new Writer()), options);

function enter(queue: WaitQueue, lease: number): Call {
  const call = new Call();
  const unary = {
    cancelled: false,
    metadata: () => undefined,
    onCancel: (listener: () => void) => {
      call.cancel = listener;
    },
    respond: () => {},
    fail: () => {},
  };

  const spec = { name, lease: LeaseId(BigInt(lease)), value: undefined };
  queue.enter(
    unary,
    { ...spec, errExpired: errMutexExpired },
    {
      onFirst: (place) => {
        call.status = "ours";
        call.place = place;
      },
      onRejected: (error) => {
        call.status = error.message;
      },
    },
  );
  return call;
}

function propose(member: Member, kind: CommandKind, body: Uint8Array): { error?: EtcdError } {
  const result: { error?: EtcdError } = {};
  member.service.propose(kind, Buffer.from(body), {
    onOutcome: () => {},
    onRejected: (error) => {
      result.error = error;
    },
  });
  return result;
}

function grant(cluster: LocalCluster, ...leases: readonly number[]): void {
  for (const lease of leases) {
    const request = { id: LeaseId(BigInt(lease)), ttlSec };
    const body = encodeLeaseGrantRequest(new Writer(), request);
    propose(cluster.leader(), CommandKind.leaseGrant, body);
  }
  cluster.tick(1);
}

function revoke(cluster: LocalCluster, lease: number): void {
  const body = encodeLeaseIdRequest(new Writer(), { id: LeaseId(BigInt(lease)) });
  propose(cluster.leader(), CommandKind.leaseRevoke, body);
}

/** Like a client that manages its own queue key, as Go's concurrency package does. */
function putQueueKey(cluster: LocalCluster, lease: number): void {
  const id = LeaseId(BigInt(lease));
  const request = {
    key: queueKey(name, id),
    value: Buffer.alloc(0),
    lease: id,
    prevKv: false,
    ignoreValue: false,
    ignoreLease: false,
  };
  propose(cluster.leader(), CommandKind.put, encodePutRequest(new Writer(), request));
  cluster.tick(1);
}

/** Run microtasks too, since the queue is checked outside the member's current work. */
async function settle(cluster: LocalCluster, ticks = 1): Promise<void> {
  for (let i = 0; i < ticks; i++) {
    cluster.tick(1);
    await Promise.resolve();
    cluster.settle();
    await Promise.resolve();
    cluster.settle();
  }
}

const watchersOf = (member: Member): number => member.internals.numbers().watch.watchers;

/** The member, and how many rows were read of it. */
function counting(member: Member): { member: MemberService; rows: () => number } {
  let rows = 0;
  const state = (): StateReader => {
    const inner = member.service.state;
    return new Proxy(inner, {
      get: (target, key) => {
        if (key !== "range") return Reflect.get(target, key, target);
        return (query: Parameters<StateReader["range"]>[0]) => {
          const found = target.range(query);
          rows += found.rows.length;
          return found;
        };
      },
    });
  };

  const wrapped = new Proxy(member.service, {
    get: (target, key) => {
      if (key === "state") return state();
      const value = Reflect.get(target, key, target);
      return typeof value === "function" ? value.bind(target) : value;
    },
  });
  return { member: wrapped, rows: () => rows };
}

test("a thousand lock waiters each read the queue once, and then track only their predecessor", async () => {
  const cluster = started(1);
  const count = 1_000;
  const { member, rows } = counting(cluster.leader());
  const queue = queueOf(member);
  grant(cluster, ...Array.from({ length: count }, (_, i) => i + 1));

  const calls = Array.from({ length: count }, (_, i) => enter(queue, i + 1));
  await settle(cluster);
  assert.equal(queue.waitingCalls, count - 1);
  assert.equal(watchersOf(cluster.leader()), 1, "one watcher serves them all");

  for (const [i, call] of calls.entries()) {
    assert.equal(call.status, "ours", `number ${i}`);
    assert.equal(calls[i + 1]?.status ?? "waits", "waits", `behind ${i}`);
    revoke(cluster, i + 1);
    await settle(cluster);
  }

  assert.equal(watchersOf(cluster.leader()), 0);
  assert.equal(queue.waitingCalls, 0);
  // Once all of them, and one for each that comes to the front after a wait.
  assert.ok(rows() <= 3 * count, `${rows()} rows were read`);
});

test("Lock calls on two members and client-side lock waiters share one queue order", async () => {
  const cluster = started(3);
  const one = queueOf(cluster.leader().service);
  const two = queueOf(followerOf(cluster).service);
  grant(cluster, 1, 2, 3, 4, 5);

  putQueueKey(cluster, 1);
  const second = enter(two, 2);
  await settle(cluster, 3);
  putQueueKey(cluster, 3);
  const fourth = enter(one, 4);
  await settle(cluster, 3);
  const fifth = enter(two, 5);
  await settle(cluster, 3);

  const messages = (): string => [second, fourth, fifth].map((call) => call.status).join();
  assert.equal(messages(), "waits,waits,waits");

  revoke(cluster, 3);
  await settle(cluster, 3);
  assert.equal(messages(), "waits,waits,waits", "one in the middle went");

  revoke(cluster, 1);
  await settle(cluster, 3);
  assert.equal(messages(), "ours,waits,waits");

  revoke(cluster, 2);
  await settle(cluster, 3);
  assert.equal(messages(), "ours,ours,waits");

  revoke(cluster, 4);
  await settle(cluster, 3);
  assert.equal(messages(), "ours,ours,ours");
});

test("a lock survives a leader failure, and passes to the next waiter after its release", async () => {
  const cluster = started(3);
  const leader = cluster.leader();
  const queue = queueOf(followerOf(cluster).service);
  grant(cluster, 1, 2);
  const holder = enter(queue, 1);
  const waiter = enter(queue, 2);
  await settle(cluster, 3);

  cluster.crash(leader.id);
  await settle(cluster, 60);
  assert.notEqual(cluster.leader().id, leader.id);
  assert.deepEqual(
    { holder: holder.status, waiter: waiter.status },
    { holder: "ours", waiter: "waits" },
  );

  await settle(cluster, (ttlSec - 100) * 10);
  assert.equal(waiter.status, "waits", "the lease of the holder lives");

  // Both were promised the same time; the waiter's is renewed.
  cluster
    .member(queue.member.id)
    .service.leases.renew(LeaseId(2n), { onRenewed() {}, onRejected() {} });
  await settle(cluster, 150 * 10);
  assert.equal(waiter.status, "ours");
});

test("lock calls above the waiter limit are rejected until a waiter leaves", async () => {
  const cluster = started(1);
  const queue = queueOf(cluster.leader().service, { waitingMax: 3 });
  grant(cluster, 1, 2, 3, 4, 5);

  const calls = [1, 2, 3].map((lease) => enter(queue, lease));
  assert.equal(enter(queue, 4).status, errTooManyRequests.message);

  await settle(cluster);
  // The first one is through.
  const fifth = enter(queue, 5);
  await settle(cluster);
  assert.deepEqual(
    { first: calls[0]?.status, fifth: fifth.status, waitingCalls: queue.waitingCalls },
    { first: "ours", fifth: "waits", waitingCalls: 3 },
  );
  assert.equal(enter(queue, 4).status, errTooManyRequests.message);

  calls[1]?.cancel();
  assert.equal(enter(queue, 4).status, errTooManyRequests.message, "its place is not given up yet");

  await settle(cluster);
  assert.equal(enter(queue, 4).status, "waits");
});

test("a waiter cancelled without a leader is removed from the queue after the next election", async () => {
  const cluster = started(3);
  const follower = followerOf(cluster);
  const queue = queueOf(follower.service);
  grant(cluster, 1, 2, 3);
  const holder = enter(queue, 1);
  const cancelled = enter(queue, 2);
  const last = enter(queue, 3);
  await settle(cluster, 3);

  for (const id of cluster.ids) cluster.cut.add(id);
  await settle(cluster, 20);
  cancelled.cancel();
  // The time limit for many requests; no longer wait is guaranteed.
  await settle(cluster, 1_500);
  assert.equal(queue.waitingCalls, 2);

  cluster.cut.clear();
  await settle(cluster, 120);
  assert.equal(queue.waitingCalls, 1, "it is out of the queue");

  revoke(cluster, 1);
  await settle(cluster, 5);
  assert.deepEqual(
    { holder: holder.status, cancelled: cancelled.status, last: last.status },
    { holder: "ours", cancelled: "waits", last: "ours" },
  );
});

test("a cancelled Lock does not delete the key of its repetition", async () => {
  const cluster = started(3);
  const queue = queueOf(followerOf(cluster).service);
  grant(cluster, 1, 2);

  enter(queue, 1).cancel();
  const repeated = enter(queue, 1);
  const other = enter(queue, 2);
  await settle(cluster, 5);
  assert.equal(repeated.status, "ours");
  assert.equal(other.status, "waits");

  const last = enter(queue, 2);
  other.cancel();
  await settle(cluster, 5);
  revoke(cluster, 1);
  await settle(cluster, 5);
  assert.equal(last.status, "ours");
});

test("the last of the cancelled calls with one lease deletes their key", async () => {
  const cluster = started(3);
  const queue = queueOf(followerOf(cluster).service);
  grant(cluster, 1, 2, 3);
  enter(queue, 1);
  const first = enter(queue, 2);
  const other = enter(queue, 3);
  await settle(cluster, 5);

  const repeated = enter(queue, 2);
  first.cancel();
  repeated.cancel();
  revoke(cluster, 1);
  await settle(cluster, 5);

  assert.equal(other.status, "ours");
  assert.equal(queue.waitingCalls, 0);
});

test("a waiter acquires the lock after its member installs a snapshot", async () => {
  const cluster = started(3, { compaction: { snapshotEntries: 4, catchUpEntries: 2 } });
  const away = followerOf(cluster);
  const queue = queueOf(away.service);
  grant(cluster, 1, 2, 3);
  putQueueKey(cluster, 1);
  const second = enter(queue, 2);
  const third = enter(queue, 3);
  const statuses = () => ({ second: second.status, third: third.status });
  await settle(cluster, 3);

  cluster.cut.add(away.id);
  revoke(cluster, 1);
  for (let i = 10; i < 40; i++) grant(cluster, i);
  // The events that the queue's watcher needs have been compacted.
  put(cluster.leader(), "later", "1");
  cluster.tick(1);
  compact(cluster.leader(), cluster.leader().service.state.revision);
  await settle(cluster, 5);
  assert.deepEqual(statuses(), { second: "waits", third: "waits" });

  cluster.cut.clear();
  await settle(cluster, 20);
  assert.deepEqual(statuses(), { second: "ours", third: "waits" });

  revoke(cluster, 2);
  await settle(cluster, 5);
  assert.equal(third.status, "ours");
  assert.equal(watchersOf(away), 0);
});

test("a queue view identifies the first waiter after any removal", () => {
  const moved: string[] = [];
  const view = new QueueView<string>(5, (turn) => moved.push(turn));
  const at = (key: string, createRevision: number) => ({ key: Buffer.from(key), createRevision });
  for (const [key, revision] of [
    ["a", 2],
    ["b", 3],
    ["c", 5],
  ] as const) {
    view.add(Buffer.from(key), revision);
    view.join(Buffer.from(key), key);
  }
  view.join(Buffer.from("d"), "d");

  assert.deepEqual(
    [at("a", 2), at("b", 3), at("c", 4), at("d", 5), at("d", 6)].map((place) =>
      view.findPosition(place),
    ),
    ["first", "waits", "deleted", "deleted", "later"],
  );

  view.remove(Buffer.from("b"));
  assert.deepEqual(moved.splice(0), ["b"], "c still waits");
  assert.equal(view.findPosition(at("c", 5)), "waits");

  view.add(Buffer.from("d"), 6);
  view.add(Buffer.from("d"), 6);
  view.advanceTo(6);
  assert.deepEqual(moved.splice(0), ["d"]);

  view.remove(Buffer.from("a"));
  assert.deepEqual(moved.splice(0), ["a", "c"]);
  assert.equal(view.findPosition(at("c", 5)), "first");

  // A new generation of the same key, which is now last.
  view.add(Buffer.from("c"), 8);
  assert.deepEqual(moved.splice(0), ["c", "d", "c"]);
  assert.equal(view.findPosition(at("c", 5)), "deleted");
  assert.equal(view.findPosition(at("c", 8)), "waits");
  assert.equal(view.length, 2);
});
