// Checks that every kind of log applies to a save.
import { assert } from "../../base/assert.ts";
import { LogIndex } from "../../base/brand.ts";
import type { HardState, LogReader } from "../../raft/types.ts";
import type { LogWrite } from "./log.ts";

/** @throws {AssertionFailure} unless the entries follow the log, or this save's snapshot. */
export function checkEntries(write: LogWrite, log: LogReader): void {
  const first = write.entries[0];
  if (first === undefined) return;

  const base = write.snapshot;
  const low = base ? base.index + 1 : log.firstIndex();
  const high = base ? base.index + 1 : log.lastIndex() + 1;
  assert(
    first.index >= low && first.index <= high,
    `entry ${first.index} does not follow a log of [${low}, ${high})`,
  );

  let index: number = first.index;
  let term: number = (base ? base.term : log.term(LogIndex(index - 1))) ?? 0;
  for (const entry of write.entries) {
    assert(entry.index === index, `entry ${entry.index} where ${index} is due`);
    assert(entry.term >= term, `term ${entry.term} behind term ${term} at ${index}`);
    index++;
    term = entry.term;
  }
}

/** Whether a crash may undo the save: only `commit` differs from `present`. */
export function onlyCommitMoves(write: LogWrite, present: HardState): boolean {
  if (write.snapshot || write.repair || write.repaired || write.entries.length > 0) return false;
  return !isNewVote(write.hardState, present);
}

/** Whether the term or the vote differs from `present`. */
export function isNewVote(next: HardState | undefined, present: HardState): boolean {
  return next !== undefined && (next.term !== present.term || next.vote !== present.vote);
}
