// Derives a cluster's problems from the state of its members.

import { reasonAtDiskReserve, reasonDiskShort, reasonIndexFull } from "../../base/errors.ts";
import { parseRepairedPart } from "../../protocol/repairText.ts";
import { nearlyFullShare, type SpaceAdvice } from "../../protocol/usage/advice.ts";
import type { CommandText } from "../text/commandText.ts";
import { agreementProblems, hasOtherHistory } from "./agreement.ts";
import { clientCertificateProblems } from "./clientCertificates.ts";
import { waitProblem } from "./clientWait.ts";
import { copyProblems, type Problem, settingProblems } from "./comparison.ts";
import { connectionRemedy } from "./connectionRemedy.ts";
import { diskProblems } from "./disks.ts";
import { lacksSpaceForSnapshot } from "./fullMember.ts";
import { historyProblems } from "./history.ts";
import type { MemberState, Members, Status } from "./memberState.ts";
import { leaseProblems, memoryProblems } from "./memory.ts";
import { minimumProblems } from "./minimum.ts";
import {
  cannotVote,
  hasLeader,
  isReachedByPeer,
  isStuck,
  observeAvailability,
} from "./observations.ts";
import { assessTolerance, quorumProblems, type Tolerance } from "./quorum.ts";
import { type ClusterKind, describeAddition, describeReplacement, see } from "./runbooks.ts";
import { SpaceRemedies } from "./spaceRemedies.ts";
import { tunnelProblems } from "./tunnels.ts";

const syncMsMax = 100;
/** Until all syncs together have taken this long, a few delayed ones can decide their mean. */
const syncSampleMsMin = 10_000;
const roundTripMsMax = 500;
/** etcd rejects writes at this gap between the commit index and the applied index. */
const lagEntriesMax = 5_000;
const skewMsMax = 1_000;
const tolerantVotersMin = 3;
const certificateDaysMin = 14;
const quotaPercentMax = 100 * nearlyFullShare;

export type Diagnosis = Tolerance & {
  readonly members: Members;
  readonly problems: readonly Problem[];
};

interface Context extends ClusterKind {
  /** What fills the fullest store, if that is known. */
  readonly space?: SpaceAdvice | undefined;
}

export function diagnose(
  members: Members,
  unquoted: CommandText = (...words) => `quorlet ${words.join(" ")}`,
  { space, ...kind }: Context = {},
): Diagnosis {
  const commandText: CommandText = (...words) => `"${unquoted(...words)}"`;

  const voters = members.filter(({ isLearner }) => !isLearner);
  const tolerance = assessTolerance(members);

  const remedies = new SpaceRemedies(members, commandText, space);

  // A member with another history is skipped: remedies for its symptoms would not help, or would
  // lose its data.
  const agreeing = members.filter((member) => !hasOtherHistory(member, members));
  const hasQuorum = tolerance.hasQuorum === "yes";
  const problems = agreeing.flatMap((member) => [
    ...memberProblems(member, agreeing, { commandText, remedies, hasQuorum, kind }),
    ...tunnelProblems(member),
    ...replicationProblems(member, members),
    ...linkProblems(member, agreeing),
  ]);

  problems.unshift(
    ...agreementProblems(members),
    ...copyProblems(members),
    ...quorumProblems(members, tolerance),
  );
  problems.push(...diskProblems(agreeing, remedies), ...historyProblems(agreeing, unquoted));
  problems.push(...minimumProblems(agreeing, commandText, space));
  problems.push(...recoveryProblems(voters, kind, commandText), ...settingProblems(members));
  problems.push(...memoryProblems(members), ...leaseProblems(members, commandText));
  problems.push(...clientCertificateProblems(members));

  const versions = new Set(
    members.flatMap(({ status }) => (status && !status.lacksMetrics ? status.version : [])),
  );
  if (versions.size > 1) {
    problems.push({
      problem: `The members run different versions: ${[...versions].join(", ")}.`,
      remedy: `Finish the upgrade, one member at a time. ${see("upgrade")}`,
    });
  }

  return { members, ...tolerance, problems };
}

