// Overrides of a seed's configuration that make certain defects more likely to show.
import type { Focus } from "../../../src/simulator/focus.ts";
import { type FaultConfig, type FaultKind, faultKinds } from "../../../src/simulator/seedConfig.ts";

/** No other faults than these. */
export const only = (weights: Partial<Record<FaultKind, number>>): Record<FaultKind, number> => ({
  ...(Object.fromEntries(faultKinds.map((kind) => [kind, 0])) as Record<FaultKind, number>),
  ...weights,
});

const noChanges = { operator: { gapUs: 0 } } as const;
const quickDisk = { log: "memory", syncUsMax: 1_000, stall: 0, fail: 0, damage: 0 } as const;

/** Members raise their terms in isolation, and pre-vote is enabled later. */
export const preVoteRollout: Focus = {
  ...noChanges,
  faultsUs: 15_000_000,
  preVoteFromUs: 9_000_000,
  faults: {
    gapUs: 4_000_000,
    downUsMax: 500_000,
    partitionUsMax: 60_000_000,
    partitionAtElection: 0,
    weights: only({ isolate: 4, cutOneWay: 1 }),
  },
};

/** A leader receives delayed messages and client requests while the others elect a successor. */
export const staleLeader: Focus = {
  ...noChanges,
  members: 3,
  driftMax: 150,
  turnUsMax: 50,
  network: { delayUsMax: 2_000 },
  disk: quickDisk,
  load: { clients: 8, keys: 2, thinkUsMax: 20_000, serializable: 20 },
  faults: {
    gapUs: 1_000_000,
    downUsMax: 5_000,
    partitionUsMax: 3_000_000,
    pauseUsMax: 3_000_000,
    weights: only({
      delayThenIsolate: 6,
      slowLink: 2,
      cutOneWay: 1,
      isolate: 1,
      pause: 2,
      crash: 2,
    }),
  },
};

/** The same among five, where a leader may be partitioned together with a follower. */
export const staleLeaderWithFollower: Focus = {
  ...staleLeader,
  members: 5,
  load: { ...staleLeader.load, clients: 16 },
  faults: { ...staleLeader.faults, weights: only({ split: 6, delayThenIsolate: 2, clock: 2 }) },
};

/** Reads by lease; partitioned leaders, and followers that restart at once. */
export const leasedReads: Focus = {
  ...staleLeader,
  leaseReads: 1,
  faults: {
    ...staleLeader.faults,
    downUsMax: 100_000,
    weights: only({ delayThenIsolate: 3, isolateLeader: 4, cutOneWay: 2, crashAll: 1, crash: 2 }),
  },
};

/** Reads by lease, and members that pause for longer than a lease lasts. */
export const leasedReadsWithPauses: Focus = {
  ...leasedReads,
  faults: {
    ...leasedReads.faults,
    pauseUsMax: 3_000_000,
    weights: only({ pause: 6, isolateLeader: 1 }),
  },
};

/** Leaders have unreplicated entries while others are elected. */
export const divergentLogs: Focus = {
  ...noChanges,
  members: 3,
  appendBytesMax: 1,
  network: { delayUsMax: 20_000, loss: 5 },
  load: { clients: 3, thinkUsMax: 300_000 },
  faults: {
    gapUs: 1_000_000,
    downUsMax: 500_000,
    partitionUsMax: 3_000_000,
    partitionAtElection: 2,
    weights: only({ isolateLeader: 4, crashLeader: 1, heal: 2 }),
  },
};

/** Continuous membership changes, without the strict quorum check. */
export const frequentMembershipChanges: Focus = {
  operator: { gapUs: 300_000, spares: 3, strict: 0 },
  disk: { damage: 0 },
  faults: { gapUs: 300_000 },
};

/** Logs that are compacted all the time, and members that lag. */
export const lagging = {
  compactEntries: 2,
  load: { thinkUsMax: 50_000, watchClients: 2 },
  faults: { gapUs: 300_000 },
} as const;

/** Batches of several sectors that a crash tears, while others hold their entries. */
export const tornWrites: Focus = {
  ...noChanges,
  members: 3,
  compactEntries: 0,
  disk: { log: "pooled", syncUsMax: 60_000, stall: 50, damage: 0 },
  load: { clients: 8, thinkUsMax: 20_000, large: 2 },
  faults: {
    gapUs: 300_000,
    downUsMax: 5_000,
    partitionAtElection: 0,
    weights: only({ crash: 4, crashLeader: 1, crashAll: 1 }),
  },
};

