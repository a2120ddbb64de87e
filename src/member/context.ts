// What every component of a member receives: the member's identity, its settings, its ports to the
// outside, its Raft node and its applied state.

import type { MemberId } from "../base/brand.ts";
import type { MemoryAccounts } from "../base/memory/memoryAccounts.ts";
import type { MemoryLimits } from "../base/memory/memoryLimits.ts";
import type { RateLimitedLog } from "../base/rateLimitedLog.ts";
import type { RaftNode } from "../raft/node.ts";
import type { AppliedState } from "./appliedState.ts";
import type { MemberCounters } from "./counters.ts";
import type { EffectiveSettings } from "./effectiveSettings.ts";
import type { MemberInfo, PublishedAttributes } from "./membership/memberInfo.ts";
import type { MemberPorts } from "./ports.ts";
import type { RowFetches } from "./reads/rowFetches.ts";
import type { Scheduler } from "./scheduler.ts";
import type { MemberSettings } from "./settings.ts";
import type { SpaceRules } from "./space/spaceRules.ts";
import type { RequestTimes } from "./turn/requestTimes.ts";
import type { TurnRequests } from "./turn/turnRequests.ts";

export interface MemberContext {
  readonly identity: MemberIdentity;
  readonly settings: MemberSettings;
  /** Read the quota and the retention here, since the cluster may set them. */
  readonly effective: EffectiveSettings;
  readonly memory: MemoryAccounts;
  /** The limits of `memory`. They change, so read them when they are needed. */
  readonly limits: MemoryLimits;
  readonly spaceRules: SpaceRules;

  readonly ports: MemberPorts;
  readonly turns: TurnRequests;
  readonly raft: RaftNode;
  readonly state: AppliedState;
  readonly scheduler: Scheduler;
  readonly fetches: RowFetches;

  readonly counters: MemberCounters;
  readonly times: RequestTimes;
  /** The log for warnings that a peer or client could cause repeatedly. */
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
  /** The version of Quorlet. Without it, the member does not publish what it supports. */
  readonly release?: string;

  /** Whether --from-etcd has created the data directory. */
  readonly isImported?: boolean;
  /** Whether its store is empty even after an ordinary restart. */
  readonly isInMemory?: boolean;
  /** Whether to continue without the other members, as with etcd's --force-new-cluster. */
  readonly forceAlone?: boolean;
  /** Whether the previous start had that option too. */
  readonly wasForced?: boolean;
}
