// Defects of a member with a small memory budget. Ordinary seeds must find them, so none has a
// focus.
import type { Mutant } from "./mutant.ts";

const trap = "own";

export const memoryMutants: readonly Mutant[] = [
  {
    name: "a long response is read a second time at the current revision",
    trap,
    file: "src/state/mvcc/queries/readView.ts",
    find: `open: () => this.steps(query, revision, subEnd)`,
    replace: `open: ((isOpened) => () => this.steps(query, isOpened ? this.#state.revision : ((isOpened = true), revision), subEnd))(false)`,
  },
  {
    name: "a paused reader delays a compaction for ever",
    trap,
    file: "src/state/mvcc/revisionHolds.ts",
    find: `hold.response.onExpired();`,
    replace: `continue;`,
  },
  {
    name: "a full index never has space again",
    trap,
    file: "src/member/space/indexLimit.ts",
    find: "this.isFull = isReached(index, wasFull);",
    replace: "this.isFull ||= isReached(index, false);",
  },
  {
    name: "a pause in applying does not end when the store has caught up",
    trap,
    file: "src/member/appliedState.ts",
    find: `this.isPaused = this.isBacklogFull;`,
    replace: `this.isPaused ||= this.isBacklogFull;`,
  },
  {
    name: "a postponed watch event is skipped",
    trap,
    file: "src/state/watch/hub.ts",
    find: "if (!isBetweenFragments && !stream.stalled) this.#postponeIfLowOnMemory(watcher, message);",
    replace:
      "if (!isBetweenFragments && stream.sink.mustPostpone?.(message.bytes) === true) continue;",
  },
];
