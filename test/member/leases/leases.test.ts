// Leases of three members in one thread: renewals from anywhere, expiry, changes of leader,
// checkpoints.
import assert from "node:assert/strict";
import { test } from "node:test";
import { LeaseId, type MemberId, noLease } from "../../../src/base/brand.ts";
import type { SortSteps } from "../../../src/base/collections/sortSteps.ts";
import { type EtcdError, errStopped, errTimeout } from "../../../src/base/errors.ts";
import { defaultTiming } from "../../../src/member/events.ts";
import {
  type LeaseEnd,
  type LeaseTimeToLive,
  listedPerStepMax,
} from "../../../src/member/leases/leaseRequests.ts";
import { expiryLeasesMax, LeaseTerm } from "../../../src/member/leases/leaseTerm.ts";
import type { Member } from "../../../src/member/member.ts";
import { frameKind } from "../../../src/member/peer/messageFrame.ts";
import { encodePutRequest } from "../../../src/protocol/proto/encodeRequests.ts";
import {
  encodeLeaseGrantRequest,
  encodeLeaseIdRequest,
} from "../../../src/protocol/proto/leaseCodec.ts";
import { Writer } from "../../../src/protocol/proto/writer.ts";
import { CommandKind } from "../../../src/state/apply/command.ts";
import type { Outcome } from "../../../src/state/apply/outcome.ts";
import { type Frame, LocalCluster, type LocalOptions } from "../../support/localCluster.ts";
import { compact } from "../support.ts";

const tickMs = 100;
const electionTicks = 10;
const graceTicks = electionTicks / 2;
const secTicks = 1_000 / tickMs;
const lease = LeaseId(7n);

function propose(member: Member, kind: CommandKind, body: Uint8Array): { text: string } {
  const result = { text: "waiting" };
  member.service.propose(kind, Buffer.from(body), {
    onOutcome: (outcome: Outcome) => {
      result.text = outcome.kind === "rejected" ? outcome.error.message : outcome.kind;
    },
    onRejected: (error) => {
      result.text = error.message;
    },
  });
  return result;
}

const grant = (member: Member, id: LeaseId, ttlSec: number) =>
  propose(member, CommandKind.leaseGrant, encodeLeaseGrantRequest(new Writer(), { id, ttlSec }));
const revoke = (member: Member, id: LeaseId) =>
  propose(member, CommandKind.leaseRevoke, encodeLeaseIdRequest(new Writer(), { id }));
const put = (member: Member, key: string, id: LeaseId = noLease) =>
  propose(
    member,
    CommandKind.put,
    encodePutRequest(new Writer(), {
      key: Buffer.from(key),
      value: Buffer.from("1"),
      lease: id,
      prevKv: false,
      ignoreValue: false,
      ignoreLease: false,
    }),
  );

interface Renewal {
  ttlSec: number | undefined;
  error: EtcdError | undefined;
}

function renew(member: Member, id: LeaseId = lease): Renewal {
  const renewal: Renewal = { ttlSec: undefined, error: undefined };
  member.service.leases.renew(id, {
    onRenewed: (_, { ttlSec }) => {
      assert.equal(renewal.ttlSec, undefined, "answered once");
      renewal.ttlSec = ttlSec;
    },
    onRejected: (error) => {
      renewal.error = error;
    },
  });
  return renewal;
}

function timeToLive(member: Member, id: LeaseId = lease): { text: string } {
  const result = { text: "waiting" };
  member.service.leases.timeToLive(
    id,
    { keys: true },
    {
      onResponse: ({ ttlSec, grantedTtlSec, keys }) => {
        result.text = `${ttlSec} of ${grantedTtlSec} [${keys.map(String).join(" ")}]`;
      },
      onRejected: (error) => {
        result.text = error.message;
      },
    },
  );
  return result;
}

const isAlive = (member: Member, id: LeaseId = lease): boolean =>
  member.service.leases.list().includes(id);

function started(changes: LocalOptions = {}, seed = 1): LocalCluster {
  const cluster = new LocalCluster(3, seed, changes);
  cluster.tick(30);
  return cluster;
}

