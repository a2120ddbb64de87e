// The parts of a member: its settings, its ports to the outside, and what boot.ts has opened.

import type { LeaseId, MemberId } from "../base/brand.ts";
import type { Clock, Log, OnProgress, Random } from "../base/ports.ts";
import type { RaftConfig } from "../raft/config.ts";
import type { RaftNode } from "../raft/node.ts";
import type { Applier } from "../state/apply/applier.ts";
import type { ArrivingState } from "../state/apply/arrivingState.ts";
import type { ReadBounds } from "../state/apply/readBounds.ts";
import type { HashSeed } from "../state/mvcc/keyHash.ts";
import type { LongDeleteBounds } from "../state/mvcc/state.ts";
import type { WatchHub, WatchHubOptions } from "../state/watch/hub.ts";
import type { StoreBackend } from "../storage/storeBackend.ts";
import type { RaftLog } from "../storage/wal/log.ts";
import type { MemberCounters } from "./counters.ts";
import type { MemberTiming, SlowMs } from "./events.ts";
import type { ChangePolicy } from "./membership/changeRequest.ts";
import type { LinkInfo, PeerLogIds } from "./membership/memberDirectory.ts";
import type { MemberInfo } from "./membership/memberInfo.ts";
import type { PublishedAttributes } from "./membership/membershipManager.ts";
import type { PeerLink } from "./peer/link.ts";
import type { MemberStatus } from "./service.ts";
import type { AutoCompaction } from "./store/autoCompactor.ts";
import type { DataCheckSettings } from "./store/dataChecks.ts";
import type { CompactionBounds } from "./store/logCompaction.ts";
import type { QuotaSettings } from "./store/quota.ts";
import type { RequestTimes } from "./turn/requestTimes.ts";

/** Lower thresholds, with which the simulator's small data takes the paths of large data. */
export interface TaskLimits {
  /** Rows per step of a compaction, hash, backup, snapshot or defragmentation. */
  readonly stepRows?: number;
  /** Keys that may change during a defragmentation before it restarts. */
  readonly changedKeysMax?: number;
  /** Pages in one message of a backup. */
  readonly backupPages?: number;
  /** Keys in a chunk of the sorted index. */
  readonly chunkKeys?: number;
  /** Unwritten bytes from which writes are throttled. */
  readonly congestedBytes?: number;
  /** Time for which a leader defers messages. */
  readonly deferMs?: number;
  readonly watch?: Pick<WatchHubOptions, "roundRowsMax" | "bytesAtOnceMax">;
}

/** The role of a member in a cluster that spans several sites. */
export interface Placement {
  /** Leadership moves to the healthy voter with the highest value. Default: 0. */
  readonly leaderPriority?: number;
  /** As a learner, the member serves all client requests and is not promoted automatically. */
  readonly readReplica?: boolean;
}

export interface MemberConfig {
  readonly clusterId: bigint;
  readonly id: MemberId;
  /** Increases with every start of this member. */
  readonly incarnation: number;
  readonly timing: MemberTiming;
  /** The initial members of the cluster, or for a joining member those that it was told. */
  readonly members: readonly MemberInfo[];
  /** Attributes that this member publishes to the others. Default: none. */
  readonly told?: PublishedAttributes;
  readonly placement?: Placement;
  readonly changePolicy?: Partial<ChangePolicy>;
  /**
   * Continue without the other members, which are lost permanently (etcd's --force-new-cluster).
   */
  readonly forceAlone?: boolean;
  /** Interval of progress messages to an idle watcher. Default: etcd's 10 minutes. */
  readonly watchProgressMs?: number;
  /**
   * Size above which watch responses are split into fragments, if the watcher allows it. Default:
   * etcd's.
   */
  readonly eventBytesMax?: number;
  /** Bytes of written rows that stay in memory. Default: the store's own limit. */
  readonly recentBytesMax?: number;
  /**
   * Limits of the reads in one turn; longer reads continue in later turns. Default: the state
   * machine's own.
   */
  readonly readBounds?: ReadBounds;
  /** Limits for long deletions. Default: the store's own. */
  readonly longDeletes?: LongDeleteBounds;
  readonly taskLimits?: TaskLimits;
  /** Automatic compaction of the history. Default: none. */
  readonly autoCompaction?: AutoCompaction;
  /** Durations above which a request is logged as slow. Default: etcd's. */
  readonly slowMs?: SlowMs;
  /** Comparison of data with other members. Default: none. */
  readonly dataChecks?: DataCheckSettings;
  /** Size limit of the store. Default: none. */
  readonly quota?: QuotaSettings;
  /** Limits for removing entries from the log. */
  readonly compaction?: Partial<CompactionBounds>;
  /**
   * Interval at which the remaining time of a long lease is recorded. Default: etcd's 5 minutes.
   */
  readonly leaseCheckpointSec?: number;
  /** Whether a member asks for pre-votes before it campaigns. Default: true. */
  readonly preVote?: boolean;
  /** How raft confirms that reads are current (raft/config.ts). Default: by a quorum round. */
  readonly readMode?: RaftConfig["readMode"];
  /** Limits of the messages in transit to a peer. Defaults: see boot.ts. */
  readonly window?: Partial<Pick<RaftConfig, "maxAppendBytes" | "inflightMax">>;
}

export interface MemberPorts {
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  readonly link: PeerLink;
  readonly raftLog: RaftLog;
  readonly home: StoreBackend;
  /** The first log that each peer reported. Without it, they are kept in memory. */
  readonly births?: PeerLogIds;
  /** Asks the owner to call `turn()` soon. Several requests lead to one turn. */
  readonly requestTurn: () => void;
  /**
   * The same after a delay. Only the earliest request counts, so each turn must repeat those that
   * still apply. Without it, the next tick causes the turn.
   */
  readonly requestTurnIn?: (ms: number) => void;
  /** Reports how many rows have been read while a state is opened. */
  readonly onRowsRead?: OnProgress;
  /**
   * Called when the member cannot continue or its data cannot be trusted. The owner must stop it.
   */
  readonly fail: (error: Error) => void;
  /** Receives the state machine in use, at the start and after each snapshot. */
  readonly onState?: (applier: Applier) => void;
  /** Called when the leader or this member's role changes. */
  readonly onLeader?: (status: MemberStatus) => void;
  /** Called on the leader when a lease has expired and its keys are deleted. */
  readonly onLeaseExpired?: (id: LeaseId, keys: readonly string[]) => void;
  /** Receives the members to connect to, including this one, at the start and after each change. */
  readonly onLinks?: (members: readonly LinkInfo[]) => void;
  /** Called when the member was removed from the cluster. It has stopped then. */
  readonly onRemoved?: () => void;
}

export interface MemberCore {
  readonly raft: RaftNode;
  readonly applier: Applier;
  readonly hub: WatchHub;
  readonly tally: MemberCounters;
  readonly times: RequestTimes;
  readonly hashSeed: HashSeed;
  /** Opens the state in `home.engine`, which a snapshot replaces. */
  readonly openApplier: (built: ArrivingState["parts"]) => Applier;
}
