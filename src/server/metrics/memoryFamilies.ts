// Metrics for the memory budget: its size, its accounts and their use.
import type { MemberNumbers } from "../../member/numbers.ts";
import type { ClientMemory } from "../../protocol/memory/clientMemory.ts";
import type { MetricsText, Series } from "../../telemetry/metricsText.ts";

type Share = readonly [name: string, usedBytes: number, limitBytes: number];

export function writeMemory(
  text: MetricsText,
  { memory, memoryLimits, memoryBudget: budget }: MemberNumbers,
  clients: ClientMemory | undefined,
): void {
  const help = "The memory that this member may use, and what determines it.";
  text.gauge("quorlet_memory_budget_bytes", help, budget.bytes, { source: budget.source });

  const shares: Share[] = [
    ["index", memory.indexBytes, memoryLimits.indexBytes],
    ["watchers", memory.watcherBytes, memoryLimits.watcherBytes],
    ["queued_writes", memory.queuedWriteBytes, memoryLimits.queuedWriteBytes],
    ["unwritten_rows", memory.storeBacklogBytes, memoryLimits.storeBacklogBytes],
  ];
  if (clients !== undefined) shares.push(...clientShares(clients));

  const used = shares.map(([share, bytes]): Series => [{ share }, bytes]);
  text.gauges("quorlet_memory_used_bytes", "Use of each account of the memory budget.", used);
  text.gauges(
    "quorlet_memory_limit_bytes",
    "Present limit of each account of the memory budget.",
    shares.map(([share, , bytes]) => [{ share }, bytes]),
  );

  text.gauge(
    "quorlet_memory_response_wait_seconds",
    "For how long a client has waited for the memory of other clients' unread responses.",
    (clients?.responses.longestWaitMs ?? 0) / 1000,
  );
}

const clientShares = ({
  unfinishedRequests,
  openCalls,
  responses,
}: ClientMemory): readonly Share[] => [
  ["unfinished_requests", unfinishedRequests.used, unfinishedRequests.usedMax],
  ["unread_responses", responses.budget.used, responses.budget.usedMax],
  ["open_calls", openCalls.used, openCalls.usedMax],
];