const followerOf = (cluster: LocalCluster): Member => {
  const leader = cluster.leader();
  const id = cluster.ids.find((other) => other !== leader.id && !cluster.cut.has(other));
  assert.ok(id);
  return cluster.member(id);
};

/** The leader is cut off, and another is in office. */
function changeLeader(cluster: LocalCluster): MemberId {
  const { id } = cluster.leader();
  cluster.cut.add(id);
  for (let ticks = 0; ticks < 100; ticks++) {
    cluster.tick(1);
    try {
      cluster.leader();
      return id;
    } catch {
      // Not yet.
    }
  }
  throw new Error("no new leader");
}

/** @returns ticks until the lease is gone there. */
function ticksUntilDeleted(
  cluster: LocalCluster,
  ticksMax: number,
  member = cluster.leader(),
): number {
  for (let ticks = 0; ticks <= ticksMax; ticks++) {
    if (!isAlive(member)) return ticks;
    cluster.tick(1);
  }
  throw new Error(`still there after ${ticksMax} ticks`);
}

test("a lease can be granted, renewed, queried and listed on every member", () => {
  const cluster = started();
  const granted = grant(followerOf(cluster), lease, 10);
  cluster.settle();
  assert.equal(granted.text, "leaseGrant");
  put(cluster.leader(), "b", lease);
  put(cluster.leader(), "a", lease);
  cluster.tick(25);
  for (const id of cluster.ids) {
    const member = cluster.member(id);
    const left = timeToLive(member);
    cluster.settle();
    assert.equal(left.text, "7 of 10 [a b]");
    assert.deepEqual(member.service.leases.list(), [lease]);
  }
  for (const id of cluster.ids) {
    const renewal = renew(cluster.member(id));
    cluster.settle();
    assert.equal(renewal.ttlSec, 10);
  }
  const left = timeToLive(followerOf(cluster));
  cluster.settle();
  assert.equal(left.text, "10 of 10 [a b]");
  assert.equal(
    cluster.leader().internals.leases.count + followerOf(cluster).internals.leases.count,
    0,
  );
});

test("an unknown lease has a TTL of 0 when renewed and -1 when queried", () => {
  const cluster = started();
  for (const id of cluster.ids) {
    const renewal = renew(cluster.member(id));
    const left = timeToLive(cluster.member(id));
    cluster.settle();
    assert.equal(renewal.ttlSec, 0);
    assert.equal(left.text, "-1 of 0 []");
  }
});

test("a lease and its keys expire half an election timeout after the TTL, and no earlier", () => {
  const cluster = started();
  grant(cluster.leader(), lease, 5);
  put(cluster.leader(), "a", lease);
  cluster.settle();
  cluster.tick(5 * secTicks + graceTicks - 1);
  assert.ok(isAlive(cluster.leader()));
  cluster.tick(1);
  for (const id of cluster.ids) assert.ok(!isAlive(cluster.member(id)), `on member ${id}`);
  const range = cluster.leader().service.state.range({
    key: Buffer.from("a"),
    rangeEnd: new Uint8Array(),
    limit: 0,
    revision: 0,
    sortOrder: 0,
    sortTarget: 0,
    serializable: true,
    keysOnly: false,
    countOnly: false,
    minModRevision: 0,
    maxModRevision: 0,
    minCreateRevision: 0,
    maxCreateRevision: 0,
  });
  assert.equal(range.count, 0);
});

test("renewals keep a lease alive without writing to the log", () => {
  const cluster = started();
  grant(cluster.leader(), lease, 5);
  cluster.settle();
  const applied = cluster.appliedOf(cluster.leader().id);
  for (let i = 0; i < 10; i++) {
    cluster.tick(3 * secTicks);
    const renewal = renew(i % 2 === 0 ? cluster.leader() : followerOf(cluster));
    cluster.settle();
    assert.equal(renewal.ttlSec, 5);
  }
  assert.equal(cluster.appliedOf(cluster.leader().id), applied);
  assert.equal(ticksUntilDeleted(cluster, 100), 5 * secTicks + graceTicks);
});

