// Focuses for defects that need no peers. Their seeds are cheap, because they run one member.
import type { Focus } from "../../../src/simulator/focus.ts";
import { only } from "./focuses.ts";

const singleMember = {
  members: 1,
  faultsUs: 2_000_000,
  // The restart that enables pre-vote would otherwise happen after the faults have ended.
  preVoteFromUs: 0,
  operator: { gapUs: 0 },
  disk: { log: "memory", syncUsMax: 1_000, storeUsMax: 500, stall: 0, fail: 0, damage: 0 },
  faults: { gapUs: 0 },
  load: {
    clients: 2,
    keys: 10,
    thinkUsMax: 300_000,
    large: 0,
    compact: 0,
    afterUs: 0,
    watchClients: 0,
    leaseClients: 0,
    lockClients: 0,
  },
} as const;

/**
 * Events arise faster than the clients read them, so a watcher does not catch up. The clients still
 * read often, because the checker counts how many times a stream is filled. There are fewer keys
 * than `watchRows`, because a long revision also ends a watcher's turn.
 */
export const growingBacklogs: Focus = {
  ...singleMember,
  load: { ...singleMember.load, keys: 2, thinkUsMax: 4_000, watchClients: 8, readUsMax: 50_000 },
  features: { watchRows: 3 },
};

/** The disk becomes slow, and a burst finishes in time only if the write window grows. */
export const burstOnSlowDisk: Focus = { ...singleMember, features: { smallWriteWindow: 3 } };

/** Usage scans that take many turns, during which their history is compacted. */
export const scansDuringCompaction: Focus = {
  ...singleMember,
  turnUsMax: 1_000,
  recentBytesMax: 0,
  load: { ...singleMember.load, thinkUsMax: 10_000 },
  features: { usageScanUs: 100_000, physicalCompactUs: 200_000, coldReadUs: 20_000 },
};

/** Restarts after enough seconds of writes, without a compaction, to fill a row of spans. */
export const restartsWithLongHistory: Focus = {
  ...singleMember,
  faultsUs: 40_000_000,
  faults: { gapUs: 4_000_000, downUsMax: 5_000, weights: only({ crash: 1 }) },
};
