// Swarm testing: each seed enables a random subset of the features and shrinks some thresholds, so
// that small data takes the paths of large data.

import type { MemberId } from "../base/brand.ts";
import { unlimitedMemory } from "../base/memory/memoryBudget.ts";
import {
  computeMemoryLimits,
  fullMemoryLimits,
  type MemoryLimits,
} from "../base/memory/memoryLimits.ts";
import type { Prng } from "../base/prng.ts";
import type { Overrides } from "../base/withDefaults.ts";
import type { MemberSettings, QuotaSettings, Thresholds } from "../member/settings.ts";
import type { LeadBounds } from "../member/store/applyLead.ts";

const nearIntegerLimits = [2 ** 31 - 50, 2 ** 32 - 50];

/** The values of each feature when it is on. 0 is off, or the production limit. */
const choices = {
  /** Mean time between maintenance requests of each kind. */
  defragmentUs: [150_000, 1_000_000],
  downloadUs: [400_000, 2_000_000],
  physicalCompactUs: [200_000, 1_500_000],
  usageScanUs: [500_000, 2_000_000],
  /** One download in so many is not read until the end of the run. */
  stalledDownload: [3, 10],
  /** Retention of automatic compaction. */
  historyMs: [0, 1_000],
  quotaBytes: [0, 3_000, 20_000],
  corruptionCheckMs: [1_000, 4_000],
  /** The least size of each member's disk during the faults; see storage/volume.ts. */
  diskKib: [0, 40, 80, 160],
  sharedDisk: [0, 1],
  /** The number of revisions that the new cluster records as its retention-min. */
  initialMinimum: [0, 30],

  /** Clients whose permissions change. */
  userClients: [0, 0, 1],
  /** Clients that fence the writes that they give up. */
  orderedClients: [1, 3],
  /** Swaps also compare all keys, in steps before they are proposed. */
  rangeGuards: [1],
  /** Reads also use read-only transactions, RangeStream and sorting. */
  readForms: [1],
  /** One call in so many waits for memory for its response, and for its client to read it. */
  slowCalls: [2, 8],
  /** One call in so many may be cancelled. */
  cancelledCalls: [4, 16],
  /** One more request in so many deletes all keys. */
  clear: [8, 20],
  clearPrevKv: [1],
  /** One such deletion in so many is followed at once by two puts and a compaction. */
  compactAfterClear: [1, 3],
  /** Watch clients accept any number of messages. */
  fastWatchers: [1],

  /** Members can request a turn after a delay, and a leader defers messages for so many ms. */
  timers: [5, 60],
  /** Some rows are not in memory, and fetching them takes up to so long. */
  coldReadUs: [200, 20_000],
  fragmentBytes: [60],
  /** Ranges with fewer keys are first tried in one step. Otherwise, every range has steps. */
  singleStepKeys: [8, 64],
  /** The rows per step. A quarter as many small store commits count as a trickle. */
  stepRows: [4, 32],
  changedKeys: [2, 20],
  chunkKeys: [2, 4],
  watchRows: [1, 3],
  watchBytes: [1],

  /**
   * The write window holds only a few commands. With the value 2, a client also floods it. With 3,
   * it may grow, and a client that is alone sends a burst after the faults.
   */
  smallWriteWindow: [1, 2, 3],
  /** The ID of a member with a leader priority, and of one that is a read replica. */
  preferredLeader: [0, 1, 2],
  readReplica: [4, 6],
  /** The ID of an arbiter, unless that member has a priority. */
  arbiter: [0, 1, 3],

  /**
   * The most by which a wall clock is ahead. It is set anew at each start, and every few seconds.
   */
  clockSkewMs: [900, 5_000],
  /** One such setting in so many puts the clock a year ahead. */
  clockYearAhead: [3, 10],
  /**
   * The members start from a restore, and their first leader raises the revision by up to so much.
   */
  restoreBump: [0, 0, 20],
  /** It also skips so many revisions, so that the run crosses a limit of 32-bit integers. */
  skippedRevisions: nearIntegerLimits,
  /** The first members start with so many entries in their snapshots, for the same reason. */
  skippedEntries: [0, 0, ...nearIntegerLimits],
  /** Mean time between changes of settings and quotas. The storage quota is then a setting too. */
  configUs: [150_000, 800_000],

  /** A memory budget so small that the workload reaches its shares. */
  memoryBytes: [0, 0, 256 << 10, 1 << 20],
  /** The limit of the index of member 1. That of each further member is a little higher. */
  indexBytes: [0, 700, 2_000],
  /** Mean time between bursts of puts of one key, most of them with `ignore_value`. */
  copyUs: [400_000, 1_000_000],

  /** During the checks of service.ts, a client floods the members. */
  flood: [0, 1],
  /** During those checks, one watch client is slow and one stalls. With 2, a reader pauses too. */
  stalledClients: [1, 1, 2],
  /** During those checks, many keys are deleted: by a range (1), or by a lease's expiry (2). */
  largeDeletion: [1, 2],
  /**
   * At the end of the run, machines return to images of their disks (1) or of their memory (2), or
   * start from different files (3).
   */
  restores: [1, 1, 1, 2, 2, 2, 3],
  /** Mean time between bursts of increments. */
  incrementUs: [0, 200_000, 600_000],
} as const;