test("a renewal completes immediately while leadership is still confirmed", () => {
  const cluster = started();
  grant(cluster.leader(), lease, 5);
  cluster.settle();
  const first = renew(cluster.leader());
  assert.equal(first.ttlSec, undefined, "leadership is not proven yet");
  cluster.settle();
  assert.equal(first.ttlSec, 5);
  assert.equal(renew(cluster.leader()).ttlSec, 5);
  cluster.tick(graceTicks + 1);
  assert.equal(renew(cluster.leader()).ttlSec, undefined, "the proof is too old");
});

test("steady renewals complete immediately because leadership is reconfirmed in advance", () => {
  const cluster = started();
  grant(cluster.leader(), lease, 60);
  cluster.settle();
  renew(cluster.leader());
  cluster.settle();
  for (let i = 0; i < 50; i++) {
    assert.equal(renew(cluster.leader()).ttlSec, 60);
    cluster.tick(1);
  }
});

test("a partitioned leader renews no leases", () => {
  const cluster = started();
  grant(cluster.leader(), lease, 60);
  cluster.settle();
  const old = cluster.leader();
  renew(old);
  cluster.settle();
  changeLeader(cluster);
  // A leader that receives no responses steps down; until then it can only send requests.
  const renewal = renew(old);
  cluster.tick(5);
  assert.equal(renewal.ttlSec, undefined);
  cluster.cut.clear();
  cluster.tick(20);
  assert.equal(renewal.ttlSec, 60, "the new leader answers it in the end");
});

test("trap: a paused leader neither renews nor revokes leases when it resumes (etcd #15247)", () => {
  const cluster = started();
  grant(cluster.leader(), lease, 4);
  put(cluster.leader(), "a", lease);
  cluster.settle();
  const old = cluster.leader();
  renew(old);
  cluster.settle();
  cluster.paused.add(old.id);
  cluster.tick(40);
  const next = cluster.leader();
  assert.notEqual(next.id, old.id);
  const kept = renew(next);
  cluster.settle();
  assert.equal(kept.ttlSec, 4);
  cluster.tick(3 * secTicks);
  // By its own count the lease ended long ago, and its proof of leadership with it.
  cluster.paused.clear();
  const late = renew(old);
  old.handle({ kind: "tick" });
  assert.equal(late.ttlSec, undefined, "its proof is too old");
  cluster.settle();
  assert.ok(isAlive(next), "what it proposed in its own term did nothing");
  assert.ok(isAlive(old));
});

test("a new leader gives every lease its full TTL plus an election timeout", () => {
  const cluster = started();
  grant(cluster.leader(), lease, 5);
  cluster.settle();
  cluster.tick(4 * secTicks);
  changeLeader(cluster);
  // It may have been in office for the tick in progress.
  const ticks = ticksUntilDeleted(cluster, 200);
  const want = 5 * secTicks + electionTicks + graceTicks;
  assert.ok(ticks >= want - 1 && ticks <= want, `${ticks} ticks`);
});

test("no lease expires without a leader", () => {
  const cluster = started();
  grant(cluster.leader(), lease, 2);
  cluster.settle();
  for (const id of cluster.ids) cluster.cut.add(id);
  cluster.tick(200);
  for (const id of cluster.ids) assert.ok(isAlive(cluster.member(id)));
  cluster.cut.clear();
  cluster.tick(30);
  assert.ok(isAlive(cluster.leader()), "the time begins anew");
  ticksUntilDeleted(cluster, 60);
});

test("a follower's renewal waits for the next leader", () => {
  const cluster = started();
  grant(cluster.leader(), lease, 10);
  cluster.settle();
  const follower = followerOf(cluster);
  cluster.cut.add(cluster.leader().id);
  const renewal = renew(follower);
  const left = timeToLive(follower);
  cluster.settle();
  assert.equal(renewal.ttlSec, undefined);
  cluster.tick(50);
  assert.equal(renewal.ttlSec, 10);
  assert.match(left.text, /^\d+ of 10 \[\]$/);
});

