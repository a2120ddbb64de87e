// Converts etcd's settings for automatic compaction to the rule that a member follows.

import { parseDuration } from "../../base/duration.ts";
import type { AutoCompaction } from "../../member/store/autoCompactor.ts";
import { ConfigError } from "./configError.ts";

const hourMs = 3_600_000;
const nsPerMs = 1_000_000;

export interface AutoCompactionTexts {
  readonly mode: string;
  readonly retention: string;
}

/** Description of a valid retention, for error messages. */
export const retentionWanted =
  "a number of hours, or a duration such as 30m; with the mode revision a number of revisions";

/**
 * A plain number counts hours or revisions. As in etcd, a duration in revision mode means the
 * number of its nanoseconds, and thus all history.
 *
 * @returns undefined if all history is kept.
 * @throws {ConfigError} if the mode is unknown, or the error from `refuse` if the retention is
 * invalid.
 */
export function autoCompactionOf(
  { mode, retention }: AutoCompactionTexts,
  refuse: () => ConfigError,
): AutoCompaction | undefined {
  if (mode !== "periodic" && mode !== "revision") {
    throw new ConfigError(`unknown auto-compaction-mode "${mode}"`);
  }
  const count = /^\+?\d+$/.test(retention) ? Number(retention) : undefined;
  const ms = count === undefined ? parseDuration(retention) : count * hourMs;
  if (ms === undefined || ms < 0 || !Number.isSafeInteger(count ?? 0)) throw refuse();
  if (ms === 0) return undefined;
  return mode === "periodic"
    ? { mode, periodMs: ms }
    : { mode, revisions: count ?? Math.round(ms * nsPerMs) };
}
