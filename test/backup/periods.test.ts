// Which periods belong to clusters that existed at the same time, and which ones are held.
import assert from "node:assert/strict";
import { test } from "node:test";
import { HistoryGap } from "../../src/backup/follower.ts";
import type { Period } from "../../src/backup/format.ts";
import { withInferredHolds, withoutHolds } from "../../src/backup/holds.ts";
import { checkCluster, findRivalPeriod, withNewPeriod } from "../../src/backup/periods.ts";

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
const table: Readonly<Record<string, { rivals: string; hasReturned: boolean }>> = {
  "a1 b2 c3": { rivals: "0 0 0", hasReturned: false },
  "a1 b2 a1": { rivals: "0 3 2", hasReturned: true },
  "a1 a2 a1": { rivals: "0 3 2", hasReturned: true },
  "a1 b2 a1 b2": { rivals: "0 3 4 3", hasReturned: true },
  "a b2 a1": { rivals: "0 3 2", hasReturned: true },
  // The first period precedes the upgrade to 0.5.0, and the cluster was emptied after the second.
  "a a1 a2": { rivals: "0 0 0", hasReturned: false },
};

for (const [clusters, { rivals, hasReturned }] of Object.entries(table)) {
  test(`the periods of the clusters ${clusters} have the rivals ${rivals}`, () => {
    const periods = periodsOf(clusters);
    assert.equal(
      periods.map((one) => findRivalPeriod(periods, one)?.number ?? 0).join(" "),
      rivals,
    );
    assert.match(periods.at(-1)?.gapReason ?? "", hasReturned ? /returned/ : /^reset$/);
  });
}

const head = { clusterId: "a", historyId: "1", revision: 1, sentMs: 0, receivedMs: 0 };
const endingAt = (revision: number, period: Period = assert.fail()): Period => ({
  ...period,
  end: { ...period.end, revision },
});
const holdsOf = (periods: readonly Period[]): string =>
  periods.map(({ number, heldRevision = "-" }) => `${number}:${heldRevision}`).join(" ");

test("a released period, or one without a snapshot, is no rival of its successor", () => {
  const periods = periodsOf("a1 b2 a1");
  const empty = periods.map((one) => (one.number === 2 ? { ...one, snapshots: [] } : one));
  for (const list of [withoutHolds(periods, [2]), empty]) {
    assert.equal(findRivalPeriod(list, list[2] ?? assert.fail()), undefined);
  }
});

test("a gap holds the last recoverable period if it may be a reset, and changes no other hold", () => {
  const next = (periods: readonly Period[], gap: { mayBeReset: boolean }): Period[] =>
    withNewPeriod(periods, { head, gap: new HistoryGap("", gap), reclaim: undefined });
  const reset = { mayBeReset: true };
  const noReset = { mayBeReset: false };
  const periods = withoutHolds(periodsOf("a1 a2"), [1]).map((one) => endingAt(7, one));

  assert.equal(holdsOf(next(periods, noReset)), "1:0 2:0 3:-");
  assert.equal(holdsOf(next(periods, reset)), "1:0 2:7 3:-");
  assert.equal(holdsOf(next(next(periods, reset), noReset)), "1:0 2:7 4:-");
  assert.equal(holdsOf(next(next(periods, noReset), reset)), "1:0 2:7 4:-");
});

test("a writer that takes the destination back holds its own state and marks the other's", () => {
  const periods = withoutHolds(periodsOf("a1 a1 b2"), [1, 2]).map((one) => endingAt(9, one));

  for (const { revision, foreign } of [
    { revision: 5, foreign: 6 },
    { revision: 9, foreign: undefined },
  ]) {
    const reclaim = { writerId: "other", own: endingAt(revision, periods[1]) };
    const next = withNewPeriod(periods, { head, gap: undefined, reclaim });

    assert.equal(holdsOf(next), `1:0 2:${revision} 3:9 4:-`);
    assert.deepEqual(
      next.map((one) => one.foreignRevision),
      [undefined, foreign, 1, undefined],
    );
    assert.equal(next.at(-1)?.reclaimedFrom, "other");
  }
});

test("a period that a release without holds has ended is held after a possible reset", () => {
  const [period = assert.fail()] = periodsOf("a");
  for (const gapReason of ["restored", "replaced", "changed", "no events", "compacted"]) {
    const periods = [period, { ...period, number: 2, gapReason }];
    assert.equal(
      holdsOf(withInferredHolds(periods)),
      gapReason === "compacted" ? "1:0 2:-" : "1:1 2:-",
    );
    assert.equal(holdsOf(withInferredHolds(withoutHolds(periods, [1]))), "1:0 2:-");
  }
});

test("the cluster of any period may return, but no other", () => {
  const manifest = { backupId: "", writerId: "", periods: periodsOf("a b") };
  const check = (id: string): void =>
    checkCluster(manifest, id, { location: "", newClusterId: undefined });
  for (const id of ["a", "b"]) check(id);
  assert.throws(() => check("c"), /another cluster, b,/);
});
