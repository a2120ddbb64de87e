// Which periods belong to clusters that existed at the same time.
import assert from "node:assert/strict";
import { test } from "node:test";
import { HistoryGap } from "../../src/backup/follower.ts";
import type { Period } from "../../src/backup/format.ts";
import { rivalOf, withNewPeriod } from "../../src/backup/periods.ts";

const file = { name: "", bytes: 0, sha256: "", nextSegment: 1, authVersion: "" };
const snapshots = [{ ...file, revision: 1, timeMs: 0, eventBytes: 0 }];

/** @param clusters one word for each period: a letter for the cluster ID, and any history ID. */
function periodsOf(clusters: string): readonly Period[] {
  return clusters.split(" ").reduce<readonly Period[]>((periods, word) => {
    const identity = { clusterId: word.charAt(0), historyId: word.slice(1) || undefined };
    const head = { ...identity, revision: 1, sentMs: 0, receivedMs: 0 };
    const start = { head, gap: new HistoryGap("reset"), reclaim: undefined };
    return withNewPeriod(periods, start).map((period) => ({ ...period, snapshots }));
  }, []);
}

/** The number of each period's rival, or 0, and whether the last cluster has returned. */
const table: Readonly<Record<string, readonly [rivals: string, hasReturned: boolean]>> = {
  "a1 b2 c3": ["0 0 0", false],
  "a1 b2 a1": ["0 3 2", true],
  "a1 a2 a1": ["0 3 2", true],
  "a1 b2 a1 b2": ["0 3 4 3", true],
  "a b2 a1": ["0 3 2", true],
  // The first period precedes the upgrade to 0.5.0, and the cluster was emptied after the second.
  "a a1 a2": ["0 0 0", false],
};

for (const [clusters, [rivals, hasReturned]] of Object.entries(table)) {
  test(`the periods of the clusters ${clusters} have the rivals ${rivals}`, () => {
    const periods = periodsOf(clusters);
    assert.equal(periods.map((one) => rivalOf(periods, one)?.number ?? 0).join(" "), rivals);
    assert.match(periods.at(-1)?.gapReason ?? "", hasReturned ? /returned/ : /^reset$/);
  });
}