test("a renewal times out without a leader", () => {
  const cluster = started();
  const follower = followerOf(cluster);
  for (const id of cluster.ids) cluster.cut.add(id);
  const renewal = renew(follower);
  const left = timeToLive(follower);
  cluster.tick(100);
  assert.equal(renewal.error?.message, "etcdserver: no leader");
  assert.equal(left.text, "etcdserver: no leader");
  assert.equal(follower.internals.leases.count, 0);
});

test("a renewal of an expiring lease waits until the expiry is applied", () => {
  const cluster = started();
  grant(cluster.leader(), lease, 2);
  cluster.settle();
  const leader = cluster.leader();
  renew(leader);
  cluster.settle();
  cluster.tick(2 * secTicks + graceTicks - 1);
  renew(leader, LeaseId(1n));
  cluster.settle();
  // The entry of the expiry cannot be committed.
  for (const id of cluster.ids) {
    if (id !== leader.id) cluster.paused.add(id);
  }
  cluster.tick(1);
  const renewal = renew(leader);
  cluster.settle();
  assert.equal(renewal.ttlSec, undefined);
  cluster.paused.clear();
  cluster.settle();
  assert.equal(renewal.ttlSec, 0);
});

test("checkpoints preserve the remaining TTL of long leases across leader changes", () => {
  const cluster = started({ leaseCheckpointSec: 10 });
  grant(cluster.leader(), lease, 60);
  cluster.settle();
  cluster.tick(32 * secTicks);
  changeLeader(cluster);
  const left = timeToLive(cluster.leader());
  cluster.settle();
  const [sec] = left.text.split(" ");
  assert.ok(Number(sec) >= 28 && Number(sec) <= 42, left.text);
  const old = [...cluster.cut];
  cluster.cut.clear();
  cluster.tick(5);
  assert.equal(old.length, 1);
  // Renewed: the whole time again, also for the leader after this one.
  const renewal = renew(cluster.leader());
  cluster.settle();
  assert.equal(renewal.ttlSec, 60);
  changeLeader(cluster);
  const after = timeToLive(cluster.leader());
  cluster.settle();
  assert.ok(Number(after.text.split(" ")[0]) >= 60, after.text);
});

test("a renewal of a checkpointed lease completes only after the checkpoint is cleared", () => {
  const cluster = started({ leaseCheckpointSec: 10 });
  grant(cluster.leader(), lease, 60);
  cluster.settle();
  cluster.tick(32 * secTicks);
  const leader = cluster.leader();
  renew(leader, LeaseId(1n));
  cluster.settle();
  for (const id of cluster.ids) {
    if (id !== leader.id) cluster.paused.add(id);
  }
  const renewal = renew(leader);
  cluster.settle();
  assert.equal(renewal.ttlSec, undefined, "the clearing is not committed");
  cluster.paused.clear();
  cluster.settle();
  assert.equal(renewal.ttlSec, 60);
});

test("leases expire in batches that are limited by lease count and key count", () => {
  const cluster = started();
  const count = 5 * expiryLeasesMax;
  for (let i = 1; i <= count; i++) {
    grant(cluster.leader(), LeaseId(BigInt(i)), 2);
    for (const n of [0, 1, 2]) put(cluster.leader(), `${i}/${n}`, LeaseId(BigInt(i)));
  }
  cluster.settle();
  const { leases } = cluster.leader().service;
  assert.equal(leases.list().length, count);
  assert.deepEqual(allOf(leases.longList()?.()).toSorted(), leases.list().toSorted());
  const { revision } = cluster.leader().service.state;
  cluster.tick(2 * secTicks + graceTicks);
  assert.equal(cluster.leader().service.leases.list().length, 0);
  assert.equal(cluster.leader().service.state.revision, revision + count, "a revision each");
});

