// The values of a member from which its metrics are written.

import type { MemberId } from "../base/brand.ts";
import type { MemoryBudget } from "../base/memory/memoryBudget.ts";
import type { MemoryLimits } from "../base/memory/memoryLimits.ts";
import type { Retention } from "../protocol/config/values.ts";
import type { ServingHistory } from "../protocol/historyConflict.ts";
import type { QuotaStatus } from "../protocol/proto/configCodec.ts";
import type { RecoveryMethod } from "../state/apply/originRecords/historyId.ts";
import type { Rows } from "../state/mvcc/rows/rows.ts";
import type { HistoryDifference } from "./agreement/divergence.ts";
import type { StateComparison } from "./agreement/stateChecks.ts";
import type { Components } from "./components.ts";
import type { MemberCounters } from "./counters.ts";
import type { MemberStatus } from "./service.ts";
import type { AutoCompaction } from "./settings.ts";
import type { SlowedClient } from "./slowedClients.ts";
import type { Capacity } from "./space/capacity.ts";
import type { MinimumStop } from "./space/minimumMonitor.ts";
import type { SpaceForecast } from "./space/space.ts";
import type { SpaceLimit } from "./space/spaceLimits.ts";
import type { Operation } from "./store/operations.ts";

/** Values of a member at one moment. Counts start at zero with the member or with its store. */
export interface MemberNumbers {
  readonly status: MemberStatus;
  readonly counters: MemberCounters;

  readonly pendingCommands: number;
  readonly failedCommands: number;
  readonly pendingReads: number;
  readonly failedReads: number;
  readonly slowedClients: readonly SlowedClient[];
  /** Quorum rounds for reads that had to be repeated. */
  readonly slowReads: number;

  /** On the leader: whether each peer acknowledges entries. */
  readonly acceptingPeers: ReadonlyMap<MemberId, boolean>;
  /** See `Conflicts.sides`. */
  readonly conflict: readonly ServingHistory[];
  readonly historyDifferences: ReadonlyMap<MemberId, HistoryDifference>;
  readonly stateComparisons: ReadonlyMap<MemberId, StateComparison>;

  readonly sendingTo: readonly MemberId[];
  readonly receivingFrom: MemberId | undefined;
  readonly isDefragmenting: boolean;
  readonly operations: readonly Operation[];
  /** States that are pinned for downloads. */
  readonly openDownloads: number;

  /** Renewals by this member as leader. */
  readonly renewedLeases: number;
  /** Time of the member's clock. */
  readonly nowMs: number;
  readonly quota: SpaceLimit;
  /** The finite limits, beginning with the one that will be reached first. */
  readonly spaceForecasts: readonly SpaceForecast[];
  /** Whether free pages in the store would not return the reserve of the disk. */
  readonly isDiskReserveTaken: boolean;
  readonly expectsEarlyCompaction: boolean;
  /** The time since the last compaction, or since this member started. */
  readonly uncompactedSec: number;
  readonly retentionMin: Retention | undefined;
  /** Present while that minimum is what stops the writes. */
  readonly minimumStop: MinimumStop | undefined;
  /** The retention that is in force. */
  readonly autoCompaction: AutoCompaction | undefined;
  readonly prefixQuotas: () => readonly QuotaStatus[];
  readonly leaseFlood: Capacity["leaseFlood"];
  readonly featureLevel: number;
  readonly authRevision: number;
  readonly recoveryMethod: RecoveryMethod | undefined;

  readonly keys: number;
  /** The memory in use, by the name of its limit. */
  readonly memory: Pick<
    MemoryLimits,
    "indexBytes" | "watcherBytes" | "queuedWriteBytes" | "storeBacklogBytes"
  >;
  readonly memoryLimits: MemoryLimits;
  readonly memoryBudget: MemoryBudget;

  readonly compactedRevision: number;
  /** Applied bytes that are not written to the store yet. */
  readonly unflushedBytes: number;
  /** The time for which committed entries have waited for the store. */
  readonly pausedSec: number;
  readonly coldReads: Rows["coldNumbers"];

  readonly store: {
    readonly ranges: number;
    readonly puts: number;
    readonly deletes: number;
    readonly txns: number;
    readonly putBytes: number;
    readonly compactedRows: number;
  };
  readonly watch: {
    readonly streams: number;
    readonly watchers: number;
    readonly behind: number;
    readonly events: number;
    readonly pendingEvents: number;
  };
}

export function collectMemberNumbers(components: Components, status: MemberStatus): MemberNumbers {
  const { ports, counters, state, watches, pending, reads, store, leases, maintenance } =
    components;
  const { hub } = watches;
  const applier = state.current;

  return {
    status,
    counters,
    pendingCommands: components.writes.count,
    failedCommands: pending.failedCount,
    pendingReads: reads.count,
    failedReads: reads.failedCount,
    slowedClients: components.slowedClients.list(),
    slowReads: reads.slowCount,
    acceptingPeers: components.raft.acceptingPeers(),
    conflict: components.conflicts.sides,
    historyDifferences: components.divergence.differences,
    stateComparisons: components.states.comparisons,
    sendingTo: store.snapshots.sendingTo,
    receivingFrom: store.snapshots.receivingFrom,
    isDefragmenting: store.defragment.isRunning,
    operations: store.operations,
    openDownloads: store.downloads.count,
    renewedLeases: leases.renewedCount,
    nowMs: ports.clock.nowMs(),
    quota: maintenance.quota.limit,
    spaceForecasts: maintenance.space.forecasts,
    isDiskReserveTaken: maintenance.space.isDiskReserveTaken,
    expectsEarlyCompaction: maintenance.space.expectsEarlyCompaction,
    uncompactedSec: maintenance.space.uncompactedSec,
    minimumStop: maintenance.minimumStop,
    retentionMin: applier.config.values.retentionMin,
    autoCompaction: components.effective.autoCompaction,
    prefixQuotas: () => applier.config.quotas(),
    leaseFlood: () => maintenance.capacity.leaseFlood(),
    featureLevel: applier.store.featureLevel,
    authRevision: applier.auth.revision,
    recoveryMethod: applier.recoveryMethod,
    keys: applier.store.liveKeyCount,
    memory: {
      indexBytes: maintenance.memory.chargedBytes,
      watcherBytes: hub.bytes,
      queuedWriteBytes: components.writes.bytes,
      storeBacklogBytes: applier.store.backlogBytes,
    },
    memoryLimits: components.limits,
    memoryBudget: components.memory.budget,
    compactedRevision: applier.store.compactedRevision,
    unflushedBytes: applier.unflushedBytes,
    pausedSec: components.admission.stalls.pausedSec,
    coldReads: applier.store.rows.coldNumbers,
    store: applier.store.counters,
    watch: {
      streams: hub.streamCount,
      watchers: hub.watcherCount,
      behind: hub.behindCount,
      events: hub.eventCount,
      pendingEvents: hub.pendingEventCount,
    },
  };
}
