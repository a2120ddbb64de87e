// Back pressure: the changes that wait for the store take bounded memory, whatever the log
// contains, and a leader with a slow store keeps serving.
import assert from "node:assert/strict";
import test from "node:test";
import { LeaseId, type MemberId } from "../../../src/base/brand.ts";
import { silentLog } from "../../../src/base/ports.ts";
import type { Member } from "../../../src/member/member.ts";
import { frameKind } from "../../../src/member/peer/messageFrame.ts";
import { encodePutRequest, encodeTxnRequest } from "../../../src/protocol/proto/encodeRequests.ts";
import type { PutRequest } from "../../../src/protocol/proto/kv.ts";
import {
  encodeLeaseGrantRequest,
  encodeLeaseIdRequest,
} from "../../../src/protocol/proto/leaseCodec.ts";
import { rowValue } from "../../../src/protocol/proto/row.ts";
import { Writer } from "../../../src/protocol/proto/writer.ts";
import { putRequest } from "../../../src/simulator/clients/requests.ts";
import { AuthenticatedCommandWriter } from "../../../src/state/apply/authenticatedCommand.ts";
import { CommandKind } from "../../../src/state/apply/command.ts";
import { internalCaller } from "../../../src/state/auth/access.ts";
import { MemoryEngine } from "../../../src/storage/memory/memoryEngine.ts";
import { LocalCluster } from "../../support/localCluster.ts";
import { renew } from "../leases/support.ts";

const limit = 1 << 20;
const small = { thresholds: { memoryLimits: { storeBacklogBytes: limit } } };
const value = "v".repeat(100_000);
const lease = LeaseId(7n);

/** A small request that writes the key's current value again. */
const copyOf = (key: string): PutRequest => ({ ...putRequest(key, "", false), ignoreValue: true });

const valueAt = (member: Member, key: string): string => {
  const { read } = member.internals.applier.store;
  return Buffer.from(
    rowValue(read.rowOf(read.version(Buffer.from(key)) ?? assert.fail())),
  ).toString();
};

/** Three members, whose stores can be held. */
class Cluster extends LocalCluster {
  readonly warnings: string[];
  /** The completions of the batches of each held store. */
  readonly #held: Map<number, (() => void)[]>;

  constructor(options = {}) {
    const held = new Map<number, (() => void)[]>();
    const warnings: string[] = [];
    let count = 0;
    super(3, 1, {
      ...options,
      log: { ...silentLog, warn: (message) => void warnings.push(message) },
      engineOf: ({ defer }) => {
        const id = ++count;
        const deferUnlessHeld = (run: () => void): void => {
          const waiting = held.get(id);
          if (waiting === undefined) defer?.(run);
          else waiting.push(run);
        };
        return new MemoryEngine({ defer: deferUnlessHeld });
      },
    });
    this.#held = held;
    this.warnings = warnings;
    this.tick(30);
  }

  get followers(): Member[] {
    return [...this.members.values()].filter((member) => member !== this.leader());
  }

  hold(id: MemberId): void {
    this.#held.set(Number(id), []);
  }

  release(id: MemberId): void {
    const runs = this.#held.get(Number(id)) ?? [];
    this.#held.delete(Number(id));
    for (const run of runs) run();
    this.settle();
  }

  /**
   * @param address undefined for a command that ignores the write window, as those of older members
   *   may.
   */
  send(member: Member, kind: CommandKind, body: Uint8Array, address?: string, key?: string) {
    const sent = { result: "waiting" };
    member.service.propose(kind, body, {
      ...(address !== undefined && { call: { address, cancelled: false } }),
      copiedKeys: key === undefined ? undefined : [Buffer.from(key)],
      onOutcome: (outcome) => Object.assign(sent, { result: outcome.kind }),
      onRejected: (error) => Object.assign(sent, { result: error.message }),
    });
    return sent;
  }

  put(member: Member, request: PutRequest, address?: string) {
    const key = request.ignoreValue ? Buffer.from(request.key).toString() : undefined;
    return this.send(
      member,
      CommandKind.put,
      encodePutRequest(new Writer(), request),
      address,
      key,
    );
  }

