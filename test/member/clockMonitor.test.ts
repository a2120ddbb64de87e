// Wrong wall clocks: warnings, rejected times, and what must not depend on them.
import assert from "node:assert/strict";
import { test } from "node:test";
import { LeaseId } from "../../src/base/brand.ts";
import { silentLog } from "../../src/base/ports.ts";
import { skippedIntervalsMax } from "../../src/member/clockMonitor.ts";
import { encodeLeaseGrantRequest } from "../../src/protocol/proto/leaseCodec.ts";
import { Writer } from "../../src/protocol/proto/writer.ts";
import { CommandKind } from "../../src/state/apply/command.ts";
import { LocalCluster } from "../support/localCluster.ts";
import { followerOf } from "./membership/changeSupport.ts";
import { kindOf, propose, put, watchAll } from "./support.ts";

const startMs = Date.UTC(2027, 0);
const yearMs = 365 * 86_400_000;

class Fixture {
  readonly warnings: string[] = [];
  readonly offsetsMs = new Map<bigint, number>();
  readonly cluster = new LocalCluster(3, 1, {
    wallStartMs: (id) => startMs + (this.offsetsMs.get(id) ?? 0),
    log: { ...silentLog, warn: (message) => void this.warnings.push(message) },
    autoCompaction: { mode: "periodic", periodMs: 3_600_000 },
  });

  constructor() {
    this.cluster.tick(30);
  }

  /** Writes with the leader's clock off by so much. @returns the true time two seconds later. */
  write(offsetMs: number): number {
    const { cluster } = this;
    this.offsetsMs.set(cluster.leader().id, offsetMs);
    put(cluster.leader(), "k", "v");
    cluster.tick(40);
    return startMs + cluster.nowMs - 2_000;
  }

  /** The results of the leader and of a follower. */
  at(timeMs: number): readonly (number | string)[] {
    const { cluster } = this;
    return [cluster.leader(), followerOf(cluster)].map(({ id, service }) => {
      const nowMs = startMs + cluster.nowMs + (this.offsetsMs.get(id) ?? 0);
      const lookup = service.lookUpTime(timeMs, nowMs);
      return lookup.kind === "found" ? lookup.revision : lookup.kind;
    });
  }
}

test("times are rejected while the leader's clock is far ahead, and work again after its correction", () => {
  const fixture = new Fixture();
  const before = fixture.write(0);
  fixture.write(0);
  assert.equal(fixture.warnings.join(), "");

  const during = fixture.write(yearMs);
  assert.deepEqual(fixture.at(during), ["skipped", "wrongClock"]);

  fixture.write(0);
  const after = fixture.write(0);
  assert.deepEqual(
    [before, during, after].map((timeMs) => fixture.at(timeMs)),
    [
      [2, 2],
      ["wrongClock", "wrongClock"],
      [6, 6],
    ],
  );

  for (const event of ["set forward", "set back", "dated ahead of", "dated before"]) {
    assert.ok(
      fixture.warnings.some((text) => text.includes(event)),
      event,
    );
  }
});

test("a skipped time stays rejected after more steps than the member remembers separately", () => {
  const fixture = new Fixture();
  fixture.write(0);
  for (let step = 1; step <= skippedIntervalsMax + 2; step++) fixture.write(step * 60_000);
  assert.equal(fixture.at(startMs + 30_000)[0], "skipped");
});

test("a step of the wall clock neither expires a lease nor compacts history", () => {
  const fixture = new Fixture();
  const { cluster } = fixture;
  const lease = encodeLeaseGrantRequest(new Writer(), { id: LeaseId(7n), ttlSec: 60 });
  propose(cluster.leader(), CommandKind.leaseGrant, lease);

  for (const offsetMs of [0, yearMs, -yearMs]) fixture.write(offsetMs);

  const again = propose(cluster.leader(), CommandKind.leaseGrant, lease);
  const seen = watchAll(cluster.leader(), 2);
  cluster.tick(1);
  assert.equal(kindOf(again), "rejected", "the lease still exists");
  assert.deepEqual(seen, { revisions: [2, 3, 4], compacted: 0 });
});
