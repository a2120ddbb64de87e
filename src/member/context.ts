// What every component of a member receives: the member's identity, its settings, its ports to the
// outside, its Raft node and its applied state.

import type { LeaseId, MemberId } from "../base/brand.ts";
import type { MemoryLimits } from "../base/memoryLimits.ts";
import type { Clock, Log, OnProgress, Random } from "../base/ports.ts";
import type { RateLimitedLog } from "../base/rateLimitedLog.ts";
import type { RaftNode } from "../raft/node.ts";
import type { Applier } from "../state/apply/applier.ts";
import type { StoreBackend } from "../storage/storeBackend.ts";
import type { RaftLog } from "../storage/wal/log.ts";
import type { AppliedState } from "./appliedState.ts";
import type { MemberCounters } from "./counters.ts";
import type { EffectiveSettings } from "./effectiveSettings.ts";
import type {
  LinkInfo,
  MemberInfo,
  PeerLogIds,
  PublishedAttributes,
} from "./membership/memberInfo.ts";
import type { PeerLink } from "./peer/link.ts";
import type { RowFetches } from "./rowFetches.ts";
import type { Scheduler } from "./scheduler.ts";
import type { MemberStatus } from "./service.ts";
import type { MemberSettings } from "./settings.ts";
import type { RequestTimes } from "./turn/requestTimes.ts";
import type { TurnRequests } from "./turn/turnRequests.ts";

export interface MemberContext {
  readonly identity: MemberIdentity;
  readonly settings: MemberSettings;
  /** Read the quota and the retention here, since the cluster may set them. */
  readonly effective: EffectiveSettings;
  /** The shares of `settings.memory`. */
  readonly limits: MemoryLimits;
  readonly ports: MemberPorts;
  readonly turns: TurnRequests;
  readonly raft: RaftNode;
  readonly state: AppliedState;
  readonly scheduler: Scheduler;
  readonly fetches: RowFetches;
  readonly counters: MemberCounters;
  readonly times: RequestTimes;
  /** For warnings that a peer or client could cause repeatedly. */
  readonly rateLimitedLog: RateLimitedLog;
  /** Whether this start needs a repair because the store was damaged, missing or too old. */
  readonly hasLostStore: boolean;
}

/** Describes one start of one member. */
export interface MemberIdentity {
  readonly clusterId: bigint;
  readonly id: MemberId;
  /** Increases with every start of this member. */
  readonly incarnation: number;
  /** The initial members of the cluster, or for a joining member those that it was given. */
  readonly members: readonly MemberInfo[];
  /** Attributes that this member publishes to the others. Default: none. */
  readonly attributes?: PublishedAttributes;
  /** Such as "0.7.0". Without it, the member does not publish what it supports. */
  readonly release?: string;
  /** Continue without the other members, which are lost permanently (etcd's --force-new-cluster). */
  readonly forceAlone?: boolean;
  /** Whether the previous start had that option too. */
  readonly wasForced?: boolean;
}

export interface MemberPorts {
  readonly clock: Clock;
  /** Unix time, which can also move backwards. Without it, no times of revisions are recorded. */
  readonly wallClock?: Clock;
  /** Reveals steps of the wall clock. Default: `clock`, which is unsuitable if tests can advance it. */
  readonly steadyClock?: Clock;
  readonly random: Random;
  readonly log: Log;
  readonly link: PeerLink;
  readonly raftLog: RaftLog;
  readonly backend: StoreBackend;
  /** The first log that each peer reported. Without it, they are kept in memory. */
  readonly peerLogIds?: PeerLogIds;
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
  /** Receives the feature level of the cluster if it is above 0, at the start and when it rises. */
  readonly onFeatureLevel?: (level: number) => void;
  /** Called when the member was removed from the cluster. It has stopped then. */
  readonly onRemoved?: () => void;
}
