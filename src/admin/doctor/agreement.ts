// Reports members whose history or state differs, based on the members' own comparisons.
import { escapeControls } from "../../base/text/controlCharacters.ts";
import {
  differenceSentences,
  type PeerDifference,
  runbookText,
  standByRemedy,
  standByText,
  uncomparedReasons,
} from "../../protocol/agreementText.ts";
import {
  conflictRemedy,
  describeConflict,
  historyOrigins,
  type ServingHistory,
} from "../../protocol/historyConflict.ts";
import { labelValue } from "../metrics/metricValues.ts";
import type { CommandText } from "../text/commandText.ts";
import type { Problem } from "./comparison.ts";
import type { Agreement, MemberState, Members } from "./memberState.ts";

/** @returns undefined for etcd. */
export function parseAgreement(metrics: string): Agreement | undefined {
  const [, isolated] = /^quorlet_history_isolated (\d)$/m.exec(metrics) ?? [];
  if (isolated === undefined) return undefined;

  const series = (pattern: RegExp): readonly (readonly [peer: string, value: string])[] =>
    [...metrics.matchAll(pattern)].map(([, peer = "", value = ""]) => [peer, value]);
  const histories = series(/^quorlet_peer_history_difference_index\{peer="(\w+)"\} (\S+)$/gm);
  const states = series(/^quorlet_peer_state_differs\{peer="(\w+)",part="(\w+)"\} 1$/gm);
  const uncompared = series(/^quorlet_peer_state_uncompared\{peer="(\w+)",reason="(\w+)"\} 1$/gm);

  const differences: readonly PeerDifference[] = [
    ...histories.map(([peer, index]) => ({ peer, index: Number(index) })),
    ...states.map(([peer, part]) => ({ peer, part })),
  ];
  const conflict = parseConflict(metrics);
  return {
    isIsolated: isolated === "1",
    differences,
    uncompared: Object.fromEntries(uncompared),
    ...(conflict.length > 0 && { conflict }),
  };
}

function parseConflict(metrics: string): readonly ServingHistory[] {
  const lines = metrics.matchAll(
    /^quorlet_history_conflict_revision\{side="\w+",history="(\w*)",origin="(\w*)",members="([^\n]*)"\} (\S+)$/gm,
  );
  const running = [
    ...metrics.matchAll(
      /^quorlet_history_conflict_member_info\{history="(\w*)",members="(.*)",name="(.*)",url="(.*)"\} 1$/gm,
    ),
  ];

  return [...lines].map(([, historyId = "", origin, members = "", revision]) => ({
    members: labelValue(members),
    running: running
      .filter((series) => series[1] === historyId && series[2] === members)
      .map(([, , , name = "", url = ""]) => ({ name: labelValue(name), url: labelValue(url) })),
    historyId,
    origin: historyOrigins.find((one) => one === origin),
    revision: Number(revision) || undefined,
  }));
}

/** A member that cannot be asked has another history if a member with a leader says so. */
export function hasOtherHistory({ id, status }: MemberState, members: Members): boolean {
  if (status?.agreement !== undefined) return status.agreement.isIsolated;
  return members.some(
    ({ status: other }) =>
      other?.leader !== "0" &&
      other?.agreement?.differences.some(({ peer, index }) => peer === id && index !== undefined),
  );
}

export function agreementProblems(members: Members): readonly Problem[] {
  const reports = members.map(({ id, name, status }) => ({ id, name, ...status?.agreement }));
  const problems: Problem[] = [];

  const conflict = describeConflict(reports.flatMap((report) => report.conflict ?? []));
  if (conflict !== undefined) problems.push({ problem: conflict, remedy: `${conflictRemedy}.` });

  for (const text of members.flatMap(({ status }) => status?.errors ?? [])) {
    if (text.includes(standByText)) {
      problems.push({ problem: `${text}.`, remedy: `${standByRemedy}.` });
    }
  }

  const remedy = `Save a snapshot of each side before you replace a member, because either may have the only copy of some writes. Follow ${runbookText}.`;
  for (const problem of differenceSentences(reports)) problems.push({ problem, remedy });
  return problems;
}

/** Whether members that have a leader are still comparing their states. */
export const isComparing = (members: Members): boolean => uncompared(members, "pending").length > 0;

export function agreementNotes(members: Members, commandText: CommandText): readonly string[] {
  const notes = Object.entries(uncomparedReasons).flatMap(([reason, text]) => {
    const names = escapeControls(uncompared(members, reason).join(", "));
    const subject = reason === "size" ? "values" : "data";
    return names === "" ? [] : `The ${subject} of ${names} were not compared, because ${text}.`;
  });

  const command = commandText("endpoint hashkv", "--cluster");
  return notes.length === 0 ? [] : [...notes, `To compare all keys and values, run "${command}".`];
}

/**
 * Names the members whose comparison is incomplete. It omits those without a leader, which are
 * reported as problems anyway.
 */
function uncompared(members: Members, reason: string): readonly string[] {
  const working = members.filter(
    ({ status }) => status && status.leader !== "0" && !status.lacksMetrics,
  );
  const uncomparedReason = ({ status }: MemberState, { id }: MemberState): string | undefined =>
    status?.agreement === undefined ? "release" : status.agreement.uncompared[id];

  return working
    .filter((a) =>
      working.some(
        (b) => a !== b && [uncomparedReason(a, b), uncomparedReason(b, a)].includes(reason),
      ),
    )
    .map(({ name }) => name);
}
