// A usage scan counts exactly the history from its compaction to its revision.
import type { UsageCounts, UsageLists } from "../../protocol/usage/report.ts";
import type { History } from "./history.ts";
import { check } from "./violation.ts";

const name = "usage";

export interface ScanResult extends UsageLists {
  readonly revision: number;
  /** The member's compacted revision when the scan began. */
  readonly compacted: number;
}

export function checkUsage(result: ScanResult, history: History): void {
  const { revision, total, prefixes, largestKeys, mostRewrittenKeys } = result;
  const counts = countsByKey(result, history);
  const expect = (subject: string, found: UsageCounts, has: (key: string) => boolean): void => {
    for (const field of ["keys", "liveBytes", "historyBytes", "revisions"] as const) {
      let sum = 0;
      for (const [key, keyCounts] of counts) {
        if (has(key)) sum += keyCounts[field];
      }
      check(
        found[field] === sum,
        name,
        () => `a scan at ${revision} reports ${field} ${found[field]} for ${subject}, not ${sum}`,
      );
    }
  };

  expect("all keys", total, () => true);
  for (const prefix of prefixes) expect(prefix.name, prefix, (key) => key.startsWith(prefix.name));
  for (const listed of [...largestKeys, ...mostRewrittenKeys]) {
    expect(listed.name, listed, (key) => key === listed.name);
  }
}

/** Replays the history, starting with the keys that existed at the compacted revision. */
export function countsByKey(
  { revision, compacted }: Pick<ScanResult, "revision" | "compacted">,
  history: History,
): ReadonlyMap<string, UsageCounts> {
  const counts = new Map<string, UsageCounts>();
  const add = (key: string, value: string | undefined): void => {
    const { liveBytes = 0, historyBytes = 0, revisions = 0 } = counts.get(key) ?? {};
    const isDeletion = value === undefined;
    counts.set(key, {
      keys: isDeletion ? 0 : 1,
      liveBytes: isDeletion ? 0 : key.length + value.length,
      historyBytes: historyBytes + liveBytes + (isDeletion ? key.length : 0),
      revisions: revisions + 1,
    });
  };

  for (const key of history.liveKeys({ from: "", to: "\xff", revision: compacted })) {
    add(key, history.at(key, compacted)?.value);
  }
  for (let at = compacted + 1; at <= revision; at++) {
    for (const { key, state } of history.changesOf(at)) add(key, state?.value);
  }
  return counts;
}