/**
 * A recovery begins with one member, and is finished when the cluster can survive a failure again.
 * With etcd's flags, a restore names all of its members, so their number is intended.
 */
function isRecovering(voters: Members, { isOfInit = false }: ClusterKind): boolean {
  const methods = voters.map(({ status }) => status?.recoveryMethod);
  const beganAlone =
    methods.includes("force-new-cluster") || (isOfInit && methods.includes("restore"));
  return beganAlone && !isDrill(voters) && voters.length < tolerantVotersMin;
}

const addCommand = (commandText: CommandText): string =>
  commandText("member add", "NAME", "--peer-urls=URL");

function* recoveryProblems(
  voters: Members,
  kind: ClusterKind,
  commandText: CommandText,
): Generator<Problem> {
  if (!isRecovering(voters, kind)) return;

  const count = voters.length === 1 ? "one voter" : `${voters.length} voters`;
  yield {
    problem: `The cluster was recovered, but has only ${count}, so it cannot survive a failure.`,
    remedy: `Until it has at least ${tolerantVotersMin} voters, ${describeAddition(kind, addCommand(commandText))}.`,
  };
}

/** Two voters may be intended, so they are not a problem, and do not change the exit code. */
export function voterNotes(
  members: Members,
  commandText: CommandText,
  kind: ClusterKind,
): readonly string[] {
  const voters = members.filter(({ isLearner }) => !isLearner);
  if (voters.length !== 2 || isDrill(voters) || isRecovering(voters, kind)) return [];

  const addition = describeAddition(kind, `"${addCommand(commandText)}"`);
  return [
    `With two voters, the failure of either stops the cluster. To add a third voter, ${addition}.`,
  ];
}

export const isDrill = (members: Members): boolean => members.some(({ status }) => status?.isDrill);

export const computeLag = ({ appliedIndex }: Status, members: Members): number =>
  Math.max(appliedIndex, ...members.map(({ status }) => status?.commitIndex ?? 0)) - appliedIndex;

/** The member that has the median of the known clocks. */
function findReferenceClock(members: Members): MemberState | undefined {
  const earliestMs = ({ status }: MemberState): number => status?.clockOffsetMs?.[0] ?? 0;
  const known = members.filter(({ status }) => status?.clockOffsetMs !== undefined);
  return known.sort((a, b) => earliestMs(a) - earliestMs(b))[known.length >> 1];
}

/** The difference from the median clock that measurement error cannot explain. */
export function computeSkewMs({ clockOffsetMs }: Status, members: Members): number | undefined {
  const median = findReferenceClock(members)?.status?.clockOffsetMs;
  if (clockOffsetMs === undefined || median === undefined) return undefined;
  return Math.round(Math.max(0, clockOffsetMs[0] - median[1], median[0] - clockOffsetMs[1]));
}

/**
 * A sync's time includes the wait for the member's thread, which is busy after a start. A small
 * sample therefore counts only if none of its syncs was fast.
 */
const hasSlowDisk = ({ syncMs = 0, syncTotalMs = 0, fastSyncs = 0 }: Status): boolean =>
  syncMs > syncMsMax && (fastSyncs === 0 || syncTotalMs >= syncSampleMsMin);

/** Reports nothing if the member itself reports the cause, or is receiving a snapshot. */
function* replicationProblems(member: MemberState, members: Members): Generator<Problem> {
  if (!isStuck(member, members) || lacksSpaceForSnapshot(member, members)) return;
  if (member.status && (!hasLeader(member) || cannotVote(member.status))) return;
  if (members.some(({ status }) => status?.operations?.some(({ peer }) => peer === member.id))) {
    return;
  }
  yield {
    problem: `${member.name} is connected to the leader, but does not accept its entries.`,
    remedy: `Check its log, whether its disk is full or hung, and whether its link carries large packets. ${see("faults")}`,
  };
}

