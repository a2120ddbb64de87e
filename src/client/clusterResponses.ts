// The results of the member list and status requests.
import type { Header } from "./kv/results.ts";

export interface ClusterMember {
  readonly id: bigint;
  /** Empty until the member has started. */
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  readonly isLearner: boolean;
}

export interface MemberListResult {
  readonly header: Header;
  readonly members: readonly ClusterMember[];
}

/** The status of the member that responded. */
export interface StatusResult {
  readonly header: Header;
  readonly version: string;
  /** 0n if unknown. */
  readonly leader: bigint;
  readonly raftIndex: number;
  readonly raftTerm: number;
  readonly raftAppliedIndex: number;
  readonly dbSizeBytes: number;
  readonly dbSizeInUseBytes: number;
  /** 0 if there is no quota or the server is older than etcd 3.6. */
  readonly dbQuotaBytes: number;
  /** Empty if the server is older than etcd 3.6. */
  readonly storageVersion: string;
  /** Identifies the cluster's data. Undefined if the member has none yet, as with etcd. */
  readonly historyId: string | undefined;
  readonly errors: readonly string[];
  readonly isLearner: boolean;
}
