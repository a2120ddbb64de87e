// Reports a cluster that never compacts its history, and so will reach a limit.

import { maxOf } from "../../base/collections/extremes.ts";
import { sizeText } from "../../base/text/sizeText.ts";
import { roughText } from "../../base/time/remainingTime.ts";
import { newClusterRetentionMin } from "../../member/settings.ts";
import { limitTexts, spaceLimitNames } from "../../member/space/spaceLimits.ts";
import type { MetricValues } from "../metrics/metricValues.ts";
import { hasRetentionMin } from "../metrics/retentionMin.ts";
import type { CommandText } from "../text/commandText.ts";
import type { Problem } from "./comparison.ts";
import type { HistoryState, MemberState, Members } from "./memberState.ts";
import { see } from "./runbooks.ts";

const warningSec = 7 * 86_400;

/** @returns undefined if the member makes no forecasts, as with etcd. */
export function parseHistoryState(values: MetricValues): HistoryState | undefined {
  const uncompactedSec = values.get("quorlet_uncompacted_seconds");
  if (uncompactedSec === undefined) return undefined;

  const forecasts = spaceLimitNames.flatMap((limit) => {
    const bytes = values.get(`quorlet_space_limit_bytes{limit="${limit}"}`);
    const secondsLeft = values.get(`quorlet_space_reached_seconds{limit="${limit}"}`) ?? Infinity;
    return bytes !== undefined && Number.isFinite(secondsLeft) ? { limit, bytes, secondsLeft } : [];
  });
  const wasCompacted = (values.get("etcd_debugging_mvcc_compact_revision") ?? 0) > 0;
  return {
    hasRetentionMin: hasRetentionMin(values),
    ...(wasCompacted && { uncompactedSec }),
    forecasts,
  };
}

function compactsAutomatically({ status }: MemberState): boolean {
  const retention = status?.settings?.["auto-compaction-retention"] ?? "0";
  return retention !== "0" || status?.history?.hasRetentionMin === true;
}

/** @returns 0 if the cluster compacts automatically or may do so, and Infinity if it never has. */
function findUncompactedSec(members: Members): number {
  if (members.some(compactsAutomatically)) return 0;

  const states = members.flatMap(({ status }) => status?.history ?? []);
  const known = states.flatMap(({ uncompactedSec }) => uncompactedSec ?? []);
  return states.length > 0 && known.length === 0 ? Infinity : maxOf([0, ...known]);
}

type MemberForecast = HistoryState["forecasts"][number] & { readonly name: string };

function findOverdueLimit(members: Members): MemberForecast | undefined {
  const [first] = members
    .flatMap(({ name, status }) =>
      (status?.history?.forecasts ?? []).map((one) => ({ name, ...one })),
    )
    .sort((a, b) => a.secondsLeft - b.secondsLeft);
  // A client that has compacted more recently than that may do so again in time.
  const secondsMax = Math.min(warningSec, findUncompactedSec(members));
  return first !== undefined && first.secondsLeft < secondsMax ? first : undefined;
}

const describeFix = (commandText: CommandText): string =>
  `"${commandText("config set", "retention-min", newClusterRetentionMin)}" lets the cluster discard history that is older than ${newClusterRetentionMin} when space is short.`;

export function* historyProblems(members: Members, commandText: CommandText): Generator<Problem> {
  const overdue = findOverdueLimit(members);
  if (overdue === undefined) return;

  const { name, limit, bytes, secondsLeft } = overdue;
  const subject = `${limitTexts[limit]} (${sizeText(bytes)})`;
  const forecast =
    secondsLeft === 0
      ? `${name} has reached ${subject}.`
      : `At the rate of the last minutes, ${name} reaches ${subject} in about ${roughText(1_000 * secondsLeft)}.`;
  yield {
    problem: `The cluster does not compact its history automatically. ${forecast}`,
    remedy: `${describeFix(commandText)} ${see("freeSpace")}`,
  };
}

/** The same advice while no limit is near. */
export function historyNotes(members: Members, commandText: CommandText): readonly string[] {
  if (findUncompactedSec(members) < warningSec || findOverdueLimit(members)) return [];
  return [
    "Automatic compaction is off, so every write adds to the history.",
    describeFix(commandText),
  ];
}
