// Focuses for the mutants of locks.
import type { Focus } from "../../../src/simulator/focus.ts";
import { lockContention } from "./focuses.ts";

const { network, disk, load } = lockContention;

/** Only lock clients, and no random faults, so that a long run is cheap. */
const onlyLocks = (lockClients: number): Focus => ({
  ...lockContention,
  members: 3,
  faultsUs: 60_000_000,
  scenario: "leaderExits",
  faultPair: [],
  appendBytesMax: 1 << 20,
  network: { ...network, delayUsMax: 2_000 },
  load: { ...load, clients: 0, lockClients },
  faults: { gapUs: 0, partitionAtElection: 0 },
});

/** A wait lasts about as long as a lease, and followers learn of its expiry late. */
export const lateExpiries: Focus = {
  ...onlyLocks(6),
  faultsUs: 120_000_000,
  network: { ...network, delayUsMin: 350_000, delayUsMax: 360_000 },
};

/** With a small write window and a slow disk, a release is still queued at the next call. */
export const queuedReleases: Focus = {
  ...onlyLocks(1),
  members: 1,
  disk: { ...disk, syncUsMax: 60_000 },
  features: { smallWriteWindow: 1 },
};

/** The batch of a release is lost, or is skipped because a later one reaches the leader first. */
export const lostReleases: Focus = {
  ...onlyLocks(1),
  network: { ...network, delayUsMax: 20_000, loss: 10, reorder: 1 },
};

/** A call often becomes the first before the cleanup of its cancelled duplicate is applied. */
export const shortWaits: Focus = onlyLocks(3);
