// The cells of the table that fail because of known defects. They are shown as known failures, and
// do not count as passed. Remove an entry with the change that repairs it.
import type { BudgetName } from "./memoryLimit.ts";
import type { ExpectedCells } from "./report.ts";

export interface KnownFailure extends ExpectedCells {
  readonly budgets: readonly BudgetName[];
}

const small = ["256MiB"] as const;
const large = ["4GiB"] as const;
const both = [...small, ...large] as const;

/** Some cells fail only on a slow machine. */
export const knownFailures: readonly KnownFailure[] = [
  {
    row: "many-lists",
    budgets: small,
    cells: ["watcher", "view", "compact"],
    cause: "watch events and compaction wait for other clients' large responses",
  },
  {
    row: "slow-sorted-list",
    budgets: small,
    cells: ["lister", "watcher", "view", "backup", "compact"],
    cause: "a sorted list holds its revision and the memory for responses until it has been read",
  },
  {
    row: "paused-readers",
    budgets: small,
    cells: ["compact", "own"],
    cause: "a paused reader holds its revision, so compaction waits for it",
  },
  {
    row: "stalled-sockets",
    budgets: small,
    cells: ["members"],
    cause: "the budget does not count the buffers of sockets",
  },
  {
    row: "unread-json",
    budgets: small,
    cells: ["compact", "members"],
    cause: "paused readers hold their revision, and the budget does not count sockets",
  },
  {
    row: "unread-json",
    budgets: large,
    cells: ["members"],
    cause: "with ample memory, unread JSON responses have no shared limit",
  },
  {
    row: "changed-memory-limit",
    budgets: both,
    cells: ["own"],
    cause: "a member reads its limit only at its start",
  },
];
