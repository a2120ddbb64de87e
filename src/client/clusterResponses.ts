// The results of the member list and status requests.
import type { Header } from "./kv/results.ts";

/** A member, as the membership of the cluster records it. */
export interface ClusterMember {
  readonly id: bigint;
  /** The member's name, which is empty until the member has started. */
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  readonly isLearner: boolean;
}

/** The membership of the cluster, including members that are down. */
export interface MemberListResult {
  readonly header: Header;
  readonly members: readonly ClusterMember[];
}

/** The status of the member that responded. */
export interface StatusResult {
  readonly header: Header;
  readonly version: string;

  /** The leader's ID, or 0n if the member knows no leader. */
  readonly leader: bigint;
  /** The index of the last log entry that the member knows to be committed. */
  readonly raftIndex: number;
  readonly raftTerm: number;
  readonly raftAppliedIndex: number;

  readonly dbSizeBytes: number;
  readonly dbSizeInUseBytes: number;
  /** The storage quota, or 0 if there is none or the server is older than etcd 3.6. */
  readonly dbQuotaBytes: number;
  /** The version of the storage format. It is empty if the server is older than etcd 3.6. */
  readonly storageVersion: string;

  /** The ID of the cluster's data, or undefined if the member has none yet or is etcd. */
  readonly historyId: string | undefined;
  /** The active alarms and the member's problems, such as a missing leader. */
  readonly errors: readonly string[];
  readonly isLearner: boolean;
}
