// Formats a diagnosis for a terminal of 80 columns.

import type { Problem } from "../../admin/doctor/comparison.ts";
import { computeLag, computeSkewMs, type Diagnosis } from "../../admin/doctor/diagnosis.ts";
import type { Skipped } from "../../admin/doctor/inquiry.ts";
import type { Link, MemberState, Members } from "../../admin/doctor/memberState.ts";
import type { Tolerance } from "../../admin/doctor/quorum.ts";
import { operationText } from "../../admin/metrics/operations.ts";
import { alignedLines } from "../../admin/text/columns.ts";
import { escapeControls } from "../../base/text/controlCharacters.ts";
import { wrap } from "../../commandLine/flags/helpLayout.ts";

const nameWidthMax = 16;
/** A wider matrix continues in another block. */
const matrixColumnsMax = 3;

export function reportLines(
  diagnosis: Diagnosis,
  paragraphs: readonly (readonly string[])[] = [],
  skipped: readonly Skipped[] = [],
): readonly string[] {
  const { members, problems } = diagnosis;
  const lines = memberTable(members);
  for (let at = 0; members.length > 1 && at < members.length; at += matrixColumnsMax) {
    const peers = members.slice(at, at + matrixColumnsMax);
    const rows = members.map((from) => [
      formatName(from),
      ...peers.map(({ id }) => linkText(from.status?.links[id])),
    ]);
    lines.push("", ...alignedLines([["FROM \\ TO", ...peers.map(formatName)], ...rows]));
  }

  const running = members.flatMap((member) => operationLines(member, members));
  if (running.length > 0) lines.push("", ...running);

  const historyIds = new Set(members.flatMap(({ status }) => status?.historyId ?? []));
  if (historyIds.size === 1) {
    lines.push("", `History ID: ${escapeControls([...historyIds].join())}`);
  }

  lines.push(...toleranceLines(diagnosis));
  if (skipped.length > 0) {
    lines.push("This result is incomplete, because some checks could not be made.");
  } else if (problems.length === 0) {
    lines.push("No problems found.");
  }
  return [...lines, ...skippedLines(skipped), ...problemLines(problems, ...paragraphs)];
}

/** A missing quorum is listed among the problems instead. */
function toleranceLines(tolerance: Tolerance): readonly string[] {
  const { hasQuorum, failuresTolerated, mayTolerateMore } = tolerance;
  if (failuresTolerated < 0) return [];
  if (hasQuorum === "unknown") {
    return ["", "The cluster has a leader, but it is unknown how many voters are available."];
  }

  const noun = failuresTolerated === 1 ? "failure" : "failures";
  const claim = `The cluster can survive ${failuresTolerated} more voter ${noun}`;
  if (!mayTolerateMore) return ["", `${claim}.`];
  return ["", `${claim}, as far as doctor could check.`, "Whether it can survive more is unknown."];
}

/** Members that lack the same checks for the same reason are listed together. */
export function skippedLines(skipped: readonly Skipped[]): readonly string[] {
  return skipped.flatMap((one) => {
    const same = skipped.filter(
      ({ checks, reason }) => checks === one.checks && reason === one.reason,
    );
    // The first entry of each group prints the lines for all of it.
    if (same[0] !== one) return [];

    const names = same.flatMap(({ member }) => member ?? []).join(", ");
    const sentence = (text: string): string => wrap(escapeControls(`${text}.`), 9);
    const subject = names ? `${one.checks} (on ${names})` : one.checks;
    return ["", `Skipped: ${sentence(subject)}`, `Reason:  ${sentence(one.reason)}`];
  });
}

export function memberTable(members: Members): string[] {
  const head = ["MEMBER", "ROLE", "VERSION", "DISK", "LAG", "SKEW", "CERT", "QUOTA"];
  return alignedLines([head, ...members.map((member) => memberRow(member, members))]);
}

/** @param paragraphs the notes, in groups. */
export function problemLines(
  problems: readonly Problem[],
  ...paragraphs: readonly (readonly string[])[]
): readonly string[] {
  const lines: string[] = [];
  for (const { problem, remedy } of problems) {
    lines.push(
      "",
      `Problem: ${wrap(escapeControls(problem), 9)}`,
      `Remedy:  ${wrapRemedy(remedy)}`,
    );
  }
  for (const notes of paragraphs) {
    if (notes.length > 0) lines.push("", `Note:    ${wrapRemedy(notes.join(" "))}`);
  }
  return lines;
}

const activities = new Map([
  ["compaction", "is compacting"],
  ["defragment", "is defragmenting"],
  ["snapshot_save", "is sending a snapshot file"],
  ["snapshot_send", "is receiving a snapshot"],
]);

/** The sender of a snapshot reports its progress, but the receiver is the one that waits. */
function operationLines(member: MemberState, members: Members): readonly string[] {
  return (member.status?.operations ?? []).map((operation) => {
    const { kind, peer } = operation;
    const subject = peer === undefined ? member : members.find(({ id }) => id === peer);
    const name = subject ? formatName(subject) : peer;
    const activity = activities.get(kind) ?? `is running ${kind}`;
    return `${name} ${activity}: ${operationText(operation)}.`;
  });
}

/** A command stays on one line, so that it can be copied. */
function wrapRemedy(remedy: string): string {
  // NUL stands for the spaces of a command while the text is wrapped.
  const joined = escapeControls(remedy).replace(/"(npx )?quorlet [^"]*"/g, (text) =>
    text.replaceAll(" ", "\0"),
  );
  return wrap(joined, 9).replaceAll("\0", " ");
}

function memberRow(member: MemberState, members: Members): readonly string[] {
  const { status, isArbiter } = member;
  if (member.isWaiting) return [formatName(member), "waiting"];
  if (status === undefined) return [formatName(member), isArbiter ? "arbiter" : "unknown"];

  const { clientCertificateDays = Infinity, peerCertificateDays = Infinity } = status;
  return [
    formatName(member),
    describeRole(member),
    status.lacksMetrics ? "-" : escapeControls(status.version),
    formatDuration(status.syncMs),
    `${computeLag(status, members)}`,
    formatDuration(computeSkewMs(status, members)),
    formatRounded(Math.min(clientCertificateDays, peerCertificateDays), "d"),
    formatRounded(status.quotaPercent ?? Number.NaN, "%"),
  ];
}

function describeRole({ id, status, isLearner, isArbiter }: MemberState): string {
  if (status?.agreement?.isIsolated) return "isolated";
  if (isLearner) return "learner";
  if (status?.leader === id) return "leader";
  return isArbiter ? "arbiter" : "follower";
}

/** Host names often differ only at one end, so both ends are kept. */
function formatName({ name }: MemberState): string {
  const text = escapeControls(name);
  return text.length > nameWidthMax ? `${text.slice(0, nameWidthMax - 6)}…${text.slice(-5)}` : text;
}

function linkText(link: Link | undefined): string {
  return link?.roundTripMs === undefined
    ? (link?.state ?? "-")
    : `${link.state} ${formatDuration(link.roundTripMs)}`;
}

function formatDuration(ms = Number.NaN): string {
  if (ms > 0 && ms < 10) return `${ms.toFixed(1)}ms`;
  return ms < 10_000 ? formatRounded(ms, "ms") : formatRounded(ms / 1_000, "s");
}

const formatRounded = (value: number, unit: string): string =>
  Number.isFinite(value) ? `${Math.round(value)}${unit}` : "-";