test("the keys of a large lease are listed incrementally and in order, even across a compaction", () => {
  const cluster = started();
  const leader = cluster.leader();
  assert.equal(leader.service.leases.longList(), undefined);
  grant(leader, lease, 60);
  const keys = Array.from({ length: listedPerStepMax + 1 }, (_, i) => `${i}`);
  for (const key of keys.slice(1)) put(leader, key, lease);
  cluster.settle();
  const ask = (): LeaseTimeToLive | undefined => {
    let reported: LeaseTimeToLive | undefined;
    const onResponse = (answer: LeaseTimeToLive): void => {
      reported = answer;
    };
    const onRejected = (): void => assert.fail("nothing is rejected");
    leader.service.leases.timeToLive(lease, { keys: true }, { onResponse, onRejected });
    cluster.settle();
    return reported;
  };
  const few = ask();
  assert.deepEqual([few?.keys.length, few?.manyKeys], [listedPerStepMax, undefined]);
  put(leader, "0", lease);
  cluster.settle();
  const many: string[] = [];
  const list = ask()?.manyKeys?.();
  revoke(leader, lease);
  put(leader, "other");
  cluster.settle();
  compact(leader, leader.service.state.revision);
  cluster.tick(secTicks);
  put(leader, "new");
  cluster.settle();
  for (let some = list?.step(100); some !== undefined; some = list?.step(100)) many.push(...some);
  list?.end();
  assert.deepEqual(many, keys.toSorted());
});

test("a lease that reuses an ID gets its own TTL", () => {
  const cluster = started();
  const leader = cluster.leader();
  grant(leader, lease, 2);
  cluster.settle();
  cluster.tick(2 * secTicks + graceTicks - 1);
  // Revoked and granted in the turn in which it ends.
  for (const id of cluster.ids) {
    if (id !== leader.id) cluster.paused.add(id);
  }
  const gone = revoke(leader, lease);
  const again = grant(leader, lease, 30);
  cluster.tick(1);
  cluster.paused.clear();
  cluster.settle();
  assert.deepEqual([gone.text, again.text], ["leaseRevoke", "leaseGrant"]);
  cluster.tick(29 * secTicks);
  assert.ok(isAlive(leader));
  ticksUntilDeleted(cluster, 2 * secTicks);
});

test("a stopping member rejects pending and new lease requests", () => {
  const cluster = started();
  const follower = followerOf(cluster);
  cluster.cut.add(cluster.leader().id);
  const waiting = renew(follower);
  cluster.settle();
  follower.handle({ kind: "stop" });
  assert.equal(waiting.error, errStopped);
  assert.equal(renew(follower).error, errStopped);
  assert.equal(timeToLive(follower).text, errStopped.message);
});

test("leases survive the crash of all members", () => {
  const cluster = started();
  grant(cluster.leader(), lease, 20);
  put(cluster.leader(), "a", lease);
  cluster.tick(3);
  for (const id of cluster.ids) cluster.crash(id);
  for (const id of cluster.ids) cluster.start(id);
  cluster.tick(30);
  const left = timeToLive(followerOf(cluster));
  cluster.settle();
  assert.match(left.text, /^(19|20|21) of 20 \[a\]$/);
});

test("generated lease IDs are positive and unique", () => {
  const { leases } = started().leader().service;
  const picked = new Set(Array.from({ length: 1_000 }, () => leases.pickId()));
  assert.equal(picked.size, 1_000);
  for (const id of picked) assert.ok(id > 0n && id < 2n ** 63n);
});

