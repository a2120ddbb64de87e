// Reports a disk that is nearly full.

import { sizeText } from "../../base/text/sizeText.ts";
import type { MetricValues } from "../metrics/metricValues.ts";
import type { Problem } from "./comparison.ts";
import type { DiskState, MemberState } from "./memberState.ts";
import { see } from "./runbooks.ts";

/** A disk is nearly full below both limits, as in the alert QuorletDiskNearlyFull. */
const availableShareMin = 0.1;
const availableBytesMin = 5 * 2 ** 30;

/** @returns none for etcd, and for a member in memory. */
export const parseDisks = (values: MetricValues): readonly DiskState[] =>
  ["store", "log"].flatMap((directory) => {
    const sizeBytes = values.get(`quorlet_disk_size_bytes{directory="${directory}"}`);
    const availableBytes = values.get(`quorlet_disk_available_bytes{directory="${directory}"}`);
    return sizeBytes && availableBytes !== undefined
      ? { directory, sizeBytes, availableBytes }
      : [];
  });

/**
 * A full disk is a problem of its own. Both directories usually share a disk, so one is reported.
 */
export function* diskProblems({ name, status }: MemberState): Generator<Problem> {
  const disk = status?.disks?.find(
    (one) => one.availableBytes < Math.min(availableShareMin * one.sizeBytes, availableBytesMin),
  );
  if (disk === undefined || status?.writeObstacle === "disk full") return;

  yield {
    problem: `${name} has a nearly full disk: ${sizeText(disk.availableBytes)} of ${sizeText(disk.sizeBytes)} are free.`,
    remedy: `Free space on the file system of its ${disk.directory === "log" ? "log" : "data directory"}, or enlarge it. ${see("faults")}`,
  };
}