/** Damaged disks, and requests to members during log repair. */
export const logRepairs: Focus = {
  ...noChanges,
  members: 3,
  disk: { log: "pooled", damage: 1 },
  load: { clients: 8, thinkUsMax: 20_000, serializable: 2 },
  faults: { gapUs: 300_000, downUsMax: 5_000, weights: only({ crash: 4, isolate: 1 }) },
};

/** Many leases whose remaining time is checkpointed. */
export const checkpointedLeases = {
  load: { leaseClients: 8 },
  leaseCheckpointSec: 1,
  faults: { gapUs: 300_000 },
} as const;

/** Leases at leaders that do not know that they were replaced. */
const leasesAtDeposedLeader: Focus = {
  ...noChanges,
  ...checkpointedLeases,
  members: 3,
  driftMax: 150,
  load: { ...checkpointedLeases.load, clients: 1, watchClients: 0 },
  faults: {
    gapUs: 1_500_000,
    downUsMax: 4_000_000,
    partitionUsMax: 10_000_000,
    pauseUsMax: 3_000_000,
    weights: only({ delayThenIsolate: 4, isolateLeader: 4, crashLeader: 2, pause: 2, heal: 1 }),
  },
};

/** Leases that are renewed while their expiry waits in a slow log. */
export const slowLeaseExpiry: Focus = {
  ...leasesAtDeposedLeader,
  network: { delayUsMax: 80_000 },
  disk: { syncUsMax: 60_000, stall: 50 },
};

/** The cluster heals after a partition, and no further requests arrive. */
export const idleAfterHealing: Focus = {
  ...noChanges,
  members: 3,
  load: { clients: 1, watchClients: 0, leaseClients: 0, lockClients: 0, afterUs: 0 },
  faults: { gapUs: 1_000_000, partitionUsMax: 10_000_000, weights: only({ isolate: 1 }) },
};

/** Three members without other faults or load, so that a focus depends little on the seed. */
const plain = {
  ...noChanges,
  members: 3,
  faultsUs: 15_000_000,
  driftMax: 0,
  leaseReads: 0,
  preVoteFromUs: 0,
  compactEntries: 0,
  relay: 0,
  network: { delayUsMax: 2_000, loss: 0, duplicate: 0, reorder: 0 },
  disk: quickDisk,
  load: { clients: 1, thinkUsMax: 1_000_000, watchClients: 0, leaseClients: 0, lockClients: 0 },
} as const;

const faultsEvery = (gapUs: number, weights: Parameters<typeof only>[0]): FaultConfig => ({
  gapUs,
  downUsMax: 5_000,
  pauseUsMax: 4_000_000,
  partitionUsMax: 6_000_000,
  partitionAtElection: 0,
  weights: only(weights),
});

/** Membership changes at leaders that are new or partitioned. */
export const changesAtFailover: Focus = {
  ...plain,
  members: 5,
  network: { ...plain.network, delayUsMax: 80_000 },
  operator: { gapUs: 200_000, spares: 3, strict: 0, promote: 0, removes: 1, targetLeaderOneIn: 1 },
  faults: {
    ...faultsEvery(700_000, { isolateLeader: 2, transfer: 1 }),
    partitionUsMax: 3_000_000,
    partitionAtElection: 2,
  },
};

/** Many renewals at a leader that does not know that it was replaced. */
export const renewalsAtOldLeader: Focus = {
  ...plain,
  faultsUs: 25_000_000,
  leaseCheckpointSec: 300,
  load: { ...plain.load, leaseClients: 40 },
  faults: faultsEvery(2_000_000, { delayThenIsolate: 2, pause: 3, isolateLeader: 1 }),
};

/** Many renewals of checkpointed leases, shortly before a leadership transfer. */
export const renewalsAtTransfer: Focus = {
  ...plain,
  leaseCheckpointSec: 1,
  load: { ...plain.load, leaseClients: 60 },
  faults: faultsEvery(2_500_000, { transfer: 1 }),
};

/** Many waiters for one lock, at members that receive the log late. */
export const lockContention: Focus = {
  ...plain,
  members: 5,
  faultsUs: 25_000_000,
  appendBytesMax: 1,
  network: { ...plain.network, delayUsMax: 80_000 },
  load: { ...plain.load, lockClients: 12 },
  faults: faultsEvery(700_000, { slowLink: 1 }),
};

