// Initial and periodic corruption checks identify exactly the members whose data differ.

import assert from "node:assert/strict";
import { test } from "node:test";
import { MemberId, noMember, Revision } from "../../../src/base/brand.ts";
import { type EtcdError, errCompacted, errFutureRevision } from "../../../src/base/errors.ts";
import { silentLog } from "../../../src/base/ports.ts";
import { defaultTiming } from "../../../src/member/events.ts";
import { type DataCheckSettings, memberSettings } from "../../../src/member/settings.ts";
import { DataChecks } from "../../../src/member/store/dataChecks.ts";
import { AlarmKind } from "../../../src/protocol/proto/maintenanceCodec.ts";
import { Table } from "../../../src/storage/engine.ts";
import { MemoryEngine } from "../../../src/storage/memory/memoryEngine.ts";
import { LocalCluster } from "../../support/localCluster.ts";
import { compact, kindOf, put } from "../support.ts";

interface Side {
  hash: number;
  compacted: number;
  isFar: boolean;
  hashError?: EtcdError | undefined;
  /** While it is set, the deliveries of the member's frames are added here. */
  delayed?: (() => void)[] | undefined;
}

/** Members that are nothing but a hash; the first one checks. */
class Fixture {
  readonly sides: readonly Side[];
  readonly raised: MemberId[] = [];
  readonly faults: string[] = [];
  requests = 0;
  nowMs = 0;
  isLeader = true;
  learners: readonly bigint[] = [];
  isServing = false;
  readonly #checks: readonly DataChecks[];

  constructor(hashes: readonly number[], settings: Partial<DataCheckSettings>) {
    this.sides = hashes.map((hash) => ({ hash, compacted: 5, isFar: false }));
    const ids = hashes.map((_, i) => MemberId(BigInt(i + 1)));
    const all = ids.map((self, i) => {
      const side = this.sides[i];
      assert.ok(side);
      return new DataChecks(memberSettings({ dataChecks: i === 0 ? settings : {} }).dataChecks, {
        clock: { nowMs: () => this.nowMs },
        log: silentLog,
        self,
        peers: () => ids.filter((id) => id !== self),
        isConnected: (peer) => this.sides[ids.indexOf(peer)]?.isFar === false,
        isVoter: (id) => !this.learners.includes(id),
        isLeader: () => this.isLeader,
        compactedRevision: () => side.compacted,
        hash: (revision, { onResult, onRejected }) => {
          if (side.isFar) {
            onRejected(errFutureRevision);
          } else if (side.hashError) {
            onRejected(side.hashError);
          } else {
            const hashRevision = Revision(revision || 9);
            const { hash, compacted: compactRevision } = side;
            onResult({ revision: Revision(9), hashRevision, compactRevision, hash });
          }
        },
        send: (to, message) => {
          if (message.kind === "hashRequest") this.requests++;
          const deliver = (): void => all[ids.indexOf(to)]?.onMessage(self, message);
          if (side.delayed) side.delayed.push(deliver);
          else deliver();
        },
        raise: (member, done) => {
          this.raised.push(member);
          done(undefined);
        },
        fail: (error) => void this.faults.push(error.message),
      });
    });

    const [first] = all;
    assert.ok(first);
    this.#checks = all;
    first.whenChecked(() => {
      this.isServing = true;
    });
  }

