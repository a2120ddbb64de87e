// Checkpoints carry the remaining time of a lease to the next leader, and never shorten it.
import assert from "node:assert/strict";
import { test } from "node:test";
import { LeaseId } from "../../../src/base/brand.ts";
import { errTimeout } from "../../../src/base/errors.ts";
import type { LocalCluster } from "../../support/localCluster.ts";
import {
  changeLeader,
  confirmLeader,
  followerOf,
  grant,
  isAlive,
  lease,
  pauseFollowers,
  put,
  renew,
  secTicks,
  started,
  tickMs,
  ticksUntilDeleted,
  timeToLive,
} from "./support.ts";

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
    assert.deepEqual({ text, leader: cluster.leader().id }, { text: "done", leader: away.id });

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
  assert.equal(renew(old).ttlSec, 60);
  assert.equal(cluster.appliedOf(follower.id), applied);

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
