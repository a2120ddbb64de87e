// Defects in the history ID and the completion of a restore. Ordinary seeds must find them.
import type { Mutant } from "./mutant.ts";

const trap = "history ID";

export const historyIdMutants: readonly Mutant[] = [
  {
    name: "a later leader replaces the history ID",
    trap,
    file: "src/state/apply/originRecords/historyId.ts",
    find: `middleRank - Math.min(`,
    replace: `middleRank + Math.min(`,
  },
  {
    name: "a restart forgets the history ID",
    trap,
    file: "src/state/apply/applier.ts",
    find: `"origin");\n    this.#historyIds = historyIdsAmong(this.#origins.all());\n`,
    replace: `"origin");\n`,
  },
  {
    name: "a raised revision leaves a gap in the recent rows",
    trap,
    file: "src/state/mvcc/store.ts",
    find: `    state.rows.recent.skipTo(revision + 1);\n`,
    replace: ``,
  },
];
