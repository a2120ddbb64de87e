// Metrics for the memory budget: its size, its shares and their use.
import type { MemoryBudget } from "../../base/memoryBudget.ts";
import type { MemberNumbers } from "../../member/numbers.ts";
import type { ClientMemory } from "../../protocol/http2/clientMemory.ts";
import { inFlightFactor } from "../../protocol/http2/responseQueue.ts";
import type { MetricsText } from "./text.ts";

type Share = readonly [name: string, usedBytes: number, limitBytes: number];

export function writeMemory(
  text: MetricsText,
  budget: MemoryBudget,
  { memory, memoryLimits }: MemberNumbers,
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
  text.family("quorlet_memory_used_bytes", "gauge", "Use of each share of the memory budget.");
  for (const [share, used] of shares)
    text.sample("quorlet_memory_used_bytes", [["share", share]], used);
  text.family("quorlet_memory_limit_bytes", "gauge", "Size of each share of the memory budget.");
  for (const [share, , limit] of shares)
    text.sample("quorlet_memory_limit_bytes", [["share", share]], limit);
}

/** Open calls are counted only if they have a limit. */
const sharesOf = ({ held, calls, responses, limits }: ClientMemory): readonly Share[] => [
  ["unfinished_requests", held.used, limits.heldBytesServerMax],
  ["unread_responses", responses.budget.used, inFlightFactor * limits.queuedBytesServerMax],
  ...(calls === undefined ? [] : [["open_calls", calls.used, limits.callBytesServerMax] as const]),
];