export type Features = Readonly<Record<keyof typeof choices, number>>;

const buildFeatures = (pick: (values: readonly number[], name: string) => number): Features =>
  Object.fromEntries(
    Object.entries(choices).map(([name, values]) => [name, pick(values, name)]),
  ) as Features;

export const noFeatures = buildFeatures(() => 0);

export const isArbiterIn = ({ arbiter, preferredLeader }: Features, id: MemberId): boolean =>
  Number(id) === arbiter && arbiter !== preferredLeader;

/** Some seeds have few features, since one can mask the defects of another. Others have most. */
export function drawFeatures(random: Prng): Features {
  const percent = 10 + random.integer(90);
  return buildFeatures((values, name) => {
    // A separate stream keeps the runs of the seeds without increments, on which tests depend.
    const source = name === "incrementUs" ? random.fork() : random;
    return source.integer(100) < percent ? (values[source.integer(values.length)] ?? 0) : 0;
  });
}

export const mayRunOutOfSpace = ({ quotaBytes, indexBytes, diskKib }: Features): boolean =>
  quotaBytes > 0 || indexBytes > 0 || diskKib > 0;

/** @param hasFaults the quota is raised when the faults end, so that the final checks can write. */
export function buildQuotaSettings(
  { quotaBytes, configUs, indexBytes }: Features,
  hasFaults: () => boolean,
): QuotaSettings {
  return {
    get bytes() {
      // With a quota, a member also ends an alarm whose cause it has forgotten in a crash.
      if (quotaBytes === 0) return indexBytes > 0 ? 2 ** 30 : Number.POSITIVE_INFINITY;
      if (!hasFaults()) return 2 ** 30;
      return configUs > 0 ? Number.POSITIVE_INFINITY : quotaBytes;
    },
  };
}

export const backlogShare = 1 / 128;
/** A few puts with `ignore_value` exceed this backlog. */
const copiesBacklogBytes = 8 << 10;
/** With less, the claim of a lock would not be a small write, as it is in all supported budgets. */
const slowBacklogBytesMin = 39 << 10;

const limitsForBudget = (bytes: number): MemoryLimits =>
  computeMemoryLimits({ bytes, heapBytes: bytes });

/**
 * The memory for the events of one revision. A seed without a budget counts as having the smallest.
 */
export const computeRevisionBytes = ({ memoryBytes }: Features): number =>
  limitsForBudget(memoryBytes || 256 << 10).bufferedResponseBytes;

/**
 * Like the quota, the limits of the index and the backlog are raised when the faults end. The
 * backlog of a slow store then has its usual share. Other stores would reach that only because the
 * writer collects more for one batch than these budgets have.
 */
