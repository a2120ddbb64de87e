// Ticks skip the components without a timeout, and timeouts still expire at their exact tick.
import assert from "node:assert/strict";
import { test } from "node:test";
import { errTimeout } from "../../src/base/errors.ts";
import { defaultTiming, requestTicksMax } from "../../src/member/events.ts";
import type { Member } from "../../src/member/member.ts";
import { LocalCluster } from "../support/localCluster.ts";
import { kindOf, put } from "./support.ts";

const { electionTicks } = defaultTiming;

function idleCluster(ticks: number): { cluster: LocalCluster; follower: Member } {
  const cluster = new LocalCluster(3);
  cluster.tick(100 + ticks);
  const id = cluster.ids.find((each) => each !== cluster.leader().id) ?? assert.fail();
  return { cluster, follower: cluster.member(id) };
}

test("the ticks of an idle follower cause one turn per election timeout", () => {
  const { cluster, follower } = idleCluster(0);
  const leader = cluster.leader();

  let turns = 0;
  for (let tick = 0; tick < 5 * electionTicks; tick++) {
    leader.handle({ kind: "tick" });
    cluster.settle();
    follower.handle({ kind: "tick" });
    turns += cluster.settleCounting().turns;
  }

  assert.equal(turns, 5);
});

test("a write times out at the same tick, whenever it arrives between two full ticks", () => {
  for (let phase = 0; phase < electionTicks; phase++) {
    const { cluster, follower } = idleCluster(phase);
    // The leader still sends heartbeats, so nothing else makes the follower visit its components.
    cluster.isLost = ({ from, bytes }) =>
      from === follower.id && Buffer.from(bytes).includes("value");

    const result = put(follower, "key", "value");
    cluster.tick(requestTicksMax(defaultTiming) - 1);
    assert.equal(kindOf(result), "waiting");

    cluster.tick(1);
    assert.match(kindOf(result), new RegExp(`^${errTimeout.message}`));
  }
});

test("the first progress message of a watcher is on time, whenever the watcher is created", () => {
  const progressTicks = 3;
  const settings = { watchProgressMs: progressTicks * defaultTiming.tickMs };
  const wants = { prevKv: false, noPut: false, noDelete: false, fragment: false, progress: true };

  for (let phase = 0; phase < electionTicks; phase++) {
    const cluster = new LocalCluster(1);
    const member = cluster.start(cluster.ids[0] ?? assert.fail(), settings);
    cluster.tick(100 + phase);

    let messages = 0;
    const stream = member.service.watches.open({
      onProgress: () => ++messages > 0,
      onEvents: () => assert.fail(),
      onDenied: () => assert.fail(),
      onCompacted: () => assert.fail(),
      onStopped: () => {},
    });
    stream.create({ id: 0, key: Buffer.from("key"), rangeEnd: Buffer.of(), start: 0, wants });

    cluster.tick(progressTicks - 1);
    assert.equal(messages, 0);

    cluster.tick(1);
    assert.equal(messages, 1);
  }
});

test("the last write of a series reaches the store within three ticks", () => {
  for (let phase = 0; phase < electionTicks; phase++) {
    const { cluster } = idleCluster(phase);

    for (const key of ["first", "last"]) {
      put(cluster.leader(), key, "value");
      cluster.settle();
    }
    cluster.tick(3);

    for (const { internals } of cluster.members.values()) {
      assert.equal(internals.applier.unflushedRows, 0);
    }
  }
});
