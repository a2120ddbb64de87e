// The page with the limits that a member derives from its memory budget.
import {
  computeMemoryLimits,
  type MemoryLimits,
  noMemoryUse,
} from "../../src/base/memory/memoryLimits.ts";
import { defaultRequestLimits, largeMessagesBytes } from "../../src/base/requestLimits.ts";

const mib = 2 ** 20;
const budgetsMib = { "256 MiB": 256, "1 GiB": 1_024, "8 GiB": 8_192 };
const bytesMin = largeMessagesBytes(defaultRequestLimits);

const size = (bytes: number): string =>
  bytes < mib ? `${Math.floor(bytes / 1024)} KiB` : `${count(Math.floor(bytes / mib))} MiB`;
const count = (value: number): string => value.toLocaleString("en-US");

const rows: Readonly<Record<string, (limits: MemoryLimits) => string>> = {
  "Keys, their history and leases": (limits) => size(limits.indexBytes),
  "Users, roles and permissions": (limits) => size(limits.authBytes),
  "Guarantee of each borrowing account": (limits) => size(limits.guaranteedBytes),
  Watchers: (limits) => size(limits.watcherBytes),
  "Open calls": (limits) => size(limits.callBytes),
  "Unfinished requests": (limits) => size(limits.unfinishedRequestBytes),
  "Unread responses": (limits) => size(limits.responseBytes),
  "Applied writes that are not in the store": (limits) =>
    size(Math.max(bytesMin, limits.storeBacklogBytes)),
  "One sorted range, or one list about leases": (limits) => size(limits.bufferedResponseBytes),
  "Queued writes": (limits) => size(limits.queuedWriteBytes),
  Connections: (limits) => count(limits.connections),
  "Connections with TLS": (limits) => count(limits.tlsConnections),
  "Waiting logins": (limits) => count(limits.waitingLogins),
  "Unanswered reads; queued writes; waiting lease requests": (limits) =>
    count(limits.waitingRequests),
  "Headers of an HTTP/1.1 request": (limits) => size(limits.headerBytes),
};

function cell(budgetMib: number, text: (limits: MemoryLimits) => string): string {
  // V8's default heap limit.
  const budget = { bytes: budgetMib * mib, heapBytes: Math.max(256, budgetMib / 2) * mib };
  const empty = computeMemoryLimits(budget);
  const full = computeMemoryLimits(budget, { ...noMemoryUse, indexBytes: empty.indexBytes });
  return [...new Set([text(full), text(empty)])].join(" to ");
}

export function capacityReference(): string {
  const lines = Object.entries(rows).map(([name, text]) => [
    name,
    ...Object.values(budgetsMib).map((budgetMib) => cell(budgetMib, text)),
  ]);
  const table = [["Budget", ...Object.keys(budgetsMib)], ["---", "--:", "--:", "--:"], ...lines];
  return `# Capacity

This page is generated from the code that divides the [memory budget](limits.md#memory-budget). A
range gives the limit with a full and with an empty index of keys, while no other account borrows.
[Sizing](performance.md#sizing) gives the memory of a key.

${table.map((cells) => `| ${cells.join(" | ")} |\n`).join("")}`;
}
