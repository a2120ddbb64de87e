// What the dashboard shows of members that it does not reach, and the times of its events.

import assert from "node:assert/strict";
import { test } from "node:test";
import type { ActivitySample } from "../../src/protocol/inspect/protocol.ts";
import type { RaftView, Scene, SceneMember } from "../../src/protocol/inspect/scene.ts";
import { deriveClusterEvents } from "../../src/ui/drawing/clusterEvents.ts";
import { explainWriteObstacles } from "../../src/ui/drawing/quorum.ts";
import {
  describeDiskFault,
  describeMemberStatus,
  findSceneLeader,
} from "../../src/ui/drawing/story.ts";
import { chooseListing, memberState } from "../../src/ui/live/memberState.ts";
import { describeCorruption, describeRaisers } from "../../src/ui/text/alarmText.ts";

const raft: RaftView = { role: "follower", term: 4, last: 1, commit: 1, applied: 1, tail: [4] };
const sceneOf = (atMs: number, ...members: SceneMember[]): Scene => ({
  atMs,
  members,
  flights: [],
  cuts: [],
});

/** The cluster as the follower 1 reports it, whose leader is member 2. */
function seenByFollower(toLeader: "direct" | "relayed" | "down"): SceneMember[] {
  const routes = { 2: { state: toLeader }, 3: { state: "down" } };
  const sample = { raft, leader: "2", routes } as unknown as ActivitySample;
  return ["1", "2", "3"].map((id) => {
    const own = id === "1" ? sample : undefined;
    return {
      id,
      name: `m${id}`,
      ...memberState(id, { own, isResponsive: id === "1", all: [sample] }),
    };
  });
}

test("one reachable follower reports the leader and the state of the other members", () => {
  assert.deepEqual(seenByFollower("direct").map(describeMemberStatus), [
    "follower",
    "leader",
    "unreachable",
  ]);
  assert.equal(findSceneLeader(sceneOf(0, ...seenByFollower("relayed")))?.name, "m2");
  assert.equal(findSceneLeader(sceneOf(0, ...seenByFollower("down"))), undefined);
});

test("a member with a different history is shown as isolated", () => {
  const own = { raft, agreement: { isIsolated: true } } as unknown as ActivitySample;
  const state = memberState("1", { own, isResponsive: true, all: [own] });
  assert.equal(describeMemberStatus({ id: "1", name: "m1", ...state }), "isolated");
});

test("a member is unreachable from the time of its last sample", () => {
  const member = { id: "1", name: "m1", raft };
  const up = sceneOf(2_000, { ...member, health: "up" });
  const silent = sceneOf(2_200, { ...member, health: "silent", lastSeenAtMs: 1_000 });

  const [event] = deriveClusterEvents([up, silent]);
  assert.equal(event?.text, "m1 is unreachable");
  assert.equal(event?.atMs, 1_000);
});

/** The events of a member whose health changes in each scene. */
function healthEvents(...healths: SceneMember["health"][]): string[] {
  const scenes = healths.map((health, at) => sceneOf(at, { id: "1", name: "m1", health, raft }));
  return deriveClusterEvents(scenes).map(({ text }) => text);
}

test("a member that was down or paused recovers, even if it is unreachable at first", () => {
  assert.deepEqual(healthEvents("up", "down", "silent", "up"), [
    "m1 is down",
    "m1 is unreachable",
    "m1 recovered",
  ]);
  assert.deepEqual(healthEvents("up", "paused", "silent", "up"), [
    "m1 is paused",
    "m1 is unreachable",
    "m1 recovered",
  ]);
});

test("a member that was only unreachable since it was last up is reachable again", () => {
  assert.deepEqual(healthEvents("down", "up", "silent", "up"), [
    "m1 recovered",
    "m1 is unreachable",
    "m1 is reachable again",
  ]);
});

test("an election before the page opened has the leader's time, or is marked as earlier", () => {
  const members = seenByFollower("direct");
  const first = sceneOf(9_000, ...members);
  const leader = { id: "2", name: "m2", health: "up", raft: { ...raft, role: "leader" } } as const;
  const second = sceneOf(9_200, ...members.with(1, { ...leader, electedAtMs: 1_000 }));
  const times = (...scenes: Scene[]): unknown =>
    deriveClusterEvents(scenes).map(({ text, atMs, isTimeUpperBound }) => ({
      text,
      atMs,
      isTimeUpperBound,
    }));

  const elected = { text: "m2 is leader in term 4" };
  assert.deepEqual(times(first), [{ ...elected, atMs: 9_000, isTimeUpperBound: true }]);
  assert.deepEqual(times(first, second), [{ ...elected, atMs: 1_000, isTimeUpperBound: false }]);
});

