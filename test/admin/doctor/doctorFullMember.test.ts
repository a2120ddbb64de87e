// What doctor advises for a member that has no space to follow the cluster.

import assert from "node:assert/strict";
import { test } from "node:test";
import { diagnose } from "../../../src/admin/doctor/diagnosis.ts";
import type { Status } from "../../../src/admin/doctor/memberState.ts";

const mib = 1 << 20;

function healthy(usedMib: number): Status {
  return {
    leader: "1",
    version: "1.0.0",
    commitIndex: 9,
    appliedIndex: 9,
    compactableRevision: 7,
    errors: [],
    links: {},
    diskLimit: { bytes: 9_000 * mib, usedBytes: usedMib * mib, isReserveTaken: false },
  };
}

function behind({ fileMib = 200, freeMib = 1, logFreeMib = 1, snapshotFailures = 0 }): Status {
  const sizeBytes = 250 * mib;
  const fileBytes = fileMib * mib;
  return {
    ...healthy(0),
    commitIndex: 5,
    appliedIndex: 5,
    writeObstacle: snapshotFailures === 0 ? "disk full" : undefined,
    disks: [
      { directory: "store", sizeBytes, availableBytes: freeMib * mib },
      { directory: "log", sizeBytes, availableBytes: logFreeMib * mib },
    ],
    diskLimit: {
      bytes: Math.max(4, fileMib + freeMib - 48) * mib,
      usedBytes: fileBytes,
      isReserveTaken: false,
      fileBytes,
      snapshotFailures,
    },
  };
}

function report(...statuses: readonly Status[]): string {
  const members = statuses.map((status, at) => ({
    id: `${at + 1}`,
    name: `m${at + 1}`,
    isLearner: false,
    status,
  }));
  const { problems } = diagnose(members);
  return problems.map(({ problem, remedy }) => `${problem} ${remedy}`).join("\n");
}

test("a store is to be deleted only if that helps, and a majority has the data", () => {
  const small = healthy(10);
  const large = healthy(190);
  assert.match(report(small, small, behind({})), /member-0000000000000003\/store\/data\.mdb/);

  for (const [text, expected] of [
    [report(large, large, behind({})), /shrink .* to 122 MiB: .*compaction 7/],
    [report(small, behind({}), behind({})), /m3 has a full disk/],
    [report(small, behind({})), /m2 has a full disk/],
    [report(small, small, behind({ fileMib: 1 })), /of its data directory\. See/],
    [report(small, small, behind({ freeMib: 50 })), /file system of its log/],
    [report(small, small, behind({ freeMib: 50, logFreeMib: 50 })), /check for a quota/],
  ] as const) {
    assert.match(text, expected);
    assert.doesNotMatch(text, /data\.mdb/);
  }
});

test("a member is told to make space for a snapshot only after several have failed", () => {
  const current = healthy(100);
  const reportWith = (snapshotFailures: number, freeMib: number): string =>
    report(current, current, behind({ snapshotFailures, freeMib, logFreeMib: freeMib }));

  assert.match(reportWith(3, 50), /^m3 stays behind, .* no space for a snapshot .*data\.mdb/);
  assert.doesNotMatch(reportWith(1, 50), /snapshot|data\.mdb/);
  assert.doesNotMatch(reportWith(3, 200), /snapshot|data\.mdb/);
});