interface RemedyContext {
  readonly commandText: CommandText;
  readonly remedies: SpaceRemedies;
  /** Whether the cluster is known to have a quorum. */
  readonly hasQuorum: boolean;
  readonly kind: ClusterKind;
}

function* memberProblems(
  member: MemberState,
  members: Members,
  context: RemedyContext,
): Generator<Problem> {
  const { commandText, remedies, hasQuorum } = context;
  const { name, status, error } = member;
  if (member.isWaiting) {
    yield waitProblem(name, error ?? "");
    return;
  }
  if (status === undefined) {
    if (member.isUnchecked || member.isArbiter) return;
    const remedy = unreachableRemedy(member, members, context);
    yield { problem: `${name} is unreachable: ${error}.`, remedy };
    return;
  }

  const { syncMs = 0, quotaPercent = 0, writeObstacle } = status;
  const lag = computeLag(status, members);
  const skewMs = computeSkewMs(status, members) ?? 0;
  const checks: readonly (readonly [failed: boolean, problem: string, remedy: string])[] = [
    [
      writeObstacle === "disk stalled",
      "has a disk that does not complete writes",
      `Check the disk and the kernel log. ${hasQuorum ? "If the disk has failed, replace the member." : "Keep the disk, which may have the only copy of the latest writes."} ${see("faults")}`,
    ],
    [
      writeObstacle === "store backlog full",
      "applies no writes until its store has caught up",
      `Move its data to a faster disk, or give it as much memory as the other members. ${see("memory")}`,
    ],
    [
      writeObstacle === "commit stalled" && !lacksSpaceForSnapshot(member, members),
      "has writes that do not commit",
      `Check the disks of the other voters, and whether their links carry large packets. ${see("faults")}`,
    ],
    [
      hasSlowDisk(status) && !member.isArbiter,
      `needs ${Math.round(syncMs)} ms for a disk sync`,
      `Move its data to a faster or dedicated disk. ${see("faults")}`,
    ],
    [
      lag > lagEntriesMax,
      `is at least ${lag} entries behind`,
      `If it does not catch up, check its disk, CPU and bandwidth. ${see("faults")}`,
    ],
    [
      skewMs > skewMsMax,
      `has a clock skew of at least ${skewMs} ms, compared with ${findReferenceClock(members)?.name}`,
      'Synchronize the clocks with NTP, for example with "timedatectl set-ntp true".',
    ],
  ];
  for (const [failed, problem, remedy] of checks) {
    if (failed) yield { problem: `${name} ${problem}.`, remedy };
  }

  if (quotaPercent > quotaPercentMax) {
    const problem = `${name} uses ${Math.round(quotaPercent)}% of its quota.`;
    yield { problem, remedy: remedies.forQuota(status) };
  }

  for (const text of status.errors) {
    // disks.ts reports these.
    if (text === reasonDiskShort || text === reasonAtDiskReserve) continue;

    // Every member reports every alarm.
    const first = members.find((other) => other.status?.errors.includes(text));
    const [, id, alarm] = /memberID:(\d+)\s+alarm:(\w+)/.exec(text) ?? [];
    if (id !== undefined && first !== member) continue;

    const raiserId = id === undefined ? undefined : BigInt(id).toString(16);
    const raiser = members.find((other) => other.id === raiserId);
    // memory.ts reports this cause of an alarm, which has another remedy.
    const isIndexAlarm = alarm === "NOSPACE" && raiser?.status?.errors.includes(reasonIndexFull);
    if (text === reasonIndexFull || isIndexAlarm) continue;

    const remedy = chooseRemedy(text, () => remedies.forQuota(status), commandText("alarm disarm"));
    if (id === undefined) {
      yield { problem: `${name} reports: ${text.trim()}.`, remedy };
    } else {
      const owner = raiser?.name ?? `Member ${raiserId}`;
      yield { problem: `${owner} has raised the alarm ${alarm}.`, remedy };
    }
  }

  yield* expiryProblems(`A certificate of ${name}'s client port`, status.clientCertificateDays);
  yield* expiryProblems(`The peer certificate of ${name}`, status.peerCertificateDays);
}