  run(seconds: number): this {
    for (let i = 0; i < seconds; i++) {
      this.nowMs += 1_000;
      for (const checks of this.#checks) checks.tick();
    }
    return this;
  }
}

test("the leader identifies the members whose hash differs from the majority, and none without a majority", () => {
  const rows: readonly { hashes: readonly number[]; blamed: readonly bigint[] }[] = [
    { hashes: [1, 1, 1], blamed: [] },
    { hashes: [1, 1, 2], blamed: [3n] },
    { hashes: [2, 1, 1], blamed: [1n] },
    { hashes: [1, 2], blamed: [noMember] },
    { hashes: [1, 1, 1, 2, 3], blamed: [4n, 5n] },
    { hashes: [1, 2, 3], blamed: [noMember] },
  ];

  for (const { hashes, blamed } of rows) {
    const fixture = new Fixture(hashes, { everyMs: 60_000 }).run(59);
    assert.equal(fixture.requests, 0);
    assert.deepEqual(fixture.run(3).raised, blamed, `${hashes}`);

    const other = new Fixture(hashes, { everyMs: 60_000 });
    other.isLeader = false;
    assert.equal(other.run(100).requests, 0, "others leave it to the leader");
  }
});

test("a starting member stops if its hash differs from the majority, and continues if no peer responds", () => {
  assert.deepEqual(new Fixture([1, 1, 2], { atStart: true }).run(3).faults, []);
  assert.equal(new Fixture([2, 1, 1], { atStart: true }).run(3).faults.length, 1);
  assert.equal(new Fixture([2, 1], { atStart: true }).run(3).faults.length, 1);

  const fixture = new Fixture([2, 1, 1], { atStart: true });
  for (const side of fixture.sides.slice(1)) side.isFar = true;
  assert.deepEqual(fixture.run(20).faults, []);

  for (const side of fixture.sides.slice(1)) side.isFar = false;
  assert.equal(fixture.run(7).faults.length, 1, "it tries again");
});

test("clients wait for the initial check, unless it is off or no peer can be compared", () => {
  assert.equal(new Fixture([1, 1, 1], {}).isServing, true);
  assert.equal(new Fixture([1], { atStart: true }).isServing, true);
  assert.equal(new Fixture([1, 1, 1], { atStart: true }).isServing, false);
  assert.equal(new Fixture([1, 1, 2], { atStart: true }).run(3).isServing, true);
  assert.equal(new Fixture([2, 1, 1], { atStart: true }).run(60).isServing, false);

  const alone = new Fixture([1, 1, 1], { atStart: true });
  for (const side of alone.sides.slice(1)) side.isFar = true;
  assert.equal(alone.run(7).isServing, true);
});

test("a starting member that differs from the only reachable peer waits for the third member", () => {
  const fixture = new Fixture([1, 2, 1], { atStart: true });
  const third = fixture.sides[2] ?? assert.fail();

  third.isFar = true;
  assert.deepEqual(
    { faults: fixture.run(200).faults, isServing: fixture.isServing },
    { faults: [], isServing: false },
  );

  third.isFar = false;
  assert.deepEqual(
    { faults: fixture.run(10).faults, isServing: fixture.isServing },
    { faults: [], isServing: true },
  );
});

test("if a learner and the only voter differ at the start, the learner stops", () => {
  for (const { learner, faults } of [
    { learner: 1n, faults: 1 },
    { learner: 2n, faults: 0 },
  ]) {
    const fixture = new Fixture([1, 2], { atStart: true });
    fixture.learners = [learner];
    assert.equal(fixture.run(5).faults.length, faults);
    assert.equal(fixture.isServing, faults === 0);
  }
});

test("the hash of a compacted revision is compared once, and only with peers at the same compaction", () => {
  const fixture = new Fixture([1, 1, 2], { compactedEveryMs: 10_000 });
  const [first, , third] = fixture.sides;
  assert.ok(first && third);

  third.compacted = 4;
  assert.deepEqual(fixture.run(11).raised, []);
  assert.equal(fixture.requests, 2);
  assert.equal(fixture.run(50).requests, 2);

  for (const side of fixture.sides) side.compacted = 6;
  assert.deepEqual(fixture.run(12).raised, [3n]);
});

test("a connected peer that never responds does not prevent the alarm for another one", () => {
  const fixture = new Fixture([1, 1, 2, 1], { everyMs: 1_000 });
  (fixture.sides[3] ?? assert.fail()).delayed = [];
  assert.deepEqual(fixture.run(70).raised, [3n]);
});

test("a late response to an earlier comparison does not replace the current one", () => {
  const fixture = new Fixture([1, 1, 1], { everyMs: 60_000 });
  const third = fixture.sides[2] ?? assert.fail();
  const delayed: (() => void)[] = [];
  third.delayed = delayed;

  fixture.run(60);
  third.hash = 2;
  fixture.run(60);

  third.delayed = undefined;
  for (const deliver of delayed) deliver();
  assert.deepEqual(fixture.run(2).raised, [3n]);
});

test("the checks continue after the leader has failed to compute its hash", () => {
  const fixture = new Fixture([1, 1, 2], { everyMs: 10_000 });
  const first = fixture.sides[0] ?? assert.fail();
  first.hashError = errCompacted;
  fixture.run(10);
  first.hashError = undefined;
  assert.deepEqual(fixture.run(12).raised, [3n]);
});

test("a peer responds with its hash once it has applied the revision", () => {
  const fixture = new Fixture([1, 1, 2], { everyMs: 10_000 });
  const third = fixture.sides[2] ?? assert.fail();
  third.hashError = errFutureRevision;
  fixture.run(10);
  third.hashError = undefined;
  assert.deepEqual(fixture.run(3).raised, [3n]);
});

test("a compacted revision is compared again if no peer had reached the compaction", () => {
  const fixture = new Fixture([1, 1, 2], { compactedEveryMs: 10_000 });
  for (const side of fixture.sides.slice(1)) side.compacted = 4;
  fixture.run(10);
  for (const side of fixture.sides) side.compacted = 5;
  assert.deepEqual(fixture.run(12).raised, [3n]);
});

/** One letter of each row is another one by the time it is read. */
class RottenEngine extends MemoryEngine {
  override scan(...[range, visit]: Parameters<MemoryEngine["scan"]>): void {
    super.scan(range, (key, value) =>
      visit(key, range.table === Table.key ? value.with(-1, 0x21) : value),
    );
  }
}

test("a row corrupted on disk raises the CORRUPT alarm for its member and blocks writes", () => {
  let made = 0;
  const cluster = new LocalCluster(3, 1, {
    thresholds: { recentBytesMax: 0 },
    dataChecks: { everyMs: 5_000 },
    engineOf: (options) => (++made === 2 ? new RottenEngine(options) : new MemoryEngine(options)),
  });
  cluster.tick(30);

  const before = put(cluster.leader(), "k", "v");
  cluster.tick(5);
  assert.equal(kindOf(before), "put");

  cluster.tick(60);
  assert.deepEqual(cluster.leader().service.alarms(), [{ memberId: 2n, kind: AlarmKind.corrupt }]);

  const after = [put(cluster.leader(), "k", "w"), compact(cluster.leader(), 2)];
  cluster.tick(2);
  assert.deepEqual(after.map(kindOf), ["rejected", "rejected"]);
});

test("a member that is briefly behind the leader is still compared", () => {
  let made = 0;
  const cluster = new LocalCluster(3, 1, {
    hasTimers: true,
    thresholds: { recentBytesMax: 0 },
    dataChecks: { everyMs: 5_000 },
    engineOf: (options) => (++made === 2 ? new RottenEngine(options) : new MemoryEngine(options)),
  });
  cluster.tick(30);
  const leader = cluster.leader();
  put(leader, "k", "v");
  cluster.tick(5);

  for (let tick = 0; tick < 60; tick++) {
    // The followers do not yet know that the end of this burst is committed.
    for (let i = 0; i < 3; i++) {
      put(leader, "k", "v");
      cluster.settleCounting();
    }
    for (const member of cluster.members.values()) member.handle({ kind: "tick" });
    cluster.settleCounting();
    cluster.pass(defaultTiming.tickMs);
    cluster.settle();
  }

  assert.deepEqual(leader.service.alarms(), [{ memberId: 2n, kind: AlarmKind.corrupt }]);
});
