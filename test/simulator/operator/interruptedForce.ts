// Cuts the power while a member is forced, and checks the state with which it starts at last.

import { LogIndex, type MemberId } from "../../../src/base/brand.ts";
import { emptyBytes } from "../../../src/base/bytes.ts";
import type { Prng } from "../../../src/base/prng.ts";
import type { Member } from "../../../src/member/member.ts";
import type { StoreWrites } from "../../../src/member/membership/raiseAfterForce.ts";
import { Configurations } from "../../../src/raft/configurations.ts";
import { check } from "../../../src/simulator/checkers/violation.ts";
import { cloneEngine } from "../../../src/simulator/storage/disk.ts";
import { Applier } from "../../../src/state/apply/applier.ts";
import { applyRemainingEntries } from "../../../src/state/apply/remainingEntries.ts";
import { fixedBump } from "../../../src/state/apply/restoredState.ts";
import type { WatchSink } from "../../../src/state/watch/stream.ts";
import type { MemoryEngine } from "../../../src/storage/memory/memoryEngine.ts";
import type { RaftLog } from "../../../src/storage/wal/log.ts";

const name = "force";
const powerCutOneIn = 4;

/** The state of a directory with its whole log. */
export interface SurvivorState {
  readonly revision: number;
  readonly keyCount: number;
  readonly lastIndex: number;
  readonly hasOtherVoter: boolean;
}

export function readSurvivor(id: MemberId, log: RaftLog, engine: MemoryEngine): SurvivorState {
  const state = Applier.open(cloneEngine(engine));
  Array.from(applyRemainingEntries(log, state));

  const configurations = new Configurations([log.base()]);
  const range = { from: log.firstIndex(), to: LogIndex(log.lastIndex() + 1), bytesMax: Infinity };
  for (const entry of log.entries(range)) configurations.append(entry);
  const { voters, outgoing } = configurations.latest;

  return {
    revision: state.revision,
    keyCount: state.store.liveKeyCount,
    lastIndex: log.lastIndex(),
    hasOtherVoter: [...voters, ...outgoing].some((voter) => voter !== id),
  };
}

/**
 * The power may fail before each batch, and after the last step. It may undo the last batch.
 * @returns false after a power cut.
 */
export function writeUntilPowerCut(
  writes: StoreWrites,
  engine: MemoryEngine,
  random: Prng,
): boolean {
  let beforeLastBatch: MemoryEngine | undefined;
  const cutsPower = (): boolean => {
    if (!random.oneIn(powerCutOneIn)) return false;
    if (beforeLastBatch !== undefined && random.oneIn(2)) engine.adopt(beforeLastBatch);
    return true;
  };

  for (const batch of writes) {
    if (cutsPower()) return false;

    beforeLastBatch = cloneEngine(engine);
    const written = cloneEngine(engine);
    written.submit(batch, () => {});
    engine.adopt(written);
  }
  return beforeLastBatch === undefined || !cutsPower();
}

/** Call it before the first turn of the forced member. */
export function checkForced(member: Member, before: SurvivorState): void {
  const { applier, raftLog } = member.internals;
  const { revision, compactedRevision, liveKeyCount } = applier.store;
  if (!before.hasOtherVoter) {
    check(revision <= before.revision, name, () => `the only voter skips to revision ${revision}`);
    return;
  }

  check(
    revision >= before.revision + fixedBump && compactedRevision === revision,
    name,
    () => `revision ${revision}, compacted at ${compactedRevision}, follows ${before.revision}`,
  );
  check(
    liveKeyCount === before.keyCount,
    name,
    () => `${liveKeyCount} of ${before.keyCount} keys are left`,
  );
  check(
    raftLog.firstIndex() > applier.applied && applier.applied > before.lastIndex,
    name,
    () => "a new member could replay the log, and miss the raise",
  );

  for (const start of [before.revision + 2, revision + fixedBump]) {
    check(isCompacted(member, start), name, () => `a watch from revision ${start} is silent`);
  }
  check(!isCompacted(member, revision + 2), name, () => "a watch of the near future is cancelled");
}

function isCompacted({ internals: { hub } }: Member, start: number): boolean {
  let isCancelled = false;
  const sink: WatchSink = {
    onEvents: () => true,
    onProgress: () => true,
    onCompacted: () => {
      isCancelled = true;
      return true;
    },
    onDenied: () => {},
    onStopped: () => {},
  };

  const stream = hub.open(sink);
  const wants = { noPut: false, noDelete: false, prevKv: false, progress: false, fragment: false };
  stream.create({ id: 0, key: Uint8Array.of(1), rangeEnd: emptyBytes, start, wants });
  hub.turn();
  stream.close();
  return isCancelled;
}