/** Members that restart at once, and receive responses to requests from before the restart. */
export const quickRestarts: Focus = {
  ...plain,
  faultsUs: 8_000_000,
  network: { ...plain.network, delayUsMax: 80_000, reorder: 5, duplicate: 3 },
  load: { ...plain.load, clients: 16, keys: 2, thinkUsMax: 20_000, serializable: 20 },
  faults: faultsEvery(400_000, { crashLoop: 3, slowLink: 1 }),
};

/**
 * The same, with reads right after each restart. A client leaves a member that has crashed, so this
 * needs many clients that are idle at that moment.
 */
export const readsAfterRestarts: Focus = {
  ...quickRestarts,
  network: { ...plain.network, delayUsMax: 60_000, reorder: 1, duplicate: 1 },
  load: {
    ...quickRestarts.load,
    clients: 400,
    keys: 40,
    large: 0,
    afterUs: 0,
    thinkUsMax: 3_000_000,
  },
  faults: faultsEvery(1_500_000, { crashLoop: 1 }),
};

/** Reads that take many turns, during which keys are overwritten and compacted. */
export const readsDuringCompaction: Focus = {
  ...plain,
  members: 1,
  faultsUs: 1_000_000,
  turnUsMax: 1_000,
  recentBytesMax: 0,
  load: { ...plain.load, clients: 8, keys: 40, thinkUsMax: 2_000, afterUs: 0 },
  faults: { gapUs: 0 },
  features: { physicalCompactUs: 5_000 },
};

/** Repeated crashes while several small batches wait for their sync. */
export const unsyncedBatches: Focus = {
  ...plain,
  faultsUs: 8_000_000,
  appendBytesMax: 100,
  disk: { ...quickDisk, log: "pooled", syncUsMax: 30_000, stall: 30 },
  load: { ...plain.load, clients: 8, thinkUsMax: 50_000, large: 0 },
  faults: faultsEvery(400_000, { crashLoop: 1, crash: 1 }),
};

/** Reads at new leaders, whose first commit takes longer than a round of heartbeats. */
export const readsAtNewLeader: Focus = {
  ...plain,
  faultsUs: 8_000_000,
  disk: { ...quickDisk, syncUsMax: 60_000 },
  network: { ...plain.network, delayUsMax: 20_000, loss: 10 },
  load: { ...plain.load, clients: 30, keys: 10, thinkUsMax: 300_000, serializable: 20 },
  faults: faultsEvery(700_000, { crashLeader: 3, crashAll: 1 }),
};

/** Reads at a leader that still receives responses from before its successor was elected. */
export const readsAtOldLeader: Focus = {
  ...plain,
  load: { ...plain.load, clients: 60, keys: 40, serializable: 20 },
  faults: faultsEvery(400_000, { transfer: 3, slowLink: 2, heal: 1 }),
};

/** Elections after a log was damaged, while another member lags. */
export const damagedLogs: Focus = {
  ...plain,
  faultsUs: 25_000_000,
  appendBytesMax: 100,
  network: { ...plain.network, delayUsMax: 20_000 },
  disk: { ...quickDisk, log: "pooled", damage: 1 },
  load: { ...plain.load, clients: 5, thinkUsMax: 200_000 },
  faults: {
    ...faultsEvery(700_000, { crashLeader: 3, crashAll: 1, isolate: 3 }),
    partitionUsMax: 2_000_000,
  },
};

/** Followers return with older disks, and leaders change soon afterwards. */
export const rollbacks: Focus = {
  ...damagedLogs,
  disk: quickDisk,
  faults: {
    ...faultsEvery(400_000, { rollBack: 6, crashLeader: 1, isolate: 2 }),
    downUsMax: 5_000,
    partitionUsMax: 2_000_000,
  },
};

/** Crashes between the steps of installing a snapshot. */
export const crashesDuringSnapshot: Focus = {
  ...plain,
  faultsUs: 25_000_000,
  compactEntries: 2,
  load: { ...plain.load, clients: 5, thinkUsMax: 200_000 },
  faults: faultsEvery(700_000, { crashAtSite: 1 }),
};

/** Series of writes at all members, so that a follower holds entries when a fault occurs. */
export const heldEntries: Focus = {
  ...plain,
  faultsUs: 8_000_000,
  load: { ...plain.load, clients: 5, thinkUsMax: 50_000 },
  faults: faultsEvery(700_000, { crash: 2, crashLeader: 1, crashAll: 1, transfer: 2 }),
  features: { timers: 60 },
};
