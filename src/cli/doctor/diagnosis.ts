// Derives a cluster's fault tolerance and its problems from the state of its members.

import { reasonIndexFull } from "../../base/errors.ts";
import { nearlyFullShare, type SpaceAdvice } from "../../protocol/usage/advice.ts";
import { majorityOf } from "../../raft/quorum.ts";
import type { CommandText } from "../output/printedCommand.ts";
import { agreementProblems, hasOtherHistory } from "./agreement.ts";
import { clientCertificateProblems } from "./clientCertificates.ts";
import { waitProblem } from "./clientWait.ts";
import { copyProblems, type Problem, settingProblems } from "./comparison.ts";
import { connectionRemedy } from "./connectionRemedy.ts";
import { diskProblems } from "./disks.ts";
import type { MemberState, Status } from "./memberState.ts";
import { leaseProblems, memoryProblems } from "./memory.ts";
import { mayLackLink, tunnelProblems } from "./tunnels.ts";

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

/** The recoveries, beginning with the one that loses the fewest writes. */
const quorumRemedy =
  'First start or reconnect the other voters, which loses nothing. If a majority cannot return, continue with the survivor that has the newest log, which loses only the writes that it had not received: follow "The majority" in the recovery guide. Restore a backup or a snapshot only if no member has its data.';

type Members = readonly MemberState[];

export type Diagnosis = {
  readonly members: Members;
  /** How many more voters may fail, whichever they are. It is -1 without a quorum. */
  readonly failuresTolerated: number;
  readonly problems: readonly Problem[];
};

interface Context {
  /** What fills the fullest store, if that is known. */
  readonly space?: SpaceAdvice | undefined;
  /** Whether `init` has set up the cluster. */
  readonly isOfInit?: boolean;
}

export function diagnose(
  members: Members,
  unquoted: CommandText = (...words) => `quorlet ${words.join(" ")}`,
  { space, isOfInit = false }: Context = {},
): Diagnosis {
  const commandText: CommandText = (...words) => `"${unquoted(...words)}"`;

  const voters = members.filter(({ isLearner }) => !isLearner);
  const working = voters.filter(
    (voter) => isWorking(voter, members) && acceptsEntries(voter, members) !== false,
  );
  const quorum = majorityOf(voters.length);
  const mayHaveQuorum = working.length + voters.filter((one) => one.isUnchecked).length >= quorum;
  const failuresTolerated = Math.max(computeTolerance(working, quorum), mayHaveQuorum ? 0 : -1);

  // One compaction applies to all members, and repeating it fails, so it is suggested only once.
  let isSuggested = false;
  const freeSpace = (status: Status): string => {
    if (isSuggested) return "Free space as described above.";
    isSuggested = true;
    return freeSpaceRemedy(status, commandText, space);
  };

  // A member with another history is skipped: remedies for its symptoms would not help, or would
  // lose its data.
  const agreeing = members.filter((member) => !hasOtherHistory(member, members));
  const hasQuorum = failuresTolerated >= 0;
  const problems = agreeing.flatMap((member) => [
    ...memberProblems(member, agreeing, { commandText, freeSpace, hasQuorum }),
    ...diskProblems(member),
    ...tunnelProblems(member),
    ...replicationProblems(member, members),
    ...linkProblems(member, agreeing),
  ]);

  if (!hasQuorum) {
    const hasKnownCause = voters.some(
      (voter) =>
        voter.awaitsConversion ||
        (voter.status && cannotVote(voter.status)) ||
        isStuck(voter, members),
    );
    problems.unshift({
      problem: `There is no quorum: ${working.length} of ${voters.length} voters are available.`,
      remedy: hasKnownCause ? "Resolve the problems of the voters below." : quorumRemedy,
    });
  }
  problems.unshift(...agreementProblems(members), ...copyProblems(members));
  problems.push(...recoveryProblems(voters, isOfInit), ...settingProblems(members));
  problems.push(...memoryProblems(members), ...leaseProblems(members, commandText));
  problems.push(...clientCertificateProblems(members));

  const versions = new Set(
    members.flatMap(({ status }) => (status && !status.lacksMetrics ? status.version : [])),
  );
  if (versions.size > 1) {
    problems.push({
      problem: `The members run different versions: ${[...versions].join(", ")}.`,
      remedy: "Finish the upgrade, one member at a time.",
    });
  }

  return { members, failuresTolerated, problems };
}

