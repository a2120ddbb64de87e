// Finds the member that differs from the others, and the events that disrupted a run.
import { minOf } from "../../src/base/collections/extremes.ts";
import { digits, percentText } from "../report/table.ts";
import { type Evidence, maxBy } from "./evidence.ts";
import type { MemberEvidence } from "./explanation.ts";
import { certainlySlowMsMin } from "./rules.ts";

/** A follower's requests normally take up to twice as long as the leader's. */
const differenceFactorMin = 3;
const pauseMsMin = 1_000;

type Figure = (member: MemberEvidence) => number | undefined;

export interface Finding {
  readonly member?: string;
  readonly text: string;
}

const finding = ({ name }: MemberEvidence, text: string): Finding => ({
  member: name,
  text: `${name} ${text}`,
});

export const latencyOf: Figure = ({ stages }) => stages?.median.latencyMs;

/** Whether a member's figure, in milliseconds, is far above that of the best member. */
export function differs(
  member: MemberEvidence,
  members: readonly MemberEvidence[],
  figure: Figure,
  factor = differenceFactorMin,
): boolean {
  const ms = figure(member) ?? 0;
  const bestMs = minOf(members.map((one) => figure(one) ?? Infinity));
  return ms >= factor * bestMs && ms >= bestMs + certainlySlowMsMin;
}

const compared: readonly (readonly [name: string, figure: Figure])[] = [
  ["sync", ({ syncMs }) => syncMs],
  // Between threads, only a link with a delay is measured.
  ["round trip to a majority", ({ roundTripMs = 0 }) => roundTripMs],
  ["round trip to the benchmark", ({ clientRoundTripMs }) => clientRoundTripMs],
  ["median request", latencyOf],
];

/** The first figure in which exactly one member differs, by enough to affect the latency. */
export function describeOutlier({ members, medianMs }: Evidence): string | undefined {
  for (const [name, figure] of compared) {
    const member = maxBy(members, figure);
    const others = members.filter((one) => one !== member);
    const next = maxBy(others, figure);
    if (!member || !next) continue;

    if (differs(member, [next], figure) && (figure(member) ?? 0) >= medianMs / 3) {
      return `${member.name} differs: its ${name} takes ${digits(figure(member))} ms, against at most ${digits(figure(next))} ms on the others.`;
    }
  }
  return undefined;
}

/** Finds an event after which the means of the run do not describe one state of the cluster. */
export function findDisruption({ members, medianMs }: Evidence): Finding | undefined {
  // A throttled member also responds late, but has a cause.
  const isPaused = ({ throttledShare, responseMsMax = 0 }: MemberEvidence): boolean =>
    !throttledShare && responseMsMax >= Math.max(pauseMsMin, 10 * medianMs);
  if (members.length > 1 && members.every((one) => one.isLost || isPaused(one))) {
    return { text: "the benchmark lost contact with all members" };
  }

  const lost = members.find(({ isLost }) => isLost);
  if (lost) return finding(lost, "stopped responding");

  // Stalled commits, the other obstacle, are usually the consequence of another member's fault.
  const blocked = members.find(
    ({ writeObstacle }) => writeObstacle === "disk full" || writeObstacle === "disk stalled",
  );
  if (blocked) return finding(blocked, `reported "${blocked.writeObstacle}"`);

  const paused = members.find(isPaused);
  if (paused) return finding(paused, `did not respond for ${digits(paused.responseMsMax)} ms`);

  // A peer that is not an endpoint has no clients, and may have been down all the time.
  const listLostPeers = ({ disconnectedFrom = [] }: MemberEvidence): readonly string[] =>
    disconnectedFrom.filter((peer) => members.some(({ name }) => name === peer));
  const isolated = maxBy(members, (member) => listLostPeers(member).length);
  if (isolated === undefined || listLostPeers(isolated).length === 0) return undefined;
  return finding(isolated, `was disconnected from ${listLostPeers(isolated).join(" and ")}`);
}

export function findLeaderChange({ members }: Evidence): Finding | undefined {
  const former = members.find(({ hasLostLeadership }) => hasLostLeadership);
  return former && finding(former, "lost the leadership");
}

/** Even a few failures count, because each may have held a client until its timeout. */
export function describeFailure({ failedShare, hasStalled }: Evidence): string | undefined {
  if (failedShare === 0) return hasStalled ? "the run stalled" : undefined;
  return `${failedShare < 0.01 ? "some" : percentText(failedShare)} of the operations failed`;
}
