// Metrics about members whose history or state differs (member/agreement).
import type { MemberNumbers } from "../../member/numbers.ts";
import { byMember, type MetricsText, type Series } from "../../telemetry/metricsText.ts";

type Numbers = Pick<MemberNumbers, "conflict" | "historyDifferences" | "stateComparisons"> & {
  readonly status: Pick<MemberNumbers["status"], "isolationReason">;
};

export function writeAgreement(text: MetricsText, numbers: Numbers): void {
  const comparisons = byMember("peer", numbers.stateComparisons);

  text.gauge(
    "quorlet_history_isolated",
    "1 if the member serves no data, because its history differs from that of the cluster.",
    Number(numbers.status.isolationReason !== undefined),
  );
  text.gauge(
    "quorlet_history_conflict",
    "1 if this member and another history of its cluster both accept writes.",
    Number(numbers.conflict.length > 0),
  );
  text.gauges(
    "quorlet_history_conflict_revision",
    "Present during a conflict: the revision of each side, or 0 if it is unknown.",
    numbers.conflict.map(({ historyId, origin = "", members, revision = 0 }, position): Series => {
      const side = position === 0 ? "own" : "other";
      return [{ side, history: historyId, origin, members }, revision];
    }),
  );
  text.gauges(
    "quorlet_history_conflict_member_info",
    "Present during a conflict: each member that is known to run on a side.",
    numbers.conflict.flatMap(({ historyId, members, running = [] }) =>
      running.map(({ name, url }): Series => [{ history: historyId, members, name, url }, 1]),
    ),
  );
  text.gauges(
    "quorlet_peer_history_difference_index",
    "Present while the history of a peer differs: the lowest log index that is known to differ, or 0 if they differ since a restore.",
    byMember("peer", numbers.historyDifferences).map(([labels, { index }]) => [labels, index]),
  );

  text.gauges(
    "quorlet_peer_state_differs",
    "1 if this part of a peer's state differed at the last comparison. Absent before the first.",
    comparisons.flatMap(([labels, { differs }]) =>
      [...differs].map(([part, value]): Series => [{ ...labels, part }, Number(value)]),
    ),
  );
  text.gauges(
    "quorlet_peer_state_uncompared",
    "Present while the comparison with a peer is incomplete: it is pending, omits the values because of the store's size, or the peer's release is too old.",
    comparisons.flatMap(([labels, { uncompared }]): Series[] =>
      uncompared === undefined ? [] : [[{ ...labels, reason: uncompared }, 1]],
    ),
  );
}
