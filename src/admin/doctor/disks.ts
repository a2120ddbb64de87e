// Reports disks that are nearly full or have reached their reserve.

import { reasonAtDiskReserve, reasonDiskShort } from "../../base/errors.ts";
import { sizeText } from "../../base/text/sizeText.ts";
import { isDiskNearlyFull } from "../../member/space/spaceLimits.ts";
import type { MetricValues } from "../metrics/metricValues.ts";
import type { Problem } from "./comparison.ts";
import { findDiskWithoutInodes, findFullMemberProblem } from "./fullMember.ts";
import type { DiskLimitState, DiskState, MemberState, Members, Status } from "./memberState.ts";
import type { SpaceRemedies } from "./spaceRemedies.ts";
import { isNearDiskLimit } from "./spaceRemedies.ts";

/** @returns none for etcd, and for a member in memory. */
export const parseDisks = (values: MetricValues): readonly DiskState[] =>
  ["store", "log"].flatMap((directory) => {
    const sizeBytes = values.get(`quorlet_disk_size_bytes{directory="${directory}"}`);
    const availableBytes = values.get(`quorlet_disk_available_bytes{directory="${directory}"}`);
    const availableInodes = values.get(`quorlet_disk_available_inodes{directory="${directory}"}`);
    return sizeBytes && availableBytes !== undefined
      ? { directory, sizeBytes, availableBytes, availableInodes }
      : [];
  });

/** @returns undefined if the member does not report such a limit. */
export function parseDiskLimit(values: MetricValues): DiskLimitState | undefined {
  const bytes = values.get('quorlet_space_limit_bytes{limit="disk"}');
  if (bytes === undefined) return undefined;

  return {
    bytes,
    usedBytes: values.get("quorlet_quota_used_bytes") ?? 0,
    isReserveTaken: values.get("quorlet_disk_reserve_taken") === 1,
    fileBytes: values.get("etcd_mvcc_db_total_size_in_bytes"),
    snapshotFailures:
      sumSeries(values, "etcd_network_snapshot_receive_failures") -
      sumSeries(values, "etcd_network_snapshot_receive_success"),
  };
}

function sumSeries(values: MetricValues, name: string): number {
  let sum = 0;
  for (const [series, value] of values) {
    if (series.startsWith(`${name}{`)) sum += value;
  }
  return sum;
}

const isAtReserve = ({ status }: MemberState): boolean =>
  status?.errors.includes(reasonAtDiskReserve) === true;

/** Reports at most one problem for a disk. */
export function* diskProblems(members: Members, remedies: SpaceRemedies): Generator<Problem> {
  const isShort = members.some(({ status }) => status?.errors.includes(reasonDiskShort));
  // A member without inodes reports its reserve as reached, whatever space it has.
  const withoutInodes = members.filter(({ status }) => status && findDiskWithoutInodes(status));
  const full = members.filter((member) => isAtReserve(member) && !withoutInodes.includes(member));
  if (isShort && (full.length > 0 || withoutInodes.length === 0)) {
    yield describeShortage(members, full, remedies);
  }

  for (const member of members) {
    const { name, status } = member;
    if (status === undefined) continue;

    const problem = findFullMemberProblem(member, members, remedies);
    if (problem !== undefined) {
      yield problem;
    } else if (!isAtReserve(member)) {
      yield* nearlyFullProblems(name, status, remedies);
    } else if (!isShort) {
      yield {
        problem: `${name} has reached the reserve of its disk. This does not stop the writes of the cluster, so the disk may fill completely.`,
        remedy: remedies.forDisks([status]),
      };
    }
  }
}

function describeShortage(members: Members, full: Members, remedies: SpaceRemedies): Problem {
  const names = full.map(({ name }) => name).join(", ");
  const sentences = ["The cluster rejects writes that need space, because disk space is short."];
  if (full.length === 1) sentences.push(`${names} has reached the reserve of its disk.`);
  if (full.length > 1) sentences.push(`${names} have reached the reserve of their disks.`);
  if (members.some(({ isLearner, status }) => !isLearner && status === undefined)) {
    sentences.push("Writes resume when a majority of the voters is connected and has space.");
  }

  const remedy = remedies.forDisks(full.flatMap(({ status }) => status ?? []));
  return { problem: sentences.join(" "), remedy };
}

/** Both directories usually share a disk, so one is reported. */
function* nearlyFullProblems(
  name: string,
  status: Status,
  remedies: SpaceRemedies,
): Generator<Problem> {
  const { diskLimit, disks = [] } = status;
  const disk = disks.find(isDiskNearlyFull);

  if (disk !== undefined) {
    yield {
      problem: `${name} has a nearly full disk: ${sizeText(disk.availableBytes)} of ${sizeText(disk.sizeBytes)} are free.`,
      remedy: disk.directory === "log" ? remedies.forLog() : remedies.forDisks([status]),
    };
  } else if (diskLimit !== undefined && isNearDiskLimit(status)) {
    const percent = Math.floor((100 * diskLimit.usedBytes) / diskLimit.bytes);
    yield {
      problem: `The store of ${name} uses ${percent}% of the ${sizeText(diskLimit.bytes)} that its disk allows.`,
      remedy: remedies.forDisks([status]),
    };
  }
}
