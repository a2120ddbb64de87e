// Defects in settings and the quotas of prefixes. Ordinary seeds must find them, so none has a
// focus.
import type { Mutant } from "./mutant.ts";

const trap = "own";

export const quotaMutants: readonly Mutant[] = [
  {
    name: "the use of quotas is not saved",
    trap,
    file: "src/state/apply/applier.ts",
    find: `    this.config.stageUse();\n`,
    replace: ``,
  },
  {
    name: "a compaction does not cause a count of the quotas",
    trap,
    file: "src/state/mvcc/compaction.ts",
    find: `    this.#state.quotas.onCompacted();\n`,
    replace: ``,
  },
  {
    name: "a count is applied to a quota that has changed since it began",
    trap,
    file: "src/state/config/quotaCounts.ts",
    find: ` || quota.countedEpoch !== count.countedEpoch`,
    replace: ``,
  },
  {
    name: "a large deletion is not counted against a quota",
    trap,
    file: "src/state/mvcc/writeTxn.ts",
    find: `    if (!state.quotas.isEmpty) state.quotas.onLongDelete(slots);\n`,
    replace: ``,
  },
  {
    name: "transactions ignore quotas",
    trap,
    file: "src/state/apply/txn.ts",
    find: `puts.length === 0 ? undefined`,
    replace: `puts.length >= 0 ? undefined`,
  },
  {
    name: "an early compaction ignores the minimum retention",
    trap,
    file: "src/member/space/compactionPolicy.ts",
    find: `Math.min(Math.max(partEnd, demand.revisionMin), allowedRevision)`,
    replace: `Math.max(partEnd, demand.revisionMin)`,
  },
  {
    name: "the feature level is not saved",
    trap,
    file: "src/state/mvcc/store.ts",
    find: `      featureLevel: this.#featureLevel,\n`,
    replace: `      featureLevel: 0,\n`,
  },
];
