// Explains why a member has no disk space to follow the cluster, and how it gets some.
//
// Such a member applies no further entries, so a compaction or a deletion never reaches its store.
// It needs a snapshot, which does not fit beside that store.

import { sizeText } from "../../base/text/sizeText.ts";
import { spaceRules } from "../../member/space/spaceRules.ts";
import { nearlyFullShare } from "../../protocol/usage/advice.ts";
import { majorityOf } from "../../raft/quorum.ts";
import type { Problem } from "./comparison.ts";
import type { DiskState, MemberState, Members, Status } from "./memberState.ts";
import { observeAvailability } from "./observations.ts";
import { see } from "./runbooks.ts";
import type { SpaceRemedies } from "./spaceRemedies.ts";

/** With this much free space, the log and the store can continue. */
const sufficientBytes = 2 * spaceRules.bytes.segment;
/** A member needs a few files at a time, and may have just removed those of a failed attempt. */
const inodesMin = 4;
/** A single transfer can fail for many reasons. */
const snapshotFailuresMin = 3;

export const findDiskWithoutInodes = ({ disks = [] }: Status): DiskState | undefined =>
  disks.find(({ availableInodes = Infinity }) => availableInodes < inodesMin);

/** @returns undefined unless a lack of space or inodes keeps the member from storing entries. */
export function findFullMemberProblem(
  member: MemberState,
  members: Members,
  remedies: SpaceRemedies,
): Problem | undefined {
  const { name, status } = member;
  if (status === undefined) return undefined;

  const withoutInodes = findDiskWithoutInodes(status);
  if (withoutInodes !== undefined) {
    return {
      problem: `${name} cannot create files, because the file system of its ${withoutInodes.directory} has no free inodes.`,
      remedy: `Delete other programs' files there, or enlarge it. "df -i" shows the inodes, and "du --inodes" what uses them. ${see("fullDisk")}`,
    };
  }

  const staysBehind = lacksSpaceForSnapshot(member, members);
  const isFull = status.writeObstacle === "disk full" && !staysBehind;
  if (!isFull && !staysBehind) return undefined;

  const problem = isFull
    ? `${name} has a full disk.`
    : `${name} stays behind, because its disk has no space for a snapshot beside its store.`;
  const otherRemedy = isFull ? describeOtherCause(status) : undefined;
  const remedy = otherRemedy ?? describeSteps(member, members, remedies);
  return { problem, remedy: `${remedy} ${see("fullDisk")}` };
}

/** @returns the status of another voter, if the others are a working majority without the member. */
function findCurrentStatus(member: MemberState, members: Members): Status | undefined {
  const voters = members.filter(({ isLearner }) => !isLearner);
  const others = voters.filter(
    (other) => other !== member && observeAvailability(other, members) === "yes",
  );
  if (others.length < majorityOf(voters.length)) return undefined;
  return others.find(({ status }) => status?.diskLimit !== undefined)?.status;
}

const readFreeBytes = ({ disks = [] }: Status, directory: string): number | undefined =>
  disks.find((disk) => disk.directory === directory)?.availableBytes;

export function lacksSpaceForSnapshot(member: MemberState, members: Members): boolean {
  const { status } = member;
  if (status?.diskLimit === undefined) return false;
  if ((status.diskLimit.snapshotFailures ?? 0) < snapshotFailuresMin) return false;

  const current = findCurrentStatus(member, members);
  if (current?.diskLimit === undefined || status.commitIndex >= current.appliedIndex) return false;
  return (
    (readFreeBytes(status, "store") ?? Infinity) < current.diskLimit.usedBytes + sufficientBytes
  );
}

/** @returns undefined if the disk of the store is full. */
function describeOtherCause(status: Status): string | undefined {
  if ((readFreeBytes(status, "store") ?? 0) < sufficientBytes) return undefined;
  return (readFreeBytes(status, "log") ?? Infinity) < sufficientBytes
    ? "Free space on the file system of its log."
    : "Its file system reports free space, so check for a quota on its user or its data directory, and raise that.";
}

function describeSteps(member: MemberState, members: Members, remedies: SpaceRemedies): string {
  const { id, name, status } = member;
  const current = findCurrentStatus(member, members);
  const enlarge = "Free space on the file system of its data directory";
  const limit = status?.diskLimit;
  const hasLargeStore = limit !== undefined && (limit.fileBytes ?? 0) >= sufficientBytes;
  if (!hasLargeStore || current?.diskLimit === undefined) return `${enlarge}.`;

  const fittingBytes = nearlyFullShare * limit.bytes;
  const { usedBytes } = current.diskLimit;
  if (usedBytes > fittingBytes) {
    return `${enlarge}, or first shrink the cluster's data from ${sizeText(usedBytes)} to ${sizeText(fittingBytes)}: ${remedies.describeShrinking(current)}`;
  }

  const file = `member-${id.padStart(16, "0")}/store/data.mdb`;
  return `${enlarge}, or let it fetch the cluster's data, which now fit: stop ${name}, delete only the file ${file} in its data directory (usually inside the folder member), and start it again. Keep the other voters running meanwhile.`;
}
