// A trickle of writes shares its store commits, and nothing that depends on the store notices it.
import assert from "node:assert/strict";
import { test } from "node:test";
import { MemberId } from "../../../src/base/brand.ts";
import { silentLog } from "../../../src/base/ports.ts";
import type { Member } from "../../../src/member/member.ts";
import type { DiskPort } from "../../../src/member/ports.ts";
import { trickleBatches, trickleBytesMax } from "../../../src/member/store/trickle.ts";
import {
  AlarmAction,
  AlarmKind,
  encodeAlarmRequest,
} from "../../../src/protocol/proto/maintenanceCodec.ts";
import { Writer } from "../../../src/protocol/proto/writer.ts";
import { CommandKind } from "../../../src/state/apply/command.ts";
import { LocalCluster, type LocalOptions } from "../../support/localCluster.ts";
import { compact, hashOf, propose, put } from "../support.ts";

const valueBytes = 1_000;

/** A cluster whose leader has just begun to postpone a commit. */
class Fixture {
  readonly cluster: LocalCluster;
  readonly leader: Member;

  constructor(options: LocalOptions = {}) {
    this.cluster = new LocalCluster(3, 1, options);
    this.cluster.tick(200);
    this.leader = this.cluster.leader();

    assert.equal(this.write(trickleBatches), trickleBatches);
    assert.equal(this.write(1), 0);
  }

  get isStoreCurrent(): boolean {
    const { store, applied } = this.leader.internals.applier;
    return store.savedApplied.index === applied;
  }

  /** Puts twice per second. @returns the number of puts during which the store committed. */
  write(count: number, bytes = valueBytes): number {
    const { store } = this.leader.internals.applier;
    let commits = 0;

    for (let i = 0; i < count; i++) {
      const { index } = store.savedApplied;
      put(this.leader, "key", Buffer.alloc(bytes));
      this.cluster.tick(5);
      if (store.savedApplied.index > index) commits++;
    }

    return commits;
  }
}

test("a trickle has one commit in five seconds, and ends with a long pause", () => {
  const fixture = new Fixture();
  assert.equal(fixture.write(40), 4);

  fixture.cluster.tick(50);
  assert.ok(fixture.isStoreCurrent);

  fixture.cluster.tick(100);
  assert.equal(fixture.write(5), 5);
});

test("the entries that record the time do not interrupt a trickle", () => {
  const fixture = new Fixture({ release: "0.11.0", wallStartMs: () => 1_800_000_000_000 });
  const { cluster, leader } = fixture;
  const appliedBefore = cluster.appliedOf(leader.id);

  assert.equal(fixture.write(40), 4);
  assert.ok(cluster.appliedOf(leader.id) > appliedBefore + 40);
});

test("a large write is not postponed", () => {
  assert.equal(new Fixture().write(1, trickleBytesMax), 1);
});

test("the reported size includes postponed rows, and is exact for a while after a request", () => {
  const fixture = new Fixture();
  const { service } = fixture.leader;
  const before = service.status();

  assert.equal(fixture.write(3), 0);
  for (const field of ["dbSizeBytes", "dbSizeInUseBytes"] as const) {
    assert.equal(Math.floor((service.status()[field] - before[field]) / valueBytes), 3);
  }

  service.keepStoreCurrent();
  assert.equal(fixture.write(10), 10);
  assert.equal(fixture.write(3), 0);
});

test("no commit is postponed near the quota", () => {
  const fixture = new Fixture({ quota: { bytes: 100 * valueBytes } });
  fixture.write(40);

  assert.equal(fixture.write(5), 5);
});

test("commits are postponed on a nearly full disk, but not just before its reserve", () => {
  let freeBytes = 1 << 30;
  let diskCount = 0;
  const diskOf = (): DiskPort => ({
    id: diskCount++,
    measure: (done) => done({ storeBytes: freeBytes, logBytes: freeBytes }),
  });
  const fixture = new Fixture({ diskOf, thresholds: { diskScale: { bytes: 1 / 1_024, time: 1 } } });
  for (let i = 0; i < 8; i++) fixture.write(1, 400_000);

  freeBytes = 600_000;
  fixture.write(trickleBatches);
  assert.equal(fixture.write(20), 2);

  freeBytes = 300_000;
  fixture.write(5);
  assert.equal(fixture.write(5), 5);
});

const operations: Record<string, (fixture: Fixture, done: () => void) => void> = {
  "a hash": ({ cluster, leader }, done) => {
    assert.equal(hashOf(cluster, leader.id).revision, leader.service.status().revision);
    done();
  },
  "a download": ({ leader }, done) => {
    leader.service.downloads.open({
      onBegin: () => {},
      onBytes: () => true,
      onEnd: done,
      onRejected: assert.fail,
    });
  },
  "a defragmentation": ({ leader }, done) => {
    leader.service.defragment({ onResult: done, onRejected: assert.fail });
  },
  "a physical compaction": ({ leader }, done) => {
    compact(leader, 10);
    leader.service.compactionSettled(10, done);
  },
  "a change of the alarms": ({ leader }, done) => {
    const request = {
      action: AlarmAction.deactivate,
      memberId: leader.id,
      alarm: AlarmKind.corrupt,
    };
    propose(leader, CommandKind.alarm, encodeAlarmRequest(new Writer(), request));
    done();
  },
  "a stop": ({ leader }, done) => {
    leader.handle({ kind: "stop" });
    done();
  },
};

for (const [name, start] of Object.entries(operations)) {
  test(`${name} commits the postponed changes, and waits for no timer`, (t) => {
    const fixture = new Fixture();
    const done = t.mock.fn();

    start(fixture, done);
    fixture.cluster.settle();

    assert.equal(done.mock.callCount(), 1);
    assert.ok(fixture.isStoreCurrent);
  });
}

test("a snapshot for a peer contains the postponed changes", () => {
  const sentIndexes: unknown[] = [];
  const fixture = new Fixture({
    compaction: { snapshotEntries: 2, catchUpEntries: 1 },
    log: {
      ...silentLog,
      info: (message, fields) => {
        if (message === "sending a snapshot") sentIndexes.push(fields?.index);
      },
    },
  });
  const { cluster, leader } = fixture;
  cluster.cut.add(MemberId((leader.id % 3n) + 1n));
  fixture.write(31);
  assert.ok(!fixture.isStoreCurrent);

  cluster.cut.clear();
  cluster.tick(20);

  assert.deepEqual(sentIndexes, [cluster.appliedOf(leader.id)]);
});

test("postponed changes survive a crash of all members", () => {
  const { cluster, leader } = new Fixture();
  const { revision } = leader.service.status();

  for (const id of cluster.ids) cluster.crash(id);
  for (const id of cluster.ids) cluster.start(id);
  cluster.tick(50);

  assert.equal(cluster.leader().service.status().revision, revision);
});

// A member that restarts without a quorum knows only from its store that this write was committed.
test("every store has the last write after a second's pause, and the trickle continues", () => {
  const fixture = new Fixture();
  const { cluster, leader } = fixture;

  cluster.tick(8);
  for (const id of cluster.ids) {
    const { store } = cluster.member(id).internals.applier;
    assert.equal(store.savedApplied.index, cluster.appliedOf(leader.id));
  }

  assert.equal(fixture.write(5), 0);
});