/**
 * A recovery begins with one member, and is finished when the cluster can survive a failure again.
 * With etcd's flags, a restore names all of its members, so their number is intended.
 */
function* recoveryProblems(voters: Members, isOfInit: boolean): Generator<Problem> {
  const methods = voters.map(({ status }) => status?.recoveryMethod);
  const beganAlone =
    methods.includes("force-new-cluster") || (isOfInit && methods.includes("restore"));
  if (isDrill(voters) || !beganAlone || voters.length >= tolerantVotersMin) return;

  const count = voters.length === 1 ? "one voter" : `${voters.length} voters`;
  const step = isOfInit
    ? "Create a token, and run join on other hosts"
    : "Add members with member add";
  yield {
    problem: `The cluster was recovered, but has only ${count}, so it cannot survive a failure.`,
    remedy: `${step} until it has at least ${tolerantVotersMin} voters.`,
  };
}

export const isDrill = (members: Members): boolean => members.some(({ status }) => status?.isDrill);

export const computeLag = ({ appliedIndex }: Status, members: Members): number =>
  Math.max(appliedIndex, ...members.map(({ status }) => status?.commitIndex ?? 0)) - appliedIndex;

/** The difference from the median clock that measurement error cannot explain. */
export function computeSkewMs({ clockOffsetMs }: Status, members: Members): number | undefined {
  const all = members.flatMap(({ status }) =>
    status?.clockOffsetMs ? [status.clockOffsetMs] : [],
  );
  const median = all.sort(([a], [b]) => a - b)[all.length >> 1];
  if (clockOffsetMs === undefined || median === undefined) return undefined;
  return Math.round(Math.max(0, clockOffsetMs[0] - median[1], median[0] - clockOffsetMs[1]));
}

const isRepairError = (text: string): boolean => text.includes("is being repaired");

const cannotVote = ({ writeObstacle, errors }: Status): boolean =>
  writeObstacle === "disk stalled" || writeObstacle === "disk full" || errors.some(isRepairError);

/**
 * A sync's time includes the wait for the member's thread, which is busy after a start. A small
 * sample therefore counts only if none of its syncs was fast.
 */
const hasSlowDisk = ({ syncMs = 0, syncTotalMs = 0, fastSyncs = 0 }: Status): boolean =>
  syncMs > syncMsMax && (fastSyncs === 0 || syncTotalMs >= syncSampleMsMin);

/** A member that cannot be queried from here, as behind NAT, works if a working peer reaches it. */
function isWorking({ id, status }: MemberState, members: Members): boolean {
  if (status !== undefined) return status.leader !== "0" && !cannotVote(status);
  return members.some(
    ({ status: peer }) => peer?.leader !== "0" && (peer?.links[id]?.state ?? "down") !== "down",
  );
}

/** What the leader has observed; undefined if it was not reached, or does not report that. */
export const acceptsEntries = ({ id }: MemberState, members: Members): boolean | undefined =>
  members.map(({ status }) => status?.acceptingPeers?.[id]).find((one) => one !== undefined);

/** The leader has a link to the member, but gets no acknowledgements. */
const isStuck = ({ id }: MemberState, members: Members): boolean =>
  members.some(
    ({ status }) => status?.acceptingPeers?.[id] === false && status.links[id]?.state !== "down",
  );

/** Reports nothing if the member itself reports the cause, or is receiving a snapshot. */
function* replicationProblems(member: MemberState, members: Members): Generator<Problem> {
  if (!isStuck(member, members) || !isWorking(member, members)) return;
  if (members.some(({ status }) => status?.operations?.some(({ peer }) => peer === member.id))) {
    return;
  }
  yield {
    problem: `${member.name} is connected to the leader, but does not accept its entries.`,
    remedy:
      "Check its log, whether its disk is full or hung, and whether its link carries large packets.",
  };
}

