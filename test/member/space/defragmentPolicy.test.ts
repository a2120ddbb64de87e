// When a member defragments automatically, at the real sizes and without a cluster.
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  type DefragmentFacts,
  type DefragmentReason,
  estimateSparseCopy,
  fitsCopy,
  planDefragmentation,
} from "../../../src/member/space/defragmentPolicy.ts";
import { spaceRules } from "../../../src/member/space/spaceRules.ts";
import {
  buildDisk,
  buildQuota,
  freeSizes,
  listStores,
  mib,
  minuteMs,
  type Situation,
} from "./situations.ts";

function buildFacts(situation: Situation): DefragmentFacts {
  const { used, file = used } = situation;
  return {
    disk: buildDisk(situation),
    size: { inUseBytes: used * mib, allocatedBytes: file * mib },
    unwrittenBytes: 0,
    isRunning: false,
    sparse: undefined,
    cycleMs: 0,
    rank: { inCluster: 0, onDisk: 0 },
    quota: buildQuota(used, Infinity),
    gapBytes: Infinity,
    denseBytes: 0,
    failure: undefined,
  };
}

const sparse = (copy: number, minutes: number) => ({
  sparse: { copyBytes: copy * mib, forMs: minutes * minuteMs },
});

test("a store is sparse if a copy would save half of its file and 100 MiB", () => {
  const rows = [
    [{ file: 1_000, used: 500, rowShare: 1 }, 500],
    [{ file: 1_000, used: 501, rowShare: 1 }, undefined],
    [{ file: 150, used: 51, rowShare: 1 }, undefined],
    [{ file: 1_000, used: 1_000, rowShare: 0.25 }, 250],
  ] as const;
  for (const [{ file, used, rowShare }, copy] of rows) {
    const size = { allocatedBytes: file * mib, inUseBytes: used * mib };
    const copyBytes = estimateSparseCopy(spaceRules, size, { rowShare, emptyBytesMax: Infinity });
    assert.equal(copyBytes, copy && copy * mib, `${used} of ${file} MiB`);
  }
});

test("a defragmentation starts for the right reason", () => {
  const store = { used: 400, file: 2_000 };
  const withFree = (free: number) => ({ ...buildFacts({ ...store, free }), ...sparse(400, 60) });
  const shared = (free: number, copy: number) => ({
    ...buildFacts({ free, used: copy, file: 500, stores: 3 }),
    ...sparse(copy, 0),
  });
  const withGaps = (free: number) => ({ ...buildFacts({ free, used: 190 }), ...sparse(60, 60) });
  const nearQuota = { quota: buildQuota(400, 420) };
  const failed = (reason: DefragmentReason, minutes: number) => ({
    failure: { reason, agoMs: minutes * minuteMs, inUseBytes: 400 * mib },
  });

  const rows: readonly [Partial<DefragmentFacts>, DefragmentReason | undefined, string][] = [
    [sparse(400, 59), undefined, "the store may grow back"],
    [sparse(400, 60), "sparse", "it has not"],
    [{ ...sparse(400, 60), cycleMs: 120 * minuteMs }, undefined, "compactions are rarer"],
    [{ ...sparse(400, 60), rank: { inCluster: 1, onDisk: 0 } }, undefined, "another goes first"],
    [withFree(449), "sparse", "the copy leaves 48 MiB"],
    [withFree(447), undefined, "it would not"],
    [shared(111, 60), "sparse", "a tight disk has no wait"],
    [shared(100, 60), undefined, "the copy would take the reserve of three members"],
    [shared(40, 20), "reserve", "writes have stopped anyway"],
    [withGaps(100), "gaps", "the copy would not fit once the store has grown"],
    [withGaps(200), "sparse", "more space is left than the gaps hold"],
    [nearQuota, "quota", "gaps may fill the quota"],
    [{ ...nearQuota, gapBytes: 0 }, undefined, "there are none"],
    [{ ...nearQuota, denseBytes: 390 * mib }, undefined, "little has changed since the last run"],
    [{ ...nearQuota, ...failed("sparse", 1) }, "quota", "an optional failure delays nothing"],
    [{ ...nearQuota, ...failed("gaps", 1) }, "quota", "neither does one for gaps"],
    [{ ...nearQuota, ...failed("quota", 9) }, undefined, "any other does"],
    [{ ...nearQuota, ...failed("quota", 10) }, "quota", "for ten minutes"],
  ];
  const idle = buildFacts({ ...store, free: 9_000 });
  for (const [facts, want, reason] of rows) {
    assert.equal(planDefragmentation(spaceRules, { ...idle, ...facts }).start, want, reason);
  }
});

test("an optional defragmentation never stops the writes, even if its copy exceeds the estimate", () => {
  let runs = 0;
  for (const store of listStores()) {
    for (const copy of [store.used, store.used / 4]) {
      for (const free of freeSizes) {
        const facts = { ...buildFacts({ ...store, free }), ...sparse(copy, Infinity) };
        const { start, freeBytesMin } = planDefragmentation(spaceRules, facts);
        if (start !== "sparse") continue;

        runs++;
        const stops = [free - copy, freeBytesMin / mib].some(
          (left) => buildDisk({ ...store, free: left }).isAtReserve,
        );
        if (stops) assert.fail(JSON.stringify({ ...store, free, copy }));
      }
    }
  }
  assert.ok(runs > 10_000, `${runs} runs`);
});

test("the care for running writes never costs half of the space that a copy would leave them", () => {
  let limitedRuns = 0;
  for (const store of listStores()) {
    const copy = store.used / 4;
    for (const free of freeSizes.filter((one) => fitsCopy(spaceRules, copy * mib, one * mib))) {
      const facts = { ...buildFacts({ ...store, free }), ...sparse(copy, Infinity) };
      const { start, freeBytesMin } = planDefragmentation(spaceRules, facts);
      if (start !== undefined && freeBytesMin === 0) continue;

      limitedRuns++;
      const limit = buildDisk({ ...store, free }).limitBytes / mib;
      if (limit - store.used < (limit - copy) / 2) assert.fail(JSON.stringify({ ...store, free }));
    }
  }
  assert.ok(limitedRuns > 1_000, `${limitedRuns} runs`);
});
