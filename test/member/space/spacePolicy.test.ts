// How a member reacts to its disk, at the real sizes and without a cluster.
import assert from "node:assert/strict";
import { test } from "node:test";
import { needsCompaction } from "../../../src/member/space/spaceLimits.ts";
import { planSpace } from "../../../src/member/space/spacePolicy.ts";
import { scaleRules, spaceRules } from "../../../src/member/space/spaceRules.ts";
import { buildDisk, freeSizes, listStores, mib, type Situation } from "./situations.ts";

function describeReaction(situation: Situation): string {
  const disk = buildDisk(situation);
  const { historyLimits, logRoom, mayPostpone } = planSpace(spaceRules, {
    usedBytes: situation.used * mib,
    unwrittenBytes: 0,
    quotaBytes: Infinity,
    index: { name: "index", bytes: Infinity, usedBytes: 0 },
    disk,
    isExhausted: false,
  });

  const words: string[] = [logRoom];
  if (disk.isAtReserve) words.push("stops");
  if (historyLimits.some(needsCompaction)) words.push("compacts");
  if (!mayPostpone) words.push("commits");
  return words.join(" ");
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
    [{ free: 60, used: 5, segment: 4 }, "tight", "short segments need less"],
    [{ free: 37, used: 200, segment: 4 }, "scarce compacts", "and have a smaller reserve"],
    [{ free: 36, used: 200, segment: 4 }, "none stops compacts commits", "of 36 MiB"],
    [{ free: 53, used: 900, wasAtReserve: true }, "none stops compacts", "not recovered"],
    [{ free: 55, used: 900, wasAtReserve: true }, "scarce compacts", "6 MiB end the stop"],
    [{ free: 10, used: 100, file: 900 }, "none stops", "free pages do not help the log"],
    [{ free: 10, used: 900 }, "none stops commits", "so no history is given up for them"],
    [{ free: 0, used: 1 }, "scarce", "a tiny store has nothing to free"],
    [{ free: 200, used: 500, freeBefore: 9_000 }, "ample", "a passing shortage costs no history"],
  ];
  for (const [situation, want, reason] of rows) {
    assert.equal(describeReaction(situation), want, reason);
  }
});

test("more free space never stops the writes", () => {
  for (const store of listStores()) {
    const stops = freeSizes.map((free) => buildDisk({ ...store, free }).isAtReserve);
    assert.ok(stops.lastIndexOf(true) < stops.indexOf(false), JSON.stringify(store));
  }
});

test("writes that have stopped resume with no less free space than stopped them", () => {
  for (const store of listStores()) {
    for (const free of freeSizes.filter((one) => buildDisk({ ...store, free: one }).isAtReserve)) {
      assert.ok(buildDisk({ ...store, free, wasAtReserve: true }).isAtReserve);
    }
  }
});

test("the log has given up its space whenever the writes stop", () => {
  for (const store of listStores()) {
    for (const free of freeSizes.filter((one) => buildDisk({ ...store, free: one }).isAtReserve)) {
      assert.match(describeReaction({ ...store, free }), /^none/);
    }
  }
});

test("scaled rules differ from the real ones only by their factors", () => {
  const { bytes, ms } = scaleRules({ bytes: 1 / 1_024, time: 1 / 8 });
  const restore = (values: Readonly<Record<string, number>>, factor: number) =>
    Object.fromEntries(Object.entries(values).map(([name, value]) => [name, factor * value]));
  assert.deepEqual(restore(bytes, 1_024), spaceRules.bytes);
  assert.deepEqual(restore(ms, 8), spaceRules.ms);
});
