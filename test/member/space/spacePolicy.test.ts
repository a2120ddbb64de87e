// The rules for space at their real sizes, without a cluster.
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  type DefragmentFacts,
  planDefragmentation,
} from "../../../src/member/space/defragmentPolicy.ts";
import {
  type DiskFacts,
  divideDisk,
  planSpace,
  reachesReserve,
  type SpacePlan,
} from "../../../src/member/space/spacePolicy.ts";
import { spaceRules as rules } from "../../../src/member/space/spaceRules.ts";

const mib = 1 << 20;
const minuteMs = 60_000;

/** Sizes in MiB. By default, the file has no free pages, and nothing has changed lately. */
interface Situation {
  readonly free: number;
  readonly used: number;
  readonly file?: number;
  readonly stores?: number;
  readonly segment?: number;
  readonly freeBefore?: number;
  readonly wasAtReserve?: boolean;
}

function diskOf(situation: Situation): DiskFacts {
  const { free, used, file = used, stores = 1, freeBefore = free } = situation;
  const segmentBytes = (situation.segment ?? 16) * mib;
  const divide = (left: number) => divideDisk(rules, (file + left) * mib, { stores, segmentBytes });
  const disk = {
    ...divide(free),
    free: { storeBytes: free * mib, logBytes: free * mib },
    stores,
    segmentBytes,
    isFull: false,
    isAtReserve: situation.wasAtReserve ?? false,
    highestLimitBytes: divide(freeBefore).limitBytes,
    leastUsedBytes: used * mib,
  };
  return { ...disk, isAtReserve: reachesReserve(rules, disk, used * mib) };
}

const planOf = ({ used, file = used, ...rest }: Situation): SpacePlan =>
  planSpace(rules, {
    usedBytes: used * mib,
    unwrittenBytes: 0,
    quotaBytes: Infinity,
    index: { name: "index", bytes: Infinity, usedBytes: 0 },
    disk: diskOf({ used, file, ...rest }),
    isExhausted: false,
  });

function describeReaction(situation: Situation): string {
  const { historyLimits, logRoom, mayPostpone } = planOf(situation);
  const compacts = historyLimits.some(({ bytes, usedBytes }) => usedBytes >= 0.45 * bytes);
  const words = { stops: diskOf(situation).isAtReserve, compacts, commits: !mayPostpone };
  return [logRoom, ...Object.entries(words).flatMap(([word, is]) => (is ? word : []))].join(" ");
}

test("a member reacts to its disk", () => {
  const rows: readonly (readonly [Situation, string, string])[] = [
    [{ free: 900, used: 100 }, "ample", "nothing is short"],
    [{ free: 500, used: 500 }, "ample compacts", "a second copy would not fit"],
    [{ free: 120, used: 10 }, "tight", "the log gives up its space first"],
    [{ free: 300, used: 10, stores: 3 }, "tight", "each member of a disk needs that much"],
    [{ free: 70, used: 5 }, "scarce", "two segments would reach the reserve"],
    [{ free: 60, used: 900 }, "scarce compacts", "a nearly full disk still postpones"],
    [{ free: 47, used: 900 }, "none stops compacts commits", "the reserve"],
    [{ free: 53, used: 900, wasAtReserve: true }, "none stops compacts", "not recovered"],
    [{ free: 55, used: 900, wasAtReserve: true }, "scarce compacts", "6 MiB end the stop"],
    [{ free: 10, used: 100, file: 900 }, "none stops", "free pages do not help the log"],
    [{ free: 10, used: 900 }, "none stops commits", "so no history is given up for them"],
    [{ free: 0, used: 1 }, "scarce", "a tiny store has nothing to free"],
    [{ free: 200, used: 500, freeBefore: 9_000 }, "ample", "a passing shortage costs no history"],
  ];
  for (const [situation, want, why] of rows) assert.equal(describeReaction(situation), want, why);
});

const idle: DefragmentFacts = {
  disk: diskOf({ free: 9_000, used: 400, file: 2_000 }),
  size: { inUseBytes: 400 * mib, allocatedBytes: 2_000 * mib },
  unwrittenBytes: 0,
  isRunning: false,
  sparse: undefined,
  cycleMs: 0,
  rank: { inCluster: 0, onDisk: 0 },
  quota: { name: "quota", bytes: Infinity, usedBytes: 400 * mib },
  gapBytes: Infinity,
  denseBytes: 0,
  failure: undefined,
};

test("a defragmentation starts for the right reason", () => {
  const sparse = (minutes: number) => ({ copyBytes: 400 * mib, forMs: minutes * minuteMs });
  const diskWith = (free: number) => diskOf({ free, used: 400, file: 2_000 });
  const nearQuota = { quota: { name: "quota", bytes: 420 * mib, usedBytes: 400 * mib } } as const;
  const failed = (reason: "sparse" | "quota", minutes: number) => ({
    failure: { reason, agoMs: minutes * minuteMs, inUseBytes: 400 * mib },
  });
  const rows: readonly (readonly [Partial<DefragmentFacts>, string | undefined, string])[] = [
    [{ sparse: sparse(59) }, undefined, "the store may grow back"],
    [{ sparse: sparse(60) }, "sparse", "it has not"],
    [{ sparse: sparse(60), rank: { inCluster: 1, onDisk: 0 } }, undefined, "another goes first"],
    [{ sparse: sparse(60), disk: diskWith(449) }, "sparse", "the copy leaves 48 MiB"],
    [{ sparse: sparse(60), disk: diskWith(447) }, undefined, "it would not"],
    [nearQuota, "quota", "gaps may fill the quota"],
    [{ ...nearQuota, ...failed("sparse", 1) }, "quota", "an optional failure delays nothing"],
    [{ ...nearQuota, ...failed("quota", 9) }, undefined, "any other does"],
    [{ ...nearQuota, ...failed("quota", 10) }, "quota", "for ten minutes"],
  ];
  for (const [facts, want, why] of rows) {
    const plan = planDefragmentation(rules, { ...idle, ...facts });
    assert.equal(plan.start, want, why);
  }
});

test("more free space never stops the writes", () => {
  for (const stores of [1, 3]) {
    for (const used of [1, 4, 5, 20, 47, 100, 1_000]) {
      for (const file of [used, 2 * used, 20 * used]) {
        const stops = Array.from({ length: 400 }, (_, free) =>
          Number(diskOf({ free, used, file, stores }).isAtReserve),
        );
        const descending = stops.toSorted((a, b) => b - a);
        assert.deepEqual(stops, descending, JSON.stringify({ stores, used, file }));
      }
    }
  }
});
