// Names what limited a run. It chooses the operations to explain: those of a member that is much
// slower than the others, the slowest if only they missed a latency target, or else the median.
import { digits, integerText } from "../report/table.ts";
import {
  describeFailure,
  describeOutlier,
  differs,
  type Finding,
  findDisruption,
  findLeaderChange,
  latencyOf,
} from "./differences.ts";
import { demandOf, type Evidence, maxBy, measuresDisk } from "./evidence.ts";
import type { Limit, MemberEvidence } from "./explanation.ts";
import {
  findBottleneck,
  hasReachedRate,
  type Question,
  slowestSubject,
  spareCapacity,
  unclear,
  unexplained,
} from "./rules.ts";

/** A cause that all members share does not make one of them this many times slower. */
const sharedCauseFactorMax = 10;
/** A shared cause does not delay a member whose thread has work for a smaller share of the time. */
const sharedCauseDemandMin = 0.5;

export function findLimit(evidence: Evidence): Limit {
  const missed = evidence.targets?.find(({ ms, targetMs }) => ms > targetMs);
  const failure = describeFailure(evidence);
  const leaderChange = findLeaderChange(evidence);

  // Above the capacity, any latency target is missed because of what limits the rate.
  const cause = evidence.isAboveCapacity ? asClosedLoop(evidence) : evidence;
  const targetMs = evidence.isAboveCapacity ? undefined : missed?.targetMs;
  const limit =
    explainDisruption(failure, findDisruption(evidence) ?? (failure ? leaderChange : undefined)) ??
    // A leader with a slow disk or network transfers the leadership, but still delays its clients.
    findMemberLimit(cause, targetMs) ??
    explainDisruption(undefined, leaderChange) ??
    findClusterLimit(cause, targetMs);

  const sentences = [
    missed &&
      `The ${missed.name} is ${digits(missed.ms)} ms, above the target of ${missed.targetMs} ms.`,
    evidence.isAboveCapacity &&
      `Only ${integerText(evidence.perSec)} of ${integerText(evidence.rate)} operations per second were reached.`,
    limit.sentence,
    limit.member === undefined && describeOutlier(evidence),
  ];
  return { ...limit, sentence: sentences.filter(Boolean).join(" ") };
}

const asClosedLoop = (evidence: Evidence): Evidence => ({
  ...evidence,
  rate: 0,
  targets: [],
  medianMs: evidence.stages?.median.latencyMs ?? evidence.medianMs,
});

function explainDisruption(
  failure: string | undefined,
  disruption: Finding | undefined,
): Limit | undefined {
  if (failure === undefined && disruption === undefined) return undefined;

  const reason = [failure, disruption?.text].filter(Boolean).join(", and ");
  return {
    ...unclear(reason, "Check the cluster with `quorlet doctor`, or lower the load."),
    ...(disruption?.member && { member: disruption.member }),
  };
}

/** @param targetMs the latency target that was missed, if any. */
function findClusterLimit(evidence: Evidence, targetMs: number | undefined): Limit {
  const { stages, medianMs } = evidence;
  const question = { ...evidence, ...chooseBand(stages, medianMs, targetMs) };
  const hasMetTargets = targetMs === undefined && (evidence.targets?.length ?? 0) > 0;
  if (hasMetTargets && hasReachedRate(evidence)) return spareCapacity(question);

  const bottleneck = findBottleneck(question);
  if (bottleneck !== undefined) return bottleneck;
  return targetMs === undefined ? spareCapacity(question) : unexplained(question);
}

/** If even the median misses the target, its cause is enough, and has far more samples. */
const chooseBand = (
  stages: Evidence["stages"],
  medianMs: number,
  targetMs = 0,
): Pick<Question, "band" | "subject"> =>
  medianMs < targetMs
    ? { band: stages?.slowest, subject: slowestSubject }
    : { band: stages?.median, subject: "the median request" };

function findMemberLimit(evidence: Evidence, targetMs = 0): Limit | undefined {
  const { members } = evidence;
  const slowest = maxBy(members, latencyOf);
  if (slowest === undefined || members.length < 2) return undefined;

  const isSlower = differs(slowest, members, latencyOf);
  // The medians need not differ: a slow leader delays all clients, and any member can cause the
  // slowest 1%.
  const others = members.filter((one) => targetMs > 0 || (one.isLeader && !isSlower));
  for (const member of new Set([slowest, ...others])) {
    const question = questionAbout(member, evidence, targetMs);
    if ((question.band?.latencyMs ?? 0) <= targetMs) continue;

    const limit = findBottleneck({
      ...question,
      members: [ownFigures(member, members, isSlower && member === slowest)],
    });
    if (limit !== undefined) return { ...limit, member: member.name };
  }

  const isFarSlower = differs(slowest, members, latencyOf, sharedCauseFactorMax);
  const isMostlyIdle = () => demandOf(slowest) < sharedCauseDemandMin;
  const countSlowMembers = () => members.filter((one) => differs(one, members, latencyOf)).length;
  const isApart = isFarSlower || (isMostlyIdle() && countSlowMembers() === 1);
  if (!isApart || (latencyOf(slowest) ?? 0) <= targetMs) return undefined;

  const question = { ...questionAbout(slowest, evidence, targetMs), generator: evidence.generator };
  return { ...unexplained(question), member: slowest.name };
}

function questionAbout(member: MemberEvidence, evidence: Evidence, targetMs: number): Question {
  const { name, stages } = member;
  const { band, subject } = chooseBand(stages, latencyOf(member) ?? 0, targetMs);
  return {
    ...evidence,
    stages,
    band,
    subject: `${subject} on ${name}`,
    only: name,
    generator: { cpuShare: 0 },
  };
}

/**
 * Leaves out the figures that the other members share, since they cannot explain a difference.
 *
 * @param isSlower whether its requests are much slower. Only then do its thread's figures count.
 */
function ownFigures(
  member: MemberEvidence,
  members: readonly MemberEvidence[],
  isSlower: boolean,
): MemberEvidence {
  const { name, isLeader, syncMs, syncMsMin, logShare, roundTripMs, clientRoundTripMs, ...thread } =
    member;
  const leader = members.find((one) => one.isLeader)?.name ?? "";
  // A follower's requests go to the leader, and the leader's to a majority.
  const tripOf = (one: MemberEvidence): number =>
    (isLeader ? undefined : one.peerRoundTripsMs?.[leader]) ?? one.roundTripMs ?? 0;

  const hasSlowDisk = measuresDisk(member) && differs(member, members, (one) => one.syncMs);
  return {
    name,
    isLeader,
    ...(isSlower && thread),
    ...(hasSlowDisk && { syncMs, syncMsMin, logShare }),
    ...(differs(member, members, tripOf) && { roundTripMs: tripOf(member) }),
    ...(differs(member, members, (one) => one.clientRoundTripMs) && { clientRoundTripMs }),
  };
}