test("the end of a disk fault is an event, and so is the next write", () => {
  const reports = [
    { obstacle: undefined, applied: 1 },
    { obstacle: "disk stalled", applied: 1 },
    { obstacle: "disk stalled", applied: 1 },
    { obstacle: undefined, applied: 1 },
    { obstacle: undefined, applied: 2 },
  ] as const;
  const scenes = reports.map(({ obstacle, applied }, at) =>
    sceneOf(at, {
      id: "1",
      name: "m1",
      health: "up",
      raft: { ...raft, role: "leader", applied },
      storage: { obstacle, usedBytes: 0 },
    }),
  );

  assert.deepEqual(
    deriveClusterEvents(scenes).map(({ text, atMs }) => `${atMs}: ${text}`),
    [
      "0: m1 is leader in term 4",
      "1: m1 has a disk that does not complete writes",
      "3: m1 no longer reports a disk fault",
      "4: m1 can write again",
    ],
  );
});

test("the member list of a lagging member does not replace a newer one of the same history", () => {
  const sampleAt = (applied: number, historyId: string): ActivitySample =>
    ({ raft: { ...raft, applied }, historyId }) as unknown as ActivitySample;
  const shown = sampleAt(9, "a");
  const later = sampleAt(10, "a");
  const recreated = sampleAt(2, "b");

  assert.equal(chooseListing(shown, sampleAt(8, "a")), shown);
  assert.equal(chooseListing(shown, later), later);
  assert.equal(chooseListing(shown, recreated), recreated);
});

test("a partition that is healed only in part names the healed links", () => {
  const members = seenByFollower("direct");
  const remaining = { from: "1", to: "3" };
  const before = { ...sceneOf(0, ...members), cuts: [{ from: "1", to: "2" }, remaining] };
  const after = { ...sceneOf(1, ...members), cuts: [remaining] };

  assert.equal(deriveClusterEvents([before, after]).at(-1)?.text, "Partition healed: m1 → m2");
});

test("the removal of a member does not heal its partition", () => {
  const members = seenByFollower("direct");
  const before = { ...sceneOf(0, ...members), cuts: [{ from: "1", to: "3" }] };

  const events = deriveClusterEvents([before, sceneOf(1, ...members.slice(0, 2))]);

  const texts = events.filter(({ position }) => position === 1).map(({ text }) => text);
  assert.deepEqual(texts, ["m3 was removed"]);
});

test("writes that do not commit, as in a partition, are not a fault of the disk", () => {
  assert.deepEqual(
    ([undefined, "commit stalled", "disk stalled", "disk full"] as const).map(describeDiskFault),
    [undefined, undefined, "not responding", "full"],
  );
});

test("an election is listed after the fault that caused it", () => {
  const m1 = { id: "1", name: "m1", health: "up", raft } as const;
  const m2 = { id: "2", name: "m2", health: "up", raft: { ...raft, role: "leader" } } as const;
  const elected = { ...m1, raft: { ...m2.raft, term: 5 }, electedAtMs: 1_050 };
  const down = { ...m2, health: "down" } as const;

  for (const later of [
    [sceneOf(1_200, elected, down)],
    [sceneOf(1_100, m1, down), sceneOf(1_200, elected, down)],
    [sceneOf(1_100, elected, m2), sceneOf(1_200, elected, { ...down, lastSeenAtMs: 1_010 })],
  ]) {
    const texts = deriveClusterEvents([sceneOf(1_000, m1, m2), ...later]).map(({ text }) => text);
    assert.deepEqual(texts, [
      "m2 is leader in term 4",
      "m2 is down",
      "m2 is no longer the leader",
      "m1 is leader in term 5",
    ]);
  }
});

test("a leader loses its role when it goes down, and not again when it restarts", () => {
  const follower = { id: "1", name: "m1", health: "up", raft } as const;
  const leader = { ...follower, raft: { ...raft, role: "leader" } } as const;
  const down = { ...leader, health: "down" } as const;
  const states = [leader, down, down, { ...leader, health: "silent" }, follower] as const;

  const events = deriveClusterEvents(states.map((state, at) => sceneOf(at, state)));

  const losses = events.filter(({ text }) => text === "m1 is no longer the leader");
  assert.deepEqual(
    losses.map(({ atMs }) => atMs),
    [1],
  );
});

