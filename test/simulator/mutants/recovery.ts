// Defects in snapshots, log repair and lease timing.
import type { Focus } from "../../../src/simulator/focus.ts";
import {
  checkpointedLeases,
  crashesDuringSnapshot,
  damagedLogs,
  frequentMembershipChanges,
  lagging,
  logRepairs,
  only,
  renewalsAtOldLeader,
  renewalsAtTransfer,
  rollbacks,
  slowLeaseExpiry,
} from "./focuses.ts";
import type { Mutant } from "./mutant.ts";

const twoSnapshots = "two snapshots close together";
const deposed = "a deposed leader revokes leases";

/** A follower forwards proposals while it receives nothing, and then needs a snapshot. */
const proposalsInSnapshot: Focus = {
  ...crashesDuringSnapshot,
  disk: { ...crashesDuringSnapshot.disk, storeUsMax: 500 },
  load: { ...crashesDuringSnapshot.load, clients: 12, thinkUsMax: 300_000 },
  faults: {
    ...crashesDuringSnapshot.faults,
    partitionUsMax: 2_000_000,
    weights: only({ cutOneWay: 1 }),
  },
};

/** A follower is rolled back after the last write, so that only a heartbeat reveals the loss. */
const idleRollbacks: Focus = {
  ...rollbacks,
  faultsUs: 5_000_000,
  load: { ...rollbacks.load, clients: 1, thinkUsMax: 1_500_000, afterUs: 0 },
  faults: { ...rollbacks.faults, gapUs: 700_000, weights: only({ rollBack: 1 }) },
};

/** A follower restarts within a term, and receives a heartbeat before the next append. */
const restartsBetweenWrites: Focus = {
  ...rollbacks,
  load: { ...rollbacks.load, clients: 2, thinkUsMax: 500_000 },
  faults: { ...rollbacks.faults, gapUs: 300_000, weights: only({ crash: 1 }) },
};

/** Members are added while the leader's log is complete, but too long to send. */
const additionsAfterLongLog: Focus = {
  ...frequentMembershipChanges,
  compactEntries: 0,
  features: { stepRows: 4 },
};

const snapshots: readonly Mutant[] = [
  {
    name: "a new member receives neither a long log nor a snapshot",
    trap: "own",
    file: "src/raft/leader.ts",
    find: "    sendSnapshot(core, peer);",
    replace: "    if (prevTerm === undefined) sendSnapshot(core, peer);",
    focus: additionsAfterLongLog,
  },
  {
    name: "watchers are not bound to the state of a snapshot",
    trap: twoSnapshots,
    file: "src/member/watchDelivery.ts",
    find: `    state.onReplaced(({ store }) => this.hub.rebind(store));\n`,
    replace: ``,
    focus: lagging,
  },
  {
    name: "callers are not notified when a snapshot covers their proposals",
    trap: twoSnapshots,
    file: "src/member/member.ts",
    find: `      pending.onStateReplaced(state.current.lastBatchOf(identity.id));\n`,
    replace: ``,
    focus: proposalsInSnapshot,
  },
  {
    name: "startup never adopts a completely received snapshot",
    trap: "own",
    file: "src/storage/storeBackend.ts",
    find: '  return matchesLog && logBase.index > 0 ? "take" : "remove";',
    replace: '  return matchesLog && logBase.index < 0 ? "take" : "remove";',
    focus: crashesDuringSnapshot,
  },
  {
    name: "startup adopts a received snapshot that the log does not follow",
    trap: "own",
    file: "src/storage/storeBackend.ts",
    find: '  return matchesLog && logBase.index > 0 ? "take" : "remove";',
    replace: '  return matchesLog || finished !== undefined ? "take" : "remove";',
    focus: crashesDuringSnapshot,
  },
  {
    name: "the log is compacted beyond what the store has written",
    trap: "own",
    file: "src/member/store/storeMaintenance.ts",
    find: `    this.#logCompaction.onFlushed(state.current.store.savedApplied.index);`,
    replace: `    this.#logCompaction.onFlushed(state.current.applied);
      this.#logCompaction.onFlushed(state.current.applied);`,
    focus: { ...lagging, disk: { storeUsMax: 500_000 } },
  },
];

