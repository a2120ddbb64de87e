// Applies the rest of a log without Raft, for a member that is stopped or forced.
import { assert } from "../../base/assert.ts";
import { LogIndex } from "../../base/brand.ts";
import { Configurations } from "../../raft/configurations.ts";
import { type Entry, EntryKind } from "../../raft/types.ts";
import type { RaftLog } from "../../storage/wal/log.ts";
import type { Applier } from "./applier.ts";
import { type ChangeContext, decodeContext } from "./memberRecord.ts";

/** A caller writes the changes of a state machine that has more unflushed bytes than this. */
export const unflushedBytesMax = 4 << 20;
const readBytesMax = 4 << 20;
const noContext: ChangeContext = { origin: undefined, members: [] };

/** Applies every entry after those of the state, committed or not, and yields it afterwards. */
export function* applyRemainingEntries(
  log: Pick<RaftLog, "base" | "lastIndex" | "entries">,
  state: Applier,
): Generator<Entry, void> {
  const { members } = state;
  const configurations = new Configurations(members.known ? members.configurations : [log.base()]);
  const to = LogIndex(log.lastIndex() + 1);

  while (state.applied < log.lastIndex()) {
    const from = LogIndex(state.applied + 1);
    for (const entry of log.entries({ from, to, bytesMax: readBytesMax })) {
      const made = configurations.append(entry) && configurations.createdBy(entry.index);
      if (made) {
        const context = made.context.length === 0 ? noContext : decodeContext(made.context);
        assert(context !== undefined, `entry ${entry.index} has invalid member attributes`);
        state.applyMembership(entry, { ...context, membership: made.membership });
      } else if (entry.kind === EntryKind.normal) {
        state.apply(entry, false);
      } else {
        state.skip(entry);
      }
      yield entry;
    }
  }
}
