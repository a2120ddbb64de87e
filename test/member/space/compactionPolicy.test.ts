// When history is compacted early, and how far, without a cluster.
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  type CompactionFacts,
  type Demand,
  demandsCompaction,
  initialPace,
  lowerFloors,
  planCompaction,
} from "../../../src/member/space/compactionPolicy.ts";
import type { SpaceLimit, SpaceLimitName } from "../../../src/member/space/spaceLimits.ts";
import { spaceRules } from "../../../src/member/space/spaceRules.ts";

const limitAt = (name: SpaceLimitName, percent: number): SpaceLimit => ({
  name,
  bytes: 100,
  usedBytes: percent,
});
const demandAt = (percent: number, revisionMin = 2): Demand => ({
  limit: "disk",
  quota: 100,
  used: percent,
  revisionMin,
});

const short: CompactionFacts = {
  demands: [demandAt(50)],
  oldestRevision: 1,
  allowedRevision: 900,
  revision: 1_001,
  nowMs: 0,
  isCurrent: true,
  pace: initialPace,
  floors: {},
};

test("each limit demands a compaction from its own share on", () => {
  const follower = { floors: {}, isLeader: false };
  const rows: readonly [SpaceLimit, Parameters<typeof demandsCompaction>[1], boolean, string][] = [
    [limitAt("quota", 74), { floors: {}, isLeader: true }, false, "there is space"],
    [limitAt("quota", 75), { floors: {}, isLeader: true }, true, "three quarters are used"],
    [limitAt("quota", 99), follower, false, "the quota is the leader's task"],
    [limitAt("index", 75), follower, true, "each voter has its own memory"],
    [limitAt("disk", 44), follower, false, "a second copy fits"],
    [limitAt("disk", 45), follower, true, "it may not"],
    [limitAt("disk", 79), { ...follower, floors: { disk: 0.6 } }, false, "live keys fill it"],
    [limitAt("disk", 80), { ...follower, floors: { disk: 0.6 } }, true, "half of the rest is used"],
    [limitAt("disk", 90), { ...follower, floors: { disk: 0.89 } }, true, "any gain counts"],
  ];
  for (const [limit, facts, want, reason] of rows) {
    assert.equal(demandsCompaction(limit, facts), want, reason);
  }
});

test("a floor follows the use only downwards, and ends with the shortage", () => {
  const lower = (percent: number) => lowerFloors({ disk: 0.6 }, [limitAt("disk", percent)]);
  assert.deepEqual([70, 50, 40].map(lower), [{ disk: 0.6 }, { disk: 0.5 }, {}]);
});

test("a compaction takes the oldest history, and pauses at the minimum", () => {
  const paused = { pace: { part: 1, pause: { untilMs: 10_000, leastShare: 0.5 } } };
  const rows: readonly [Partial<CompactionFacts>, number | string, string][] = [
    [{}, 251, "a quarter comes first"],
    [{ pace: planCompaction(spaceRules, short).pace }, 501, "then twice as much"],
    [{ pace: { part: 1 } }, 900, "the minimum stays"],
    [{ demands: [demandAt(80, 700)] }, 700, "less would free nothing for a prefix"],
    [{ demands: [demandAt(80, 901)] }, "wait", "the minimum keeps what would"],
    [{ isCurrent: false }, "catchUp", "the minimum may have been raised"],
    [{ ...paused, demands: [demandAt(51)] }, "wait", "little has changed"],
    [{ ...paused, demands: [demandAt(53)] }, 900, "the use has grown"],
    [{ ...paused, nowMs: 10_000 }, 900, "the pause is over"],
  ];
  for (const [facts, want, reason] of rows) {
    const { step } = planCompaction(spaceRules, { ...short, ...facts });
    assert.equal(typeof step === "string" ? step : step.revision, want, reason);
  }

  const { pace, floors } = planCompaction(spaceRules, { ...short, pace: { part: 1 } });
  assert.deepEqual({ pace, floors }, { ...paused, floors: { disk: 0.5 } });
});

test("a compaction frees something, and nothing that the minimum keeps", () => {
  for (const part of [0.25, 0.5, 1]) {
    for (let allowedRevision = 0; allowedRevision <= 1_000; allowedRevision += 25) {
      for (const revisionMin of [2, 250, 500, 1_000]) {
        const demands = [demandAt(80, revisionMin)];
        const facts = { ...short, demands, allowedRevision, pace: { part } };
        const { step } = planCompaction(spaceRules, facts);

        if (typeof step === "string") assert.ok(revisionMin > allowedRevision);
        else assert.ok(step.revision >= revisionMin && step.revision <= allowedRevision);
      }
    }
  }
});