/**
 * Returns a lower bound on the tolerated failures. After any f failures, one of the f + 1 best
 * connected voters remains, and has lost at most f of its direct links.
 */
function computeTolerance(voters: Members, quorum: number): number {
  if (voters.length < quorum) return -1;

  const isDirect = (from: MemberState, to: MemberState): boolean =>
    (from.status?.links[to.id]?.state ?? "direct") === "direct" && !mayLackLink(from, to, voters);
  // Each count includes the voter itself, as the quorum does.
  const directLinkCounts = voters
    .map((a) => voters.filter((b) => isDirect(a, b) && isDirect(b, a)).length)
    .sort((a, b) => b - a);
  const tolerated = directLinkCounts.findLastIndex((count, failures) => count - failures >= quorum);
  return Math.max(0, tolerated);
}

interface RemedyContext {
  readonly commandText: CommandText;
  readonly freeSpace: (status: Status) => string;
  readonly hasQuorum: boolean;
}

function* memberProblems(
  member: MemberState,
  members: Members,
  { commandText, freeSpace, hasQuorum }: RemedyContext,
): Generator<Problem> {
  const { name, status, error } = member;
  if (member.isWaiting) {
    yield waitProblem(name, error ?? "");
    return;
  }
  if (status === undefined) {
    if (member.isUnchecked || (member.isArbiter && isWorking(member, members))) return;
    const remedy = unreachableRemedy(member, members, hasQuorum);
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
      `Check the disk and the kernel log. ${hasQuorum ? "If the disk has failed, replace the member." : "Keep the disk, which may have the only copy of the latest writes."}`,
    ],
    [
      writeObstacle === "disk full",
      "has a full disk",
      "Free space on the file system of its data directory.",
    ],
    [
      writeObstacle === "store backlog full",
      "applies no writes until its store has caught up",
      "Move its data to a faster disk, or give it as much memory as the other members.",
    ],
    [
      writeObstacle === "commit stalled",
      "has writes that do not commit",
      "Check the disks of the other voters, and whether their links carry large packets.",
    ],
    [
      hasSlowDisk(status) && !member.isArbiter,
      `needs ${Math.round(syncMs)} ms for a disk sync`,
      "Move its data to a faster or dedicated disk.",
    ],
    [
      lag > lagEntriesMax,
      `is ${lag} entries behind`,
      "If it does not catch up, check its disk, CPU and bandwidth.",
    ],
    [
      skewMs > skewMsMax,
      `has a clock skew of at least ${skewMs} ms`,
      "Synchronize the clocks with NTP.",
    ],
  ];
  for (const [failed, problem, remedy] of checks) {
    if (failed) yield { problem: `${name} ${problem}.`, remedy };
  }

  if (quotaPercent > quotaPercentMax) {
    const problem = `${name} uses ${Math.round(quotaPercent)}% of its quota.`;
    yield { problem, remedy: freeSpace(status) };
  }

  for (const text of status.errors) {
    // Every member reports every alarm.
    const first = members.find((other) => other.status?.errors.includes(text));
    const [, id, alarm] = /memberID:(\d+)\s+alarm:(\w+)/.exec(text) ?? [];
    if (id !== undefined && first !== member) continue;

    const raiserId = id === undefined ? undefined : BigInt(id).toString(16);
    const raiser = members.find((other) => other.id === raiserId);
    // memory.ts reports this cause of an alarm, which has another remedy.
    const isIndexAlarm = alarm === "NOSPACE" && raiser?.status?.errors.includes(reasonIndexFull);
    if (text === reasonIndexFull || isIndexAlarm) continue;

    const remedy = chooseRemedy(text, () => freeSpace(status), commandText("alarm disarm"));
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

function unreachableRemedy(member: MemberState, members: Members, hasQuorum: boolean): string {
  const remedy = connectionRemedy(member.error);
  if (remedy !== undefined) return remedy;

  if (isWorking(member, members)) {
    const addressRemedy = member.tunnel
      ? "Check its --tunnel and the proxy."
      : "Check --advertise-client-urls, or add a reachable address to --endpoints. If it is behind NAT, run doctor on its host.";
    return `Its peers still reach it. ${addressRemedy}`;
  }

  return hasQuorum
    ? "Start the member and check its log. If it is permanently lost, remove and replace it."
    : "Start the member and check its log. Keep its data directory, which may have the only copy of the latest writes.";
}

function freeSpaceRemedy(
  { compactableRevision }: Status,
  commandText: CommandText,
  space: SpaceAdvice | undefined,
): string {
  const defrag = commandText("defrag", "--cluster");
  const du = commandText("du", "--depth", "2");
  const compaction = commandText("compaction", `${compactableRevision}`, "--physical");
  const discard = `discard the history of all keys with ${compaction} and ${defrag}`;

  if (space?.step === "defragment") return `${space.text} Run ${defrag}.`;
  if (space?.step === "compact" && compactableRevision !== undefined) {
    return `${space.text} Raise storage-quota or --quota-backend-bytes, or ${discard}.`;
  }
  if (space?.step === "delete") {
    return `${space.text} Raise storage-quota or --quota-backend-bytes, or find keys to delete with ${du}. Deleted keys become history, so run doctor again afterwards.`;
  }

  const contents = space?.text ?? `${du} shows what fills the store.`;
  return compactableRevision === undefined
    ? `${contents} Raise storage-quota or --quota-backend-bytes, or delete keys and run doctor again. ${defrag} reclaims free pages.`
    : `${contents} Raise storage-quota or --quota-backend-bytes, or ${discard}.`;
}

function chooseRemedy(error: string, freeSpace: () => string, disarm: string): string {
  if (error.includes("NOSPACE")) return `${freeSpace()} Then run ${disarm}.`;
  if (error.includes("CORRUPT")) {
    return `Save a snapshot of that member with "quorlet snapshot save", because it may have the only copy of some writes. Then replace it, and run ${disarm}.`;
  }
  if (isRepairError(error)) {
    const cause = error.startsWith("the store")
      ? "Then check its disk."
      : "Its log names the cause: a damaged disk, or a restored older copy of its data.";
    return `Keep the other voters running until the leader has repaired it. ${cause}`;
  }
  return "Check its log and its links to the other voters.";
}

function* expiryProblems(subject: string, days: number | undefined): Generator<Problem> {
  if (days === undefined || days >= certificateDaysMin) return;

  const expiry = days < 0 ? "has expired" : `expires in ${days.toFixed(1)} days`;
  yield {
    problem: `${subject} ${expiry}.`,
    remedy:
      "Replace the certificate files. They are reloaded without a restart. With init or join, renewal is automatic: check the log, and keep --cert-ttl at 720h or more.",
  };
}

/** Each pair is reported once. Links to a member that is down are not separate problems. */
function* linkProblems(from: MemberState, members: Members): Generator<Problem> {
  for (const to of members.slice(members.indexOf(from) + 1)) {
    if ([from, to].some((end) => !end.status && !isWorking(end, members))) continue;

    const links = [from.status?.links[to.id], to.status?.links[from.id]];
    const subject = `The link between ${from.name} and ${to.name}`;
    const broken = links.find((link) => link && link.state !== "direct");
    const ms = Math.max(...links.map((link) => link?.roundTripMs ?? 0));

    if (broken) {
      yield {
        problem: `${subject} is ${broken.state}.`,
        remedy:
          "Open the peer port between them, and check both logs for certificate or proxy errors.",
      };
    } else if (ms > roundTripMsMax) {
      yield {
        problem: `${subject} has a round trip of ${Math.round(ms)} ms.`,
        remedy:
          "Check the network and CPU load, and keep --election-timeout above ten round trips.",
      };
    }
  }
}