function replacementRemedy(
  { id, name, tunnel }: MemberState,
  { kind, commandText }: RemedyContext,
): string {
  if (!kind.isOfInit) {
    return `replace it: run ${commandText("member remove", id)}, and add a new member. ${see("replaceMember")}`;
  }
  if (tunnel) return `replace it. ${see("behindTunnel")}`;
  return `${describeReplacement(kind, name)}. ${see("oneHost")}`;
}

function unreachableRemedy(member: MemberState, members: Members, context: RemedyContext): string {
  const remedy = connectionRemedy(member.error);
  if (remedy !== undefined) return remedy;

  if (isReachedByPeer(member, members)) {
    const addressRemedy = member.tunnel
      ? `Check its --tunnel and the proxy. ${see("proxyErrors")}`
      : `Check --advertise-client-urls, or add a reachable address to --endpoints. If it is behind NAT, run doctor on its host. ${see("nat")}`;
    return `Its peers still reach it. ${addressRemedy}`;
  }

  const start = "Start the member if it is stopped, and check its log.";
  if (context.hasQuorum && observeAvailability(member, members) === "no") {
    return `The leader does not reach it either. ${start} If it is permanently lost, ${replacementRemedy(member, context)}`;
  }
  return `It is unknown whether it is running, so run doctor on its host. ${start} Keep its data directory, which may have the only copy of the latest writes. ${see("restart")}`;
}

function chooseRemedy(error: string, freeSpace: () => string, disarm: string): string {
  if (error.includes("NOSPACE")) return `${freeSpace()} Then run ${disarm}.`;
  if (error.includes("CORRUPT")) {
    return `Save a snapshot of that member with "quorlet snapshot save --allow-stale", because it may have the only copy of some writes. Then replace it, and run ${disarm}. ${see("differentData")}`;
  }
  const repaired = parseRepairedPart(error);
  if (repaired !== undefined) {
    const cause =
      repaired === "store"
        ? "Then check its disk."
        : "Its log names the cause: a damaged disk, or a restored older copy of its data.";
    return `Keep the other voters running until the leader has repaired it. ${cause} ${see("faults")}`;
  }
  return `Check its log and its links to the other voters. ${see("peerErrors")}`;
}

function* expiryProblems(subject: string, days: number | undefined): Generator<Problem> {
  if (days === undefined || days >= certificateDaysMin) return;

  const expiry = days < 0 ? "has expired" : `expires in ${days.toFixed(1)} days`;
  yield {
    problem: `${subject} ${expiry}.`,
    remedy: `Replace the certificate files. They are reloaded without a restart. With init or join, renewal is automatic: check the log, and keep --cert-ttl at 720h or more. ${see("certificates")}`,
  };
}

/** Each pair is reported once. Links to a member that is down are not separate problems. */
function* linkProblems(from: MemberState, members: Members): Generator<Problem> {
  for (const to of members.slice(members.indexOf(from) + 1)) {
    if ([from, to].some((end) => !end.status && !isReachedByPeer(end, members))) continue;

    const links = [from.status?.links[to.id], to.status?.links[from.id]];
    const subject = `The link between ${from.name} and ${to.name}`;
    const broken = links.find((link) => link && link.state !== "direct");
    const ms = Math.max(...links.map((link) => link?.roundTripMs ?? 0));

    if (broken) {
      yield {
        problem: `${subject} is ${broken.state}.`,
        remedy: `Open the peer port between them, and check both logs for certificate or proxy errors. ${see("peerErrors")}`,
      };
    } else if (ms > roundTripMsMax) {
      yield {
        problem: `${subject} has a round trip of ${Math.round(ms)} ms.`,
        remedy: `Check the network and CPU load, and keep --election-timeout above ten round trips. ${see("timeouts")}`,
      };
    }
  }
}
