// Corners of what seeds draw, in which certain bugs are met sooner.
import type { Focus } from "../../../src/simulator/focus.ts";
import { type FaultKind, type FaultOdds, faultKinds } from "../../../src/simulator/odds.ts";

/** No other faults than these. */
export const only = (weights: Partial<Record<FaultKind, number>>): Record<FaultKind, number> => ({
  ...(Object.fromEntries(faultKinds.map((kind) => [kind, 0])) as Record<FaultKind, number>),
  ...weights,
});

const noChanges = { operator: { gapUs: 0 } } as const;
const quickDisk = { log: "memory", syncUsMax: 1_000, stall: 0, fail: 0, damage: 0 } as const;

/** Members that raised their terms alone, and ask first from some moment on. */
export const turnedOn: Focus = {
  ...noChanges,
  faultsUs: 15_000_000,
  preVoteFromUs: 9_000_000,
  faults: {
    gapUs: 4_000_000,
    downUsMax: 500_000,
    cutUsMax: 60_000_000,
    splitAtElection: 0,
    weights: only({ isolate: 4, cutOneWay: 1 }),
  },
};

/** A leader that hears old news while the others elect another, and clients that ask it. */
export const oldNews: Focus = {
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
    cutUsMax: 3_000_000,
    pauseUsMax: 3_000_000,
    weights: only({ sideline: 6, slowLink: 2, cutOneWay: 1, isolate: 1, pause: 2, crash: 2 }),
  },
};

/** The same among five, where a leader may be cut off together with a follower. */
export const oldNewsOfTwo: Focus = {
  ...oldNews,
  members: 5,
  load: { ...oldNews.load, clients: 16 },
  faults: { ...oldNews.faults, weights: only({ split: 6, sideline: 2, clock: 2 }) },
};

/** Reads by lease; leaders that are cut off and go on, and followers that come back at once. */
export const leased: Focus = {
  ...oldNews,
  leaseReads: 1,
  faults: {
    ...oldNews.faults,
    downUsMax: 100_000,
    weights: only({ sideline: 3, isolateLeader: 4, cutOneWay: 2, crashAll: 1, crash: 2 }),
  },
};

/** Reads by lease, and members that stand still for longer than a lease lasts. */
export const leasedAndPaused: Focus = {
  ...leased,
  faults: {
    ...leased.faults,
    pauseUsMax: 3_000_000,
    weights: only({ pause: 6, isolateLeader: 1 }),
  },
};

/** Leaders with an end of the log that nobody else has, and others that are elected meanwhile. */
export const ownTails: Focus = {
  ...noChanges,
  members: 3,
  appendBytesMax: 1,
  network: { delayUsMax: 20_000, loss: 5 },
  load: { clients: 3, thinkUsMax: 300_000 },
  faults: {
    gapUs: 1_000_000,
    downUsMax: 500_000,
    cutUsMax: 3_000_000,
    splitAtElection: 2,
    weights: only({ isolateLeader: 4, crashLeader: 1, heal: 2 }),
  },
};

/** An operator who is never done, and who is refused nothing. */
export const restless: Focus = {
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

/** Batches of several sectors that a crash leaves in pieces, while others hold their entries. */
export const torn: Focus = {
  ...noChanges,
  members: 3,
  compactEntries: 0,
  disk: { log: "pooled", syncUsMax: 60_000, stall: 50, damage: 0 },
  load: { clients: 8, thinkUsMax: 20_000, large: 2 },
  faults: {
    gapUs: 300_000,
    downUsMax: 5_000,
    splitAtElection: 0,
    weights: only({ crash: 4, crashLeader: 1, crashAll: 1 }),
  },
};

/** Harm to disks, and members that are asked for what they have while they have not all of it. */
export const refilling: Focus = {
  ...noChanges,
  members: 3,
  disk: { log: "pooled", damage: 1 },
  load: { clients: 8, thinkUsMax: 20_000, serializable: 2 },
  faults: { gapUs: 300_000, downUsMax: 5_000, weights: only({ crash: 4, isolate: 1 }) },
};

/** Many leases whose remainders are noted. */
export const held = {
  load: { leaseClients: 8 },
  leaseCheckpointSec: 1,
  faults: { gapUs: 300_000 },
} as const;

/** Leases, and leaders that others have replaced, for as long as such a leader can go on. */
const replaced: Focus = {
  ...noChanges,
  ...held,
  members: 3,
  driftMax: 150,
  load: { ...held.load, clients: 1, watchClients: 0 },
  faults: {
    gapUs: 1_500_000,
    downUsMax: 4_000_000,
    cutUsMax: 10_000_000,
    pauseUsMax: 3_000_000,
    weights: only({ sideline: 4, isolateLeader: 4, crashLeader: 2, pause: 2, heal: 1 }),
  },
};

/** Leases that are renewed while their end is on its way through a slow log. */
export const slowEnds: Focus = {
  ...replaced,
  network: { delayUsMax: 80_000 },
  disk: { syncUsMax: 60_000, stall: 50 },
};

/** All heals at the end of a cut, and nobody asks for anything more. */
export const hushed: Focus = {
  ...noChanges,
  members: 3,
  load: { clients: 1, watchClients: 0, leaseClients: 0, lockClients: 0, afterUs: 0 },
  faults: { gapUs: 1_000_000, cutUsMax: 10_000_000, weights: only({ isolate: 1 }) },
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
  network: { delayUsMax: 2_000, loss: 0, double: 0, reorder: 0 },
  disk: quickDisk,
  load: { clients: 1, thinkUsMax: 1_000_000, watchClients: 0, leaseClients: 0, lockClients: 0 },
} as const;

const faultsEvery = (gapUs: number, weights: Parameters<typeof only>[0]): FaultOdds => ({
  gapUs,
  downUsMax: 5_000,
  pauseUsMax: 4_000_000,
  cutUsMax: 6_000_000,
  splitAtElection: 0,
  weights: only(weights),
});

/** Membership changes at leaders that are new or partitioned. */
export const changesAtFailover: Focus = {
  ...plain,
  members: 5,
  network: { ...plain.network, delayUsMax: 80_000 },
  operator: { gapUs: 200_000, spares: 3, strict: 0, promote: 0, removes: 1, asksLeaders: 1 },
  faults: {
    ...faultsEvery(700_000, { isolateLeader: 2, transfer: 1 }),
    cutUsMax: 3_000_000,
    splitAtElection: 2,
  },
};

/** Many renewals at a leader that does not know that it was replaced. */
export const renewalsAtOldLeader: Focus = {
  ...plain,
  faultsUs: 25_000_000,
  leaseCheckpointSec: 300,
  load: { ...plain.load, leaseClients: 40 },
  faults: faultsEvery(2_000_000, { sideline: 2, pause: 3, isolateLeader: 1 }),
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
  network: { ...plain.network, delayUsMax: 80_000, reorder: 5, double: 3 },
  load: { ...plain.load, clients: 16, keys: 2, thinkUsMax: 20_000, serializable: 20 },
  faults: faultsEvery(400_000, { crashLoop: 3, slowLink: 1 }),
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
    cutUsMax: 2_000_000,
  },
};

/** Followers return with older disks, and leaders change soon afterwards. */
export const rollbacks: Focus = {
  ...damagedLogs,
  disk: quickDisk,
  faults: {
    ...faultsEvery(400_000, { rollBack: 6, crashLeader: 1, isolate: 2 }),
    downUsMax: 5_000,
    cutUsMax: 2_000_000,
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
