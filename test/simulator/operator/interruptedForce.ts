// Cuts the power or fills the disk while a member is forced, and checks the states that it serves.

import { LogIndex, MemberId } from "../../../src/base/brand.ts";
import { emptyBytes } from "../../../src/base/bytes.ts";
import { type EtcdError, errNoSpace } from "../../../src/base/errors.ts";
import type { Prng } from "../../../src/base/prng.ts";
import {
  bootMember,
  type LoadedState,
  type LocalPorts,
  type MemberConfig,
} from "../../../src/member/boot.ts";
import type { Member } from "../../../src/member/member.ts";
import type { StoreWrites } from "../../../src/member/membership/raiseAfterForce.ts";
import { suspendForce } from "../../../src/member/membership/suspendedForce.ts";
import { Configurations } from "../../../src/raft/configurations.ts";
import { check } from "../../../src/simulator/checkers/violation.ts";
import { cloneEngine } from "../../../src/simulator/storage/disk.ts";
import { Applier } from "../../../src/state/apply/applier.ts";
import { CommandKind } from "../../../src/state/apply/command.ts";
import { applyRemainingEntries } from "../../../src/state/apply/remainingEntries.ts";
import { fixedBump } from "../../../src/state/apply/restoredState.ts";
import type { WatchSink } from "../../../src/state/watch/stream.ts";
import type { EngineBatch } from "../../../src/storage/engine.ts";
import type { MemoryEngine } from "../../../src/storage/memory/memoryEngine.ts";
import type { RaftLog } from "../../../src/storage/wal/log.ts";

const name = "force";
const powerCutOneIn = 4;
const fullDiskOneIn = 6;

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

/** What server/host/forceWrites.ts does if a batch finds no space. */
interface FullDiskSteps {
  shortenLog(): void;
  serveReads(): void;
}

/**
 * The power may fail before each batch, and after the last step. It may undo the last batch.
 * @returns false after a power cut, or if the member must restart after a full disk.
 */
export function writeUntilPowerCut(
  writes: StoreWrites,
  engine: MemoryEngine,
  random: Prng,
  onFullDisk: FullDiskSteps,
): boolean {
  let beforeLastBatch: MemoryEngine | undefined;
  const cutsPower = (): boolean => {
    if (!random.oneIn(powerCutOneIn)) return false;
    if (beforeLastBatch !== undefined && random.oneIn(2)) engine.adopt(beforeLastBatch);
    return true;
  };

  const write = (batch: EngineBatch): void => {
    beforeLastBatch = cloneEngine(engine);
    const written = cloneEngine(engine);
    written.submit(batch, () => {});
    engine.adopt(written);
  };

  for (const batch of writes) {
    if (cutsPower()) return false;

    let isSuspended = false;
    if (random.oneIn(fullDiskOneIn)) {
      // The store is synced first.
      beforeLastBatch = undefined;
      onFullDisk.shortenLog();
      isSuspended = random.oneIn(2);
      if (isSuspended) onFullDisk.serveReads();
      if (cutsPower()) return false;
    }

    write(batch);
    if (isSuspended) {
      cutsPower();
      return false;
    }
  }
  return beforeLastBatch === undefined || !cutsPower();
}

/** Boots a member whose force is suspended, and checks that it serves reads and changes nothing. */
export function checkSuspended(
  config: MemberConfig,
  ports: LocalPorts,
  loaded: LoadedState,
  before: SurvivorState | undefined,
): void {
  let nowMs = ports.clock.nowMs();
  const { random, log, backend } = ports;
  const { engine } = backend;
  const send = (): boolean => false;
  const member = bootMember(
    config,
    {
      clock: { nowMs: () => nowMs },
      random,
      log,
      backend,
      raftLog: suspendForce(ports.raftLog, loaded.state),
      link: { send, sendBulk: send, connected: () => false, onFrame: undefined, close: () => {} },
      requestTurn: () => {},
      fail: (error) => check(false, name, () => `a suspended force fails: ${error}`),
    },
    loaded,
  );
  // A restart replaces the engine.
  engine.submit = () => check(false, name, () => "a suspended force writes to the store");

  const results: (EtcdError | "done")[] = [];
  const onRejected = (error: EtcdError): void => void results.push(error);
  const onDone = (): void => void results.push("done");
  const run = (): void => {
    for (let tick = 0; tick < 5; tick++) {
      nowMs += config.settings.timing.tickMs;
      member.handle({ kind: "tick" });
      member.turn();
    }
  };

  run();
  const learner = { kind: "addLearner", id: MemberId(999n), peerUrls: ["http://new:1"] } as const;
  member.service.propose(CommandKind.put, emptyBytes, { onOutcome: onDone, onRejected });
  member.service.changeMembership(learner, { onResult: onDone, onRejected });
  member.service.readIndex({ onReady: onDone, onRejected });
  run();

  const isReadOnly = results.join() === [errNoSpace, errNoSpace, "done"].join();
  check(isReadOnly, name, () => `a put, a member add and a read end with ${results.join(", ")}`);
  const { liveKeyCount } = member.internals.applier.store;
  check(
    before === undefined || liveKeyCount === before.keyCount,
    name,
    () => `a suspended force serves ${liveKeyCount} of ${before?.keyCount} keys`,
  );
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
