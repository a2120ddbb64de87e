// Members whose disk hangs, or whose writes do not commit.
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { errNoLeader, errTimeout } from "../../src/base/errors.ts";
import { silentLog } from "../../src/base/ports.ts";
import { defaultTiming } from "../../src/member/events.ts";
import { Stalls } from "../../src/member/stalls.ts";
import { MemoryEngine } from "../../src/storage/memory/memoryEngine.ts";
import type { LogWrite, RaftLog } from "../../src/storage/wal/log.ts";
import { LocalCluster } from "../support/localCluster.ts";
import { assertEqualStates, kindOf, put } from "./support.ts";

/** @returns a function that completes the writes. */
function hangLog(t: TestContext, log: RaftLog): () => void {
  const save = log.save.bind(log);
  const held: (() => void)[] = [];
  const hang = t.mock.method(
    log,
    "save",
    (write: LogWrite, mustSync: boolean, done: () => void) => {
      save(write, mustSync, done);
      held.push(done);
      return false;
    },
  );
  return () => {
    hang.mock.restore();
    for (const done of held) done();
  };
}

test("a follower with a hung disk fails requests, logs the cause and recovers", (t) => {
  const warnings: string[] = [];
  const cluster = new LocalCluster(3, 1, {
    log: { ...silentLog, warn: (text) => void warnings.push(text) },
  });
  cluster.tick(30);
  const follower = cluster.member(
    cluster.ids.find((id) => id !== cluster.leader().id) ?? assert.fail(),
  );
  const log = cluster.logOf(follower.id);

  const resume = hangLog(t, log);
  put(cluster.leader(), "first", "v");
  cluster.tick(19);
  assert.notEqual(follower.internals.writeObstacle, "disk stalled");

  cluster.cut.add(follower.id);
  const open = put(follower, "open", "v");
  cluster.tick(4);
  cluster.cut.clear();
  assert.equal(open.error, errTimeout);
  assert.equal(put(follower, "new", "v").error, errNoLeader);
  assert.equal(follower.internals.writeObstacle, "disk stalled");

  const errors: Error[] = [];
  const onRejected = (error: Error): void => void errors.push(error);
  const unexpected = (): never => assert.fail("the store was used");
  follower.service.defragment({ onResult: unexpected, onRejected });
  follower.service.downloads.open({
    onBegin: unexpected,
    onBytes: unexpected,
    onEnd: unexpected,
    onRejected,
  });
  cluster.tick(2);
  assert.match(`${errors[0]}`, /disk is stalled/);
  assert.equal(errors[1], errNoLeader);

  const lastIndex = log.lastIndex();
  const elsewhere = put(cluster.leader(), "elsewhere", "v");
  cluster.tick(10);
  assert.equal(kindOf(elsewhere), "put");
  assert.equal(log.lastIndex(), lastIndex, "entries do not accumulate");
  assert.equal(warnings.filter((text) => text.startsWith("disk stalled")).length, 1);

  resume();
  cluster.tick(30);
  const later = put(follower, "later", "v");
  cluster.tick(2);
  assert.deepEqual(
    { later: kindOf(later), obstacle: follower.internals.writeObstacle },
    { later: "put", obstacle: undefined },
  );
  assertEqualStates(cluster);
});

test("members report a stalled commit although heartbeats arrive", () => {
  for (const isLeader of [true, false]) {
    const cluster = new LocalCluster(3);
    cluster.tick(30);
    const member = cluster.member(
      cluster.ids.find((id) => (id === cluster.leader().id) === isLeader) ?? assert.fail(),
    );
    assert.equal(member.internals.writeObstacle, undefined);

    cluster.isLost = ({ bytes }) => bytes.length > 1_400;
    put(member, "large", "x".repeat(4_000));
    cluster.tick(25);
    assert.equal(member.internals.writeObstacle, "commit stalled");

    cluster.isLost = () => false;
    cluster.tick(60);
    assert.equal(member.internals.writeObstacle, undefined);
  }
});

test("when all disks pause, requests are rejected only after the request timeout", (t) => {
  const cluster = new LocalCluster(3);
  cluster.tick(30);
  const { term } = cluster.leader().service;
  const hangAll = (): (() => void)[] => cluster.ids.map((id) => hangLog(t, cluster.logOf(id)));

  const resumes = hangAll();
  const puts = cluster.ids.map((id) => put(cluster.member(id), "k", "v"));
  cluster.tick(40);
  assert.equal(cluster.leader().internals.writeObstacle, "disk stalled");

  for (const resume of resumes) {
    resume();
    cluster.tick(3);
  }
  assert.deepEqual(puts.map(kindOf), ["put", "put", "put"]);
  assert.equal(cluster.leader().service.term, term);

  hangAll();
  put(cluster.leader(), "k", "v");
  cluster.tick(75);
  assert.equal(put(cluster.leader(), "k", "v").error, errNoLeader);
});

test("a hung store causes rejections once its backlog is high", () => {
  const store = { batch: 1, isHigh: false };
  const causes: string[] = [];
  const stalls = new Stalls(defaultTiming, silentLog, {
    logWrite: () => undefined,
    storeWrite: () => store.batch,
    isLogLagging: () => false,
    isBacklogHigh: () => store.isHigh,
    pausedAt: () => undefined,
    unapplied: () => undefined,
    isProposalOverdue: () => false,
    hasPeers: () => true,
    onRejecting: (file) => causes.push(file),
  });
  const stateAfter = (ticks: number) => {
    for (let i = 0; i < ticks; i++) stalls.tick();
    return {
      isStalled: stalls.isDiskStalled,
      rejects: stalls.rejectsRequests,
      reason: stalls.reason,
    };
  };

  assert.deepEqual(stateAfter(100), { isStalled: true, rejects: false, reason: undefined });

  store.isHigh = true;
  assert.deepEqual(stateAfter(2), { isStalled: true, rejects: true, reason: "disk stalled" });

  store.batch++;
  assert.deepEqual(stateAfter(1), { isStalled: false, rejects: false, reason: undefined });
  assert.deepEqual(causes, ["store"]);
});

test("a store batch that waits for a slow log is written after the sync, without a tick", (t) => {
  const cluster = new LocalCluster(3);
  cluster.tick(30);
  const follower = cluster.ids.find((id) => id !== cluster.leader().id) ?? assert.fail();
  const resume = hangLog(t, cluster.logOf(follower));
  put(cluster.leader(), "key", "value");
  cluster.tick(8);

  const submit = t.mock.method(MemoryEngine.prototype, "submit");
  resume();
  cluster.settleCounting();

  assert.equal(submit.mock.callCount(), 1);
});