  grantLease({ ttlSec }: { ttlSec: number }): void {
    const body = encodeLeaseGrantRequest(new Writer(), { id: lease, ttlSec });
    this.send(this.leader(), CommandKind.leaseGrant, body);
    this.settle();
  }

  /**
   * Restarts a follower with a small limit.
   *
   * @returns the largest backlog and the largest batch since then, in bytes.
   */
  restartSmall(id: MemberId, t: test.TestContext): { backlog: number; batch: number } {
    const peak = { backlog: 0, batch: 0 };
    this.crash(id);
    this.#held.delete(Number(id));
    const { applier } = this.start(id, small).internals;

    const takeBatch = applier.takeBatch.bind(applier);
    t.mock.method(applier, "takeBatch", () => {
      peak.backlog = Math.max(peak.backlog, applier.store.backlogBytes);
      const batch = takeBatch();
      const bytes = batch?.puts.reduce((sum, put) => sum + put.value.length, 0) ?? 0;
      peak.batch = Math.max(peak.batch, bytes);
      return batch;
    });
    return peak;
  }
}

for (const { form, isTransaction } of [
  { form: "commands of one entry", isTransaction: false },
  { form: "puts of one transaction", isTransaction: true },
]) {
  test(`a small member applies the copies in the ${form} in bounded memory`, (t) => {
    const cluster = new Cluster();
    const leader = cluster.leader();
    // A transaction cannot put a key twice.
    const keys = Array.from({ length: 100 }, (_, i) => (isTransaction ? `k${i}` : "k0"));
    for (const key of new Set(keys)) cluster.put(leader, putRequest(key, key + value, false));
    cluster.tick(15);
    const { id } = cluster.followers[0] ?? assert.fail();
    const peak = cluster.restartSmall(id, t);

    if (isTransaction) {
      const success = keys.map((key) => ({ kind: "put", request: copyOf(key) }) as const);
      const txn = encodeTxnRequest(new Writer(), { compare: [], success, failure: [] });
      cluster.send(leader, CommandKind.txn, txn);
    } else {
      for (const key of keys) cluster.put(leader, copyOf(key));
    }
    cluster.tick(15);

    assert.ok(Math.max(peak.backlog, peak.batch) < limit, JSON.stringify(peak));
    const { applier } = cluster.member(id).internals;
    assert.equal(applier.revision, leader.internals.applier.revision);
    assert.equal(applier.unflushedBytes, 0);
    for (const key of keys) assert.equal(valueAt(cluster.member(id), key), key + value);
  });
}

test("a member replays a log that is much larger than its limit in bounded memory", (t) => {
  const cluster = new Cluster();
  const { id } = cluster.followers[0] ?? assert.fail();
  cluster.hold(id);
  for (let i = 0; i < 100; i++) cluster.put(cluster.leader(), putRequest(`k${i}`, value, false));
  cluster.tick(2);

  const peak = cluster.restartSmall(id, t);
  cluster.member(id).turn();
  assert.ok(cluster.member(id).internals.isPaused);

  cluster.tick(40);
  assert.equal(cluster.appliedOf(id), cluster.appliedOf(cluster.leader().id));
  // The limit, and the entries that are applied at once.
  assert.ok(peak.backlog > 0 && peak.backlog <= limit + (1 << 20), `${peak.backlog}`);
});

for (const { name, request } of [
  { name: "large", request: putRequest("k", value, false) },
  { name: "copying", request: copyOf("k") },
]) {
  test(`${name} writes at all members wait for the leader's slow store, and delay nothing else`, () => {
    const limits = { storeBacklogBytes: limit, writeWindowBytes: limit / 8 };
    const cluster = new Cluster({ thresholds: { memoryLimits: limits } });
    const leader = cluster.leader();
    const members = [...cluster.members.values()];
    cluster.put(leader, putRequest("k", value, false));
    cluster.tick(15);
    cluster.grantLease({ ttlSec: 2 });

    cluster.hold(leader.id);
    const flood = members.flatMap((member) =>
      Array.from({ length: 20 }, () => cluster.put(member, request, "flood")),
    );
    cluster.tick(30);
    assert.ok(leader.internals.applier.unflushedBytes < limit);
    assert.equal(leader.service.leases.exists(lease), false, "the lease expired on time");

    const others = members.map((member) => cluster.put(member, putRequest("a", "b", false), "a"));
    cluster.settle();
    assert.deepEqual(new Set(others.map(({ result }) => result)), new Set(["put"]));

    cluster.release(leader.id);
    cluster.tick(30);
    assert.deepEqual(new Set(flood.map(({ result }) => result)), new Set(["put"]));
  });
}