export function buildMemorySettings(
  features: Features,
  id: number,
  hasFaults: () => boolean,
  isStoreSlow: () => boolean,
): Pick<MemberSettings, "memory" | "thresholds"> {
  const { memoryBytes, indexBytes, largeDeletion, copyUs } = features;
  const unlimited = Number.POSITIVE_INFINITY;
  const { storeBacklogBytes, bufferedResponseBytes } = fullMemoryLimits;
  const { watcherBytes } = limitsForBudget(memoryBytes || unlimited);

  // A real backlog holds the tombstones of a deletion that is too short to be written in parts.
  const tombstoneBytes = largeDeletion > 0 ? 4 * computeRevisionBytes(features) : 0;
  const usualBytes = limitsForBudget(memoryBytes || unlimited).storeBacklogBytes;
  const slowBacklogBytes = Math.max(slowBacklogBytesMin, usualBytes + tombstoneBytes);

  return {
    memory: { ...unlimitedMemory, bytes: memoryBytes || unlimited },
    thresholds: {
      leaseBounds: {
        get countMin() {
          return hasFaults() ? 1 : unlimited;
        },
        heldPerFreeMax: 0.1,
      },
      memoryLimits: {
        get indexBytes() {
          return indexBytes > 0 && hasFaults() ? indexBytes + 50 * (id - 1) : unlimited;
        },
        get storeBacklogBytes() {
          if (memoryBytes > 0 && hasFaults()) return backlogShare * memoryBytes;
          if (copyUs > 0 && hasFaults()) return copiesBacklogBytes;
          return isStoreSlow() ? slowBacklogBytes : storeBacklogBytes;
        },
        keptResponseBytes: memoryBytes > 0 ? 60 : unlimited,
        // It is constant, and holds the watchers of all clients except the flooding one.
        watcherBytes,
        // The checkers do not expect the rejections of this limit.
        bufferedResponseBytes,
      },
    },
  };
}

export function buildMaintenanceSettings(features: Features): Overrides<MemberSettings> {
  const { historyMs, initialMinimum, corruptionCheckMs: everyMs } = features;
  return {
    initialRetentionMin: initialMinimum > 0 ? `${initialMinimum} revisions` : "",
    dataChecks: { atStart: everyMs > 0, everyMs, compactedEveryMs: everyMs },
    autoCompaction: historyMs > 0 ? { mode: "periodic", periodMs: historyMs } : undefined,
  };
}

/** The members' rules for space count a KiB as a MiB, and an hour lasts two seconds. */
const diskScale = { bytes: 1 / 1_024, time: 1 / 1_800 };

/** Reads have small steps, between which others write. */
export const readStep = { keys: 2, rows: 1, bytes: 1_000 };

/** A few small writes reach this limit, which grows quickly enough for the largest ones. */
const smallLead: LeadBounds = { bytes: 64, bytesPerMs: 256, commitMsMax: 100 };

export function buildThresholds(features: Features): Thresholds {
  const { stepRows, changedKeys, chunkKeys, watchRows, watchBytes } = features;
  return {
    downloadPages: 2,
    ...(features.diskKib > 0 && { diskScale }),
    deferMs: features.timers,
    spacing: { msMax: features.timers / 2, commandsMin: 1 },
    readBounds: {
      singleStepKeysMax: Math.max(1, features.singleStepKeys),
      singleStepBytesMax: 1_000,
      step: readStep,
    },
    clockRevision: (timeMs) => features.skippedRevisions + 2 + (timeMs % features.restoreBump),
    ...(features.smallWriteWindow > 0 && {
      writeWindow: { costMin: 1_500, costMax: features.smallWriteWindow === 3 ? 1 << 20 : 8_000 },
    }),
    ...(stepRows > 0 && { stepRows, trickleBatches: stepRows / 4, applyLead: smallLead }),
    ...(stepRows > 0 && { replayBytesMax: 64 * stepRows }),
    ...(changedKeys > 0 && { changedKeysMax: changedKeys }),
    ...(chunkKeys > 0 && { keysPerIndexChunk: chunkKeys, unsortedKeysMax: chunkKeys }),
    watch: {
      ...(features.memoryBytes > 0 && { keptBytesMax: features.memoryBytes >> 12 }),
      ...(watchRows > 0 && { roundRowsMax: watchRows }),
      ...(watchBytes > 0 && { bytesAtOnceMax: watchBytes }),
      ...(features.fragmentBytes > 0 && { fragmentBytesMax: features.fragmentBytes }),
    },
  };
}