const repairs: readonly Mutant[] = [
  {
    name: "a member votes although its disk lost acknowledged entries",
    trap: "own",
    file: "src/raft/election.ts",
    find: `  const hasCompleteLog = core.repair === undefined;`,
    replace: `  const hasCompleteLog = core.now >= 0;`,
    focus: damagedLogs,
  },
  {
    name: "log repair ends with the first commit",
    trap: "own",
    file: "src/raft/logRepair.ts",
    find: `  return term > repair.term || (term === repair.term && log.commit >= repair.index);`,
    replace: `  return log.commit > 0;`,
    focus: damagedLogs,
  },
  {
    name: "a follower does not detect the rollback of its log",
    trap: "own",
    file: "src/raft/follower.ts",
    find: `  detectRollback(core, commit);\n`,
    replace: `  if (commit > core.log.last) return;\n`,
    focus: idleRollbacks,
  },
  {
    name: "a follower mistakes its own acknowledgements for a rollback",
    trap: "own",
    file: "src/raft/core.ts",
    find: `this.acceptedIndexMax = reader.lastIndex()`,
    replace: `this.acceptedIndexMax = hardState.commit`,
    focus: restartsBetweenWrites,
  },
  {
    name: "a member serves reads during log repair",
    trap: "own",
    file: "src/member/requestService.ts",
    find: `    return admission.isStateUnreliable ? rejecting(state.current) : state.current;`,
    replace: `    return state.current;`,
    focus: logRepairs,
  },
];

const leases: readonly Mutant[] = [
  {
    name: "a lease expiry from an earlier term is applied",
    trap: deposed,
    file: "src/state/apply/leases.ts",
    find: `  const inTerm = expiry.term === state.appliedTerm;`,
    replace: `  const inTerm = expiry.term <= state.appliedTerm;`,
    focus: renewalsAtOldLeader,
  },
  {
    name: "a cleared checkpoint is not stored",
    trap: "own",
    file: "src/state/apply/leases.ts",
    find: `{ remainingSec, index });\n    store.stage(`,
    replace: `{ remainingSec, index });\n    if (remainingSec > 0) store.stage(`,
    focus: checkpointedLeases,
  },
  {
    name: "a new leader counts leases from zero",
    trap: "own",
    file: "src/member/leases/leaseTerm.ts",
    find: `extendedMs + (remainingSec || ttlSec) * 1_000`,
    replace: `extendedMs + remainingSec * 1_000`,
    focus: checkpointedLeases,
  },
  {
    name: "leases are renewed without confirmed leadership",
    trap: deposed,
    file: "src/member/leases/leaderProof.ts",
    find: `    return ageMs <= graceMs;`,
    replace: `    return ageMs >= 0;`,
    focus: renewalsAtOldLeader,
  },
  {
    name: "a disposable lease is reclaimed although a put in the log attaches a key",
    trap: "own",
    file: "src/member/leases/leaseReclaimer.ts",
    find: `.filter((id) => !awaited.has(id))`,
    replace: ``,
    focus: {
      faultsUs: 8_000_000,
      load: { leaseClients: 4 },
      features: { quotaBytes: 20_000, historyMs: 1_000 },
    },
  },
  {
    name: "an expiring lease can be renewed",
    trap: deposed,
    file: "src/member/leases/leaseTerm.ts",
    find: `    if (this.#expiring.has(id) || !this.#checkpoints.mayRenew(lease)) return "wait";`,
    replace: `    if (!this.#checkpoints.mayRenew(lease)) return "wait";`,
    focus: slowLeaseExpiry,
  },
  {
    name: "a renewal does not wait for the checkpoint to be cleared",
    trap: "own",
    file: "src/member/leases/leaseTerm.ts",
    find: `    if (this.#expiring.has(id) || !this.#checkpoints.mayRenew(lease)) return "wait";`,
    replace: `    if (this.#expiring.has(id)) return "wait";`,
    focus: renewalsAtTransfer,
  },
];

export const recoveryMutants: readonly Mutant[] = [...snapshots, ...repairs, ...leases];