for (const { name, ttlSec, checkpointSec, heldSec, leastSec } of [
  { name: "its full TTL", ttlSec: 60, checkpointSec: 300, heldSec: 5, leastSec: 60 },
  {
    name: "its checkpointed TTL",
    ttlSec: 500,
    checkpointSec: 50,
    heldSec: 105,
    leastSec: 390,
  },
]) {
  test(`a lease received in a snapshot has ${name} when the receiver becomes leader`, () => {
    const cluster = started({
      compaction: { snapshotEntries: 4, catchUpEntries: 2 },
      leaseCheckpointSec: checkpointSec,
    });
    const away = followerOf(cluster);
    cluster.cut.add(away.id);
    grant(cluster.leader(), lease, ttlSec);
    put(cluster.leader(), "a", lease);
    cluster.settle();
    const grantedMs = cluster.nowMs;
    cluster.tick(heldSec * secTicks);
    for (let i = 0; i < 30; i++) {
      put(cluster.leader(), `k${i}`);
      cluster.tick(1);
    }
    const first = cluster.logOf(cluster.leader().id).firstIndex();
    assert.ok(first > away.service.status().applied + 1, "the log does not lead there any more");
    cluster.cut.clear();
    cluster.tick(5);
    assert.ok(isAlive(away), "the snapshot brought it");
    let text = "waiting";
    cluster.leader().service.transferLeadership(away.id, {
      onResult: () => {
        text = "done";
      },
      onRejected: (error) => {
        text = error.message;
      },
    });
    cluster.tick(3);
    assert.deepEqual([text, cluster.leader().id], ["done", away.id]);
    const left = timeToLive(away);
    cluster.settle();
    const [, leftSec, keys] = /^(\d+) of \d+ (.*)$/.exec(left.text) ?? [];
    assert.equal(keys, "[a]");
    // Never shorter than promised; longer by what passed since the note, and an election timeout.
    const heldUntilNowSec = Math.ceil((cluster.nowMs - grantedMs) / 1_000);
    const most = leastSec + Math.min(checkpointSec, heldSec) + 2;
    assert.ok(Number(leftSec) >= Math.max(leastSec, ttlSec - heldUntilNowSec) - 1, left.text);
    assert.ok(Number(leftSec) <= Math.min(most, ttlSec + 2), left.text);
    const ticks = ticksUntilDeleted(cluster, (most + 5) * secTicks);
    assert.ok(ticks >= (Number(leftSec) - 1) * secTicks, `gone after ${ticks} ticks`);
  });
}

function allOf(list: SortSteps<LeaseEnd> | undefined): readonly LeaseId[] {
  const ids: LeaseId[] = [];
  for (let some = list?.step(100); some !== undefined; some = list?.step(100)) {
    ids.push(...some.map(({ id }) => id));
  }
  return ids;
}

test("a new leader answers requests that arrive before its first commit, without a tick", () => {
  const cluster = started();
  const old = cluster.leader();
  const successor = followerOf(cluster);
  grant(old, lease, 10);
  cluster.tick(1);
  let results: [Renewal, { text: string }] | undefined;
  cluster.onStep = () => {
    if (old.service.status().leader === successor.id) results ??= [renew(old), timeToLive(old)];
  };
  old.service.transferLeadership(successor.id, { onResult() {}, onRejected: assert.fail });
  cluster.settle();
  assert.deepEqual(results, [{ ttlSec: 10, error: undefined }, { text: "10 of 10 []" }]);
});

/** Makes the leader confirm its leadership, so that renewals need no quorum round. */
function confirmLeader(cluster: LocalCluster): void {
  renew(cluster.leader(), LeaseId(1n));
  cluster.settle();
}

function pauseFollowers(cluster: LocalCluster): void {
  for (const id of cluster.ids) {
    if (id !== cluster.leader().id) cluster.paused.add(id);
  }
}

test("no lease of an expiring batch is renewed, until its ID is granted again", () => {
  const cluster = started();
  const leader = cluster.leader();
  const ids = [lease, LeaseId(8n)];
  for (const id of ids) grant(leader, id, 2);
  cluster.settle();
  cluster.tick(2 * secTicks + graceTicks - 1);
  confirmLeader(cluster);
  pauseFollowers(cluster);
  cluster.tick(1);
  const renewals = ids.map((id) => renew(leader, id));
  cluster.paused.clear();
  cluster.settle();
  grant(leader, lease, 5);
  cluster.settle();
  renewals.push(renew(leader));
  cluster.settle();
  assert.deepEqual(
    renewals.map(({ ttlSec }) => ttlSec),
    [0, 0, 5],
  );
});