test("a leader with a slow store drops the large batches of a follower that ignores its reports", () => {
  const cluster = new Cluster();
  const leader = cluster.leader();
  const follower = cluster.followers[0] ?? assert.fail();
  Object.defineProperty(leader.service.limits, "storeBacklogBytes", { value: limit });
  cluster.isLost = ({ bytes }) => frameKind(bytes) === "backlogSpace";
  cluster.hold(leader.id);
  cluster.put(leader, putRequest("a", "b", false));
  cluster.tick(15);

  for (let i = 0; i < 14; i++) {
    cluster.put(follower, putRequest("k", value, false), "flood");
    cluster.tick(1);
  }
  const other = cluster.put(
    cluster.followers[1] ?? assert.fail(),
    putRequest("a", "b", false),
    "other",
  );
  cluster.tick(1);

  assert.equal(other.result, "put");
  assert.equal(leader.internals.isPaused, false);
});

/** Returns a cluster with a lease of two seconds, whose leader has committed entries to apply. */
function withPausedLeader(): Cluster {
  const cluster = new Cluster();
  const leader = cluster.leader();
  Object.defineProperty(leader.service.limits, "storeBacklogBytes", { value: limit });
  cluster.grantLease({ ttlSec: 2 });
  cluster.hold(leader.id);
  for (let i = 0; i < 30; i++) cluster.put(leader, putRequest("k", value, false));
  cluster.tick(10);
  cluster.put(cluster.followers[0] ?? assert.fail(), putRequest("a", "b", false));
  cluster.settle();
  assert.equal(leader.internals.isPaused, true);
  return cluster;
}

test("a long pause is reported, and a lease can still be renewed when it ends", () => {
  const cluster = withPausedLeader();
  const leader = cluster.leader();
  cluster.tick(30);
  assert.equal(leader.internals.writeObstacle, "store backlog full");
  assert.equal(Math.round(leader.internals.numbers().pausedSec), 4);
  assert.equal(cluster.warnings.filter((line) => line.startsWith("applying is paused")).length, 1);

  cluster.release(leader.id);
  const renewal = renew(leader, lease);
  cluster.tick(10);
  assert.equal(renewal.ttlSec, 2);
  assert.equal(leader.service.leases.exists(lease), true);
});

test("renewals through any member do not wait until the leader has applied other writes", () => {
  const cluster = withPausedLeader();
  for (const member of cluster.members.values()) {
    const renewal = renew(member, lease);
    cluster.settle();
    assert.equal(renewal.ttlSec, 2);
    cluster.tick(10);
  }
  assert.equal(cluster.leader().internals.isPaused, true);
});

for (const isAuthenticated of [false, true]) {
  const name = isAuthenticated ? "an authenticated" : "an anonymous";
  test(`a leader does not renew a lease after ${name} revocation that it has not applied`, () => {
    const cluster = withPausedLeader();
    const leader = cluster.leader();
    const follower = cluster.followers[0] ?? assert.fail();
    const body = encodeLeaseIdRequest(new Writer(), { id: lease });
    const writer = new AuthenticatedCommandWriter(internalCaller);
    const wrapped = writer.write(CommandKind.leaseRevoke, body, 0);
    const revocation = isAuthenticated
      ? cluster.send(follower, CommandKind.authenticated, wrapped)
      : cluster.send(follower, CommandKind.leaseRevoke, body);
    cluster.tick(1);
    assert.equal(revocation.result, "leaseRevoke");

    const renewal = renew(leader, lease);
    cluster.tick(10);
    assert.equal(renewal.ttlSec, undefined);

    cluster.release(leader.id);
    cluster.tick(1);
    assert.equal(renewal.ttlSec, 0);
  });
}
