// Which snapshots and files retention keeps.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { test } from "node:test";
import * as fc from "fast-check";
import { listPeriodFiles } from "../../src/backup/archive.ts";
import {
  bundleName,
  manifestName,
  type Period,
  releaseName,
  segmentName,
  snapshotName,
} from "../../src/backup/format.ts";
import { findRestorePoint } from "../../src/backup/restorePoint.ts";
import { retainedPeriods, unneededFiles } from "../../src/backup/retention.ts";

/** A snapshot every 10 ms and a segment every 5 ms; periods are 100 ms apart. */
function periodsOf(snapshotCounts: readonly number[]): Period[] {
  return snapshotCounts.map((count, index) => {
    const number = index + 1;
    const snapshots = Array.from({ length: count }, (_, i) => {
      const timeMs = index * 100 + i * 10;
      const name = snapshotName(number, timeMs, timeMs);
      const unused = { bytes: 0, sha256: "", eventBytes: 0, authVersion: "" };
      return { name, revision: timeMs, timeMs, nextSegment: 2 * i + 1, ...unused };
    });
    const endMs = index * 100 + count * 10;
    const end = { segment: 2 * count, revision: endMs, receivedMs: endMs, confirmedMs: endMs };
    return {
      number,
      clusterId: "1",
      gapReason: "",
      snapshots,
      end: { ...end, eventBytes: 0, digests: [] },
    };
  });
}

const backupId = randomUUID();
const ageAt = (nowMs: number) => (timeMs: number) => Math.max(0, nowMs - timeMs);
const timesOf = (periods: readonly Period[]): number[][] =>
  periods.map(({ snapshots }) => snapshots.map(({ timeMs }) => timeMs));

const allFiles = (periods: readonly Period[]): string[] =>
  periods.flatMap((one) => [...listPeriodFiles(one)]);

test("retention keeps every moment of the given age, the newest snapshots, and exactly their files", async () => {
  const counts = fc.array(fc.integer({ min: 1, max: 5 }), { minLength: 1, maxLength: 4 });
  const rules = fc.record({ keepMs: fc.nat(500), keepSnapshots: fc.nat(6) });

  await fc.assert(
    fc.property(counts, rules, fc.nat(600), (snapshotCounts, retention, nowMs) => {
      const periods = periodsOf(snapshotCounts);
      const kept = retainedPeriods(periods, { ...retention, graceMs: 0 }, ageAt(nowMs));

      for (let timeMs = Math.max(0, nowMs - retention.keepMs); timeMs < nowMs; timeMs++) {
        const wasRecorded = timeMs % 100 <= 10 * (snapshotCounts[Math.floor(timeMs / 100)] ?? -1);
        if (wasRecorded) assert.ok(findRestorePoint(kept, { timeMs }).snapshots.length > 0);
      }

      const total = periods.flatMap(({ snapshots }) => snapshots).length;
      const keptCount = kept.flatMap(({ snapshots }) => snapshots).length;
      assert.ok(keptCount >= Math.min(total, Math.max(1, retention.keepSnapshots)));
      if (retention.keepMs === 0) {
        assert.equal(keptCount, Math.min(total, retention.keepSnapshots || total));
      }

      const removed = unneededFiles({ backupId, periods: kept }, allFiles(periods));
      assert.deepEqual(
        allFiles(periods).filter((name) => !removed.includes(name)),
        allFiles(kept),
      );
    }),
  );
});

test("retention by age removes the snapshots before the last one that is older", () => {
  const kept = retainedPeriods(
    periodsOf([2, 4]),
    { keepMs: 15, keepSnapshots: 0, graceMs: 0 },
    ageAt(140),
  );
  assert.deepEqual(timesOf(kept), [[120, 130]]);
});

test("the last snapshot of a period expires by the age of the period's end", () => {
  const retention = { keepMs: 200, keepSnapshots: 0, graceMs: 0 };
  const keptAt = (nowMs: number): number[][] =>
    timesOf(retainedPeriods(periodsOf([2, 1]), retention, ageAt(nowMs)));
  assert.deepEqual(keptAt(220), [[10], [100]]);
  assert.deepEqual(keptAt(221), [[100]]);
});

test("an unrecorded snapshot is removed, but not new segments or foreign files", () => {
  const orphan = snapshotName(1, 7, 7);
  const names = [orphan, segmentName(1, 99), segmentName(2, 1), "snapshot-by-hand.db.gz"];
  assert.deepEqual(unneededFiles({ backupId, periods: periodsOf([1]) }, names), [orphan]);
});

test("a hold keeps the snapshots from its revision on, while older and newer ones expire", () => {
  const periods = periodsOf([4, 2, 2]).map((one, at) => ({ ...one, heldRevision: at ? 0 : 25 }));
  const kept = retainedPeriods(periods, { keepMs: 1, keepSnapshots: 1, graceMs: 0 }, ageAt(999));
  assert.deepEqual(timesOf(kept), [[20, 30], [210]]);

  const removed = unneededFiles({ backupId, periods: kept }, allFiles(periods));
  assert.deepEqual(
    allFiles(periods).filter((name) => !removed.includes(name)),
    allFiles(kept),
  );
});

test("a replaced snapshot stays for the grace time, even if only one is to be kept", () => {
  const keptAt = (nowMs: number): number[][] =>
    timesOf(
      retainedPeriods(periodsOf([3]), { keepMs: 0, keepSnapshots: 1, graceMs: 50 }, ageAt(nowMs)),
    );

  assert.deepEqual(keptAt(21), [[10, 20]]);
  assert.deepEqual(keptAt(70), [[20]]);
});

test("a release is removed once it is applied, and a bundle once it is no longer recorded", () => {
  const recorded = bundleName(1, randomUUID());
  const replaced = bundleName(1, randomUUID());
  const periods = periodsOf([1, 1, 1]).map((one, at) =>
    at === 0 ? { ...one, heldRevision: 1, bundles: [recorded] } : one,
  );
  const pending = releaseName(1, backupId);
  const applied = releaseName(2, backupId);
  const names = [recorded, replaced, pending, applied, releaseName(2, randomUUID())];

  assert.deepEqual(unneededFiles({ backupId, periods }, names), [replaced, applied]);
});

test("a period that has no snapshot yet stays with its segments, as do the files of later periods", () => {
  const periods = retainedPeriods(
    periodsOf([2, 0]),
    { keepMs: 0, keepSnapshots: 1, graceMs: 0 },
    ageAt(999),
  );
  assert.deepEqual(timesOf(periods), [[10], []]);

  const names = [
    manifestName(1),
    segmentName(2, 1),
    snapshotName(3, 1, 1),
    bundleName(3, randomUUID()),
  ];
  assert.deepEqual(unneededFiles({ backupId, periods }, names), []);
});

test("the periods are returned unchanged without rules, and while nothing has expired", () => {
  const periods = periodsOf([3]);
  for (const keepSnapshots of [0, 3]) {
    assert.equal(
      retainedPeriods(periods, { keepMs: 0, keepSnapshots, graceMs: 0 }, ageAt(999)),
      periods,
    );
  }
});