test("a checkpoint that is committed during a renewal does not shorten the lease", () => {
  const cluster = started({ leaseCheckpointSec: 2 });
  const leader = cluster.leader();
  grant(leader, lease, 60);
  cluster.settle();
  const applied = cluster.appliedOf(leader.id);
  while (cluster.logOf(leader.id).lastIndex() === applied) {
    cluster.paused.clear();
    confirmLeader(cluster);
    pauseFollowers(cluster);
    cluster.tick(1);
  }
  const renewal = renew(leader);
  cluster.paused.clear();
  cluster.settle();
  assert.equal(renewal.ttlSec, 60);
  assert.equal(followerOf(cluster).internals.applier.lessor.get(lease)?.remainingSec, 0);
});

test("a follower repeats a renewal whose response is too late to guarantee the TTL", () => {
  const cluster = started();
  const follower = followerOf(cluster);
  grant(follower, lease, 2);
  cluster.settle();
  const renewal = renew(follower);
  follower.turn();
  cluster.paused.add(follower.id);
  cluster.tick(secTicks);
  cluster.paused.clear();
  cluster.settle();
  assert.equal(renewal.ttlSec, 2);
  assert.equal(ticksUntilDeleted(cluster, 100), 2 * secTicks + graceTicks);
});

test("a leader does not renew a lease with a confirmation that has taken too long", () => {
  const cluster = started();
  const old = cluster.leader();
  grant(old, lease, 60);
  cluster.settle();
  const renewal = renew(old);
  old.turn();
  cluster.paused.add(old.id);
  cluster.settle();
  // The confirmations are on their way, and the others have had time for an election since.
  cluster.pass(2 * electionTicks * tickMs);
  cluster.isLost = ({ from }) => from === old.id;
  cluster.paused.clear();
  cluster.settle();
  assert.deepEqual(renewal, { ttlSec: undefined, error: undefined });
});

test("a restarted follower ignores the response to a renewal from before its restart", () => {
  const cluster = started();
  const { id } = followerOf(cluster);
  grant(cluster.leader(), lease, 60);
  cluster.settle();
  const responses: Frame[] = [];
  cluster.isLost = (frame) =>
    frame.to === id && frameKind(frame.bytes) === "leaseReplies" && responses.push(frame) > 0;
  renew(cluster.member(id));
  cluster.settle();
  revoke(cluster.leader(), lease);
  cluster.crash(id);
  const follower = cluster.start(id);
  cluster.tick(3);
  const renewal = renew(follower);
  cluster.settle();
  assert.equal(responses.length, 2);
  for (const frame of responses) follower.handle({ kind: "frame", ...frame });
  assert.equal(renewal.ttlSec, 0);
});

test("a lagging follower lists the keys of a lease only after it has caught up", () => {
  const cluster = started();
  const follower = followerOf(cluster);
  grant(follower, lease, 60);
  cluster.settle();
  cluster.isLost = ({ to, bytes }) => to === follower.id && frameKind(bytes) === "raft";
  put(cluster.leader(), "a", lease);
  cluster.settle();
  const left = timeToLive(follower);
  cluster.settle();
  cluster.isLost = () => false;
  cluster.tick(2 * electionTicks);
  assert.equal(left.text, "60 of 60 [a]");
});

test("a replaced leader does not report a lease of its successor as expired", () => {
  const cluster = started();
  const old = cluster.leader();
  const successor = followerOf(cluster);
  confirmLeader(cluster);
  cluster.isLost = ({ to }) => to === old.id && successor.service.term > old.service.term;
  old.service.transferLeadership(successor.id, { onResult() {}, onRejected() {} });
  cluster.settle();
  const granted = grant(successor, lease, 60);
  cluster.settle();
  assert.deepEqual([granted.text, old.service.status().role], ["leaseGrant", "leader"]);
  const renewal = renew(old);
  cluster.isLost = () => false;
  cluster.tick(electionTicks);
  assert.equal(renewal.ttlSec, 60);
});

