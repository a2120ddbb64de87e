// Defects in the times of revisions. Only those that few ordinary seeds find have a focus.
import type { Mutant } from "./mutant.ts";
import { restartsWithLongHistory } from "./singleMemberFocuses.ts";

const trap = "revision times";
const file = "src/state/apply/spanSeries.ts";

export const timeMutants: readonly Mutant[] = [
  {
    name: "a leader writes only one timestamp",
    trap,
    file: "src/raft/leader.ts",
    find: `!isCoveredBy(leadership.timestampMs, timeMs)`,
    replace: `leadership.timestampMs < 0`,
  },
  {
    name: "a lookup ignores times that run backwards",
    trap,
    file: "src/state/apply/revisionTimes.ts",
    find: `  if (conflict !== undefined) return conflict;\n`,
    replace: ``,
  },
  {
    name: "a clock that was far ahead blocks later lookups",
    trap,
    file: "src/state/apply/revisionTimes.ts",
    find: `sorted("after").filter((span) => !isFuture(span))`,
    replace: `sorted("after")`,
  },
  {
    name: "writes of a leader with a slow clock get the previous time",
    trap,
    file,
    find: ` && timeMs >= newestMs - clockSkewMsMax`,
    replace: ``,
  },
  {
    name: "a restart forgets the current timestamp",
    trap,
    file,
    find: `=== store.savedApplied.index)`,
    replace: `=== -1)`,
  },
  {
    name: "a packed row omits a span",
    trap,
    file,
    find: `this.#stageRow(from, packedSpans)`,
    replace: `this.#stageRow(from, packedSpans - 1)`,
    focus: restartsWithLongHistory,
  },
  {
    name: "a compaction removes the time of its own revision",
    trap,
    file,
    find: `this.#store.compactedRevision - 1`,
    replace: `this.#store.compactedRevision`,
  },
];