test("a leader's loss of its role is reported if its peers notice the crash first", () => {
  const leader = { id: "1", name: "m1", health: "up", raft: { ...raft, role: "leader" } } as const;
  const indirect = { ...leader, raft: undefined, indirect: { leaderInTerm: undefined } };
  const states = [leader, indirect, { ...leader, health: "down" }] as const;

  const events = deriveClusterEvents(states.map((state, at) => sceneOf(at, state)));

  assert.equal(events.filter(({ text }) => text === "m1 is no longer the leader").length, 1);
});

test("an alarm's text lists its members once, and has a remedy if it names no present one", () => {
  const members = seenByFollower("direct");

  assert.equal(describeRaisers(["2", "1"], members), "m1 and m2 raised it.");
  assert.match(
    describeRaisers(["1", "3"], members),
    /^m1 and m3 raised it\. It lasts at least until m3 is/,
  );
  assert.match(describeRaisers(["9"], members), /^A former member .* alarm disarm\.$/);
  assert.match(describeCorruption(["0"], members), /Run quorlet doctor .* alarm disarm\./);
});

test("stalled commits are explained by a partition only if it cuts off the majority", () => {
  const m1 = { id: "1", name: "m1", health: "up", raft } as const;
  const m2 = {
    ...m1,
    id: "2",
    name: "m2",
    storage: { obstacle: "commit stalled", usedBytes: 0 },
  } as const;
  const scene = sceneOf(0, m1, m2, { ...m1, id: "3" });
  const down = { state: "down", roundTripMs: undefined } as const;
  const cutFrom = (...peers: string[]): Scene => {
    return { ...scene, cuts: peers.map((to) => ({ from: "2", to })) };
  };

  const cutOff = ["m2 is cut off from the majority."];
  assert.deepEqual(explainWriteObstacles(cutFrom("1")), ["m2 has writes that do not commit."]);
  assert.deepEqual(explainWriteObstacles(cutFrom("1", "3")), cutOff);

  const members = scene.members.with(1, { ...m2, routes: { 1: down, 3: down } });
  assert.deepEqual(explainWriteObstacles({ ...scene, members }), cutOff);
});

test("a follower lacks a quorum only if it reaches neither a majority nor a leader", () => {
  const explain = (members: SceneMember[]) => explainWriteObstacles(sceneOf(0, ...members));
  assert.deepEqual(explain(seenByFollower("down")), ["m1 has no quorum and cannot write."]);

  const down = { state: "down", roundTripMs: undefined } as const;
  const unreached = ["4", "5"].map((id): SceneMember => ({ id, name: id, health: "silent", raft }));
  const ofFive = [...seenByFollower("direct"), ...unreached].map((member) =>
    member.id === "1" ? { ...member, routes: { ...member.routes, 4: down, 5: down } } : member,
  );
  assert.deepEqual(explain(ofFive), []);
});

test("a learner that has never started does not count towards the quorum", () => {
  const routes = { 2: { state: "down", roundTripMs: undefined } } as const;
  const voter = { id: "1", name: "m1", health: "up", raft, routes } as const;
  const learner = {
    id: "2",
    name: "2",
    health: "silent",
    raft: undefined,
    isLearner: true,
  } as const;

  assert.deepEqual(explainWriteObstacles(sceneOf(0, voter, learner)), []);
});

test("a recovery is an event even if the member's last state is lost, but a first start is not", () => {
  const m1 = { id: "1", name: "m1", health: "up", raft } as const;
  const m2 = { ...m1, id: "2", name: "m2" };
  const down = { ...m2, health: "down", raft: undefined } as const;
  const texts = (...scenes: Scene[]) => deriveClusterEvents(scenes).map(({ text }) => text);

  assert.deepEqual(texts(sceneOf(0, m1, down), sceneOf(1, m1, m2)), ["m2 recovered"]);
  assert.deepEqual(texts(sceneOf(0, m1), sceneOf(1, m1, down), sceneOf(2, m1, m2)), [
    "m2 was added",
  ]);
});

test("stalled commits end with an event even if no client writes afterwards", () => {
  const m1 = { id: "1", name: "m1", health: "up", raft: { ...raft, role: "leader" } } as const;
  const m2 = { id: "2", name: "m2", health: "up", raft, storage: { usedBytes: 0 } } as const;
  const stalled = { ...m2, storage: { obstacle: "commit stalled", usedBytes: 0 } } as const;
  const scenes = [sceneOf(0, m1, m2), sceneOf(1, m1, stalled), sceneOf(2, m1, m2)];

  assert.equal(deriveClusterEvents(scenes).at(-1)?.text, "m2 can write again");
});