test("a renewal that reaches a restarted leader is repeated at the next leader", () => {
  const cluster = started();
  const { id } = cluster.leader();
  const follower = followerOf(cluster);
  grant(follower, lease, 60);
  cluster.settle();
  cluster.crash(id);
  cluster.start(id);
  const renewal = renew(follower);
  cluster.tick(3 * electionTicks);
  assert.equal(renewal.ttlSec, 60);
});

test("a checkpoint never records less time than the lease has left", () => {
  const cluster = started({ leaseCheckpointSec: 2 });
  const { lessor } = cluster.leader().internals.applier;
  grant(cluster.leader(), lease, 60);
  cluster.settle();
  const endMs = cluster.nowMs + 60_000;
  cluster.pass(tickMs / 2);
  for (let ticks = 0; ticks < 100 && !lessor.get(lease)?.remainingSec; ticks++) cluster.tick(1);
  assert.equal(lessor.get(lease)?.remainingSec, Math.ceil((endMs - cluster.nowMs) / 1_000));
});

function withCheckpoint(): LocalCluster {
  const cluster = started({ leaseCheckpointSec: 2 });
  grant(cluster.leader(), lease, 60);
  cluster.tick(5 * secTicks);
  return cluster;
}

test("a new leader does not count from a checkpoint that its predecessor's last commit cleared", () => {
  const cluster = withCheckpoint();
  const old = cluster.leader();
  const follower = followerOf(cluster);
  const applied = cluster.appliedOf(old.id);
  confirmLeader(cluster);
  // The followers do not learn of the commit.
  cluster.isLost = ({ from }) => from === old.id && cluster.appliedOf(old.id) > applied;
  renew(old);
  cluster.settle();
  assert.deepEqual([renew(old).ttlSec, cluster.appliedOf(follower.id)], [60, applied]);
  changeLeader(cluster);
  const left = timeToLive(follower);
  cluster.settle();
  assert.match(left.text, /^6[01] of 60/);
});

test("a renewal fails within the request timeout if its checkpoint cannot be cleared", () => {
  const cluster = withCheckpoint();
  // Heartbeats still arrive, but no entry from this one on.
  cluster.isLost = ({ bytes }) => Buffer.from(bytes).includes("lost entry");
  put(cluster.leader(), "lost entry");
  const renewal = renew(cluster.leader());
  cluster.tick(8 * secTicks);
  assert.equal(renewal.error, errTimeout);
});

/** A leader's term with one lease, whose proposals are never applied. */
function stalledTerm(ttlSec: number, checkpointPeriodSec: number) {
  const cluster = started();
  const { service, internals } = followerOf(cluster);
  grant(cluster.leader(), lease, ttlSec);
  cluster.settle();
  let nowMs = 0;
  const proposals: { kind: CommandKind; timeOut(): void }[] = [];
  const term = new LeaseTerm({
    term: service.term,
    lessor: internals.applier.lessor,
    clock: { nowMs: () => nowMs },
    timing: defaultTiming,
    checkpointPeriodSec,
    applied: () => internals.applier.applied,
    propose: (kind, _body, completion) =>
      void proposals.push({ kind, timeOut: () => completion.onRejected(errTimeout) }),
    onSettled() {},
    onExpired: undefined,
  });
  const nextProposal = () => {
    for (let ticks = 0; ticks < 100 && proposals.length === 0; ticks++) {
      nowMs += tickMs;
      term.tick();
    }
    return proposals.shift() ?? assert.fail("nothing was proposed");
  };
  return { term, nextProposal };
}

for (const [name, kind, ttlSec, periodSec] of [
  ["an expiry", CommandKind.leaseExpire, 2, 300],
  ["a checkpoint", CommandKind.leaseCheckpoint, 60, 2],
] as const) {
  test(`${name} that has timed out is repeated, and blocks renewals since it may still be applied`, () => {
    const { term, nextProposal } = stalledTerm(ttlSec, periodSec);
    for (let i = 0; i < 3; i++) {
      const proposal = nextProposal();
      assert.equal(proposal.kind, kind);
      proposal.timeOut();
    }
    assert.equal(term.renew(lease), "wait");
  });
}
