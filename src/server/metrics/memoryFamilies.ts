// Metrics for the memory budget: its size, its accounts and their use.
import type { MemberNumbers } from "../../member/numbers.ts";
import type { ClientMemory } from "../../protocol/http2/clientMemory.ts";
import type { MetricsText } from "./text.ts";

type Share = readonly [name: string, usedBytes: number, limitBytes: number];

export function writeMemory(
  text: MetricsText,
  { memory, memoryLimits, memoryBudget: budget }: MemberNumbers,
  clients: ClientMemory | undefined,
): void {
  const name = "quorlet_memory_budget_bytes";
  text.family(name, "gauge", "The memory that this member may use, and what determines it.");
  text.sample(name, [["source", budget.source]], budget.bytes);
  const shares: readonly Share[] = [
    ["index", memory.indexBytes, memoryLimits.indexBytes],
    ["watchers", memory.watcherBytes, memoryLimits.watcherBytes],
    ["queued_writes", memory.queuedWriteBytes, memoryLimits.queuedWriteBytes],
    ["unwritten_rows", memory.storeBacklogBytes, memoryLimits.storeBacklogBytes],
    ...(clients === undefined ? [] : sharesOf(clients)),
  ];
  text.family("quorlet_memory_used_bytes", "gauge", "Use of each account of the memory budget.");
  for (const [share, used] of shares)
    text.sample("quorlet_memory_used_bytes", [["share", share]], used);
  text.family(
    "quorlet_memory_limit_bytes",
    "gauge",
    "Present limit of each account of the memory budget.",
  );
  for (const [share, , limit] of shares)
    text.sample("quorlet_memory_limit_bytes", [["share", share]], limit);
  const wait = "quorlet_memory_response_wait_seconds";
  text.family(
    wait,
    "gauge",
    "For how long a client has waited for the memory of other clients' unread responses.",
  );
  text.sample(wait, [], (clients?.responses.longestWaitMs ?? 0) / 1000);
}

const sharesOf = ({ unfinishedRequests, openCalls, responses }: ClientMemory): readonly Share[] => [
  ["unfinished_requests", unfinishedRequests.used, unfinishedRequests.usedMax],
  ["unread_responses", responses.budget.used, responses.budget.usedMax],
  ["open_calls", openCalls.used, openCalls.usedMax],
];
