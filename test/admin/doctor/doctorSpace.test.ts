// What doctor says about the reserve of a disk, and about a cluster that never compacts.

import assert from "node:assert/strict";
import { test } from "node:test";
import { diagnose } from "../../../src/admin/doctor/diagnosis.ts";
import { parseHistoryState } from "../../../src/admin/doctor/history.ts";
import type { Members, Status } from "../../../src/admin/doctor/memberState.ts";
import { metricValues } from "../../../src/admin/metrics/metricValues.ts";
import { reasonAtDiskReserve, reasonDiskShort } from "../../../src/base/errors.ts";
import type { SpaceAdvice } from "../../../src/protocol/usage/advice.ts";

const mib = 1 << 20;
const daySec = 86_400;

function membersWith(...statuses: readonly Partial<Status>[]): Members {
  const healthy: Status = {
    leader: "1",
    version: "1.0.0",
    commitIndex: 9,
    appliedIndex: 9,
    compactableRevision: 7,
    errors: [],
    links: {},
  };
  return statuses.map((status, at) => ({
    id: `${at + 1}`,
    name: `m${at + 1}`,
    isLearner: false,
    status: { ...healthy, ...status },
  }));
}

function reportOf(members: Members, space?: SpaceAdvice): readonly string[] {
  const { problems } = diagnose(members, undefined, { space });
  return problems.map(({ problem, remedy }) => `${problem} ${remedy}`);
}

const atReserve = (freeMib: number, ...errors: readonly string[]): Partial<Status> => ({
  errors: [...errors, reasonAtDiskReserve],
  disks: [{ directory: "store", sizeBytes: 1_000 * mib, availableBytes: freeMib * mib }],
  diskLimit: { bytes: 900 * mib, usedBytes: 900 * mib, isReserveTaken: freeMib < 16 },
});

const advice = (step: SpaceAdvice["step"], copyMib: number): SpaceAdvice => ({
  step,
  copyBytes: copyMib * mib,
  largest: undefined,
  text: `The step is ${step}.`,
});

test("a shortage of disk space is one problem, which names the members at their reserve", () => {
  const full = atReserve(48, reasonDiskShort);
  const report = reportOf(membersWith(full, full, { errors: [reasonDiskShort] }));

  assert.equal(report.length, 1);
  assert.match(report.join(), /^The cluster rejects writes .* m1, m2 have reached .*compaction 7/);
  assert.doesNotMatch(report.join(), /quota|disarm/);
});

test("one member at its reserve is reported as not stopping the cluster", () => {
  const report = reportOf(membersWith({}, atReserve(48), {}));

  assert.equal(report.length, 1);
  assert.match(report.join(), /^m2 has reached the reserve of its disk. This does not stop/);
});

test("a defragmentation is suggested only if its copy fits", () => {
  const members = membersWith(atReserve(48, reasonDiskShort));

  assert.match(reportOf(members, advice("compact", 10)).join(), /compaction 7.*defrag --cluster/);
  assert.match(reportOf(members, advice("defragment", 10)).join(), /Run "quorlet defrag/);
  for (const step of ["compact", "defragment"] as const) {
    const text = reportOf(members, advice(step, 100)).join();
    assert.match(text, /compaction 7/);
    assert.doesNotMatch(text, /defrag/);
  }
});

test("no history is sacrificed if that would not return a reserve that other files have taken", () => {
  const text = reportOf(membersWith(atReserve(2, reasonDiskShort)), advice("compact", 100)).join();

  assert.match(text, /Make more space on the file system/);
  assert.doesNotMatch(text, /compaction|defrag/);
});

function growing(daysLeft: number, ...lines: readonly string[]): Partial<Status> {
  const page = [
    `quorlet_uncompacted_seconds ${3 * daySec}`,
    `quorlet_space_limit_bytes{limit="quota"} ${900 * mib}`,
    'quorlet_space_reached_seconds{limit="quota"} +Inf',
    `quorlet_space_limit_bytes{limit="index"} ${100 * mib}`,
    `quorlet_space_reached_seconds{limit="index"} ${daysLeft * daySec}`,
    ...lines,
  ];
  return { history: parseHistoryState(metricValues(page.join("\n"))) };
}

test("a cluster that never compacts has a problem once a limit is less than a week away", () => {
  assert.deepEqual(reportOf(membersWith(growing(8))), []);

  const report = reportOf(membersWith(growing(8), growing(6), {}));
  assert.equal(report.length, 1);
  assert.match(
    report.join(),
    /m2 reaches the memory limit of its index \(100 MiB\) in about 144 h/,
  );
  assert.deepEqual(report.join().match(/"quorlet .*?"/g), [
    '"quorlet config set retention-min 5m"',
  ]);
});

test("growth is no problem if a setting or a client compacts the history", () => {
  const retention = { settings: { "auto-compaction-retention": "3600s" } };
  const compacted = "etcd_debugging_mvcc_compact_revision 5";

  assert.deepEqual(reportOf(membersWith({ ...growing(1), ...retention })), []);
  assert.deepEqual(
    reportOf(membersWith(growing(1, 'quorlet_retention_min_info{value="1h"} 1'))),
    [],
  );
  assert.deepEqual(reportOf(membersWith(growing(4, compacted))), []);
  // The last compaction is longer ago than the limit is away.
  assert.equal(reportOf(membersWith(growing(2, compacted))).length, 1);
});
