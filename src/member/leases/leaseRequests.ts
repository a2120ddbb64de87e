// The member's interface for leases that api/ uses, except for the commands of the log.
import type { LeaseId, Revision } from "../../base/brand.ts";
import type { SortSteps } from "../../base/collections/sortSteps.ts";
import type { EtcdError } from "../../base/errors.ts";

/** Receives the results of renewals, possibly within the call that requests them. */
export interface RenewSink {
  /**
   * @param result `ttlSec` is 0 if the lease does not exist. The revision is that of the time of
   * the request.
   */
  onRenewed(id: LeaseId, result: { readonly ttlSec: number; readonly revision: Revision }): void;
  onRejected(error: EtcdError): void;
}

export interface LeaseTimeToLive {
  /** Whole seconds left; -1 if the lease does not exist. */
  readonly ttlSec: number;
  readonly grantedTtlSec: number;
  readonly keys: readonly Uint8Array[];
  /**
   * Replaces `keys` if there are more than `listedPerStepMax`. Lists the keys as of this call, in
   * latin1; permissions are not checked yet. The caller must end the list.
   */
  readonly manyKeys?: () => SortSteps<string>;
}

/** Longer lists of leases, or of the keys of one lease, are created in steps. */
export const listedPerStepMax = 2_048;

/** Exactly one of the two methods is called, once. */
export interface TimeToLiveCompletion {
  onResponse(respond: LeaseTimeToLive): void;
  onRejected(error: EtcdError): void;
}

/** A lease with its remaining time, by which it is sorted. */
export interface LeaseEnd {
  readonly id: LeaseId;
  readonly endMs: number;
}

export interface LeaseRequests {
  /** Minimum TTL, to which the proposer of a grant raises shorter ones. */
  readonly ttlSecMin: number;
  /**
   * Picks a positive id that is not in use on this member.
   * @param isDisposable see disposableIds.ts.
   */
  pickId(isDisposable?: boolean): LeaseId;
  /** Renews a lease without a log entry, since only the leader counts its time. */
  renew(id: LeaseId, sink: RenewSink): void;
  /** @param options `keys`: also return the attached keys. */
  timeToLive(id: LeaseId, options: { keys: boolean }, completion: TimeToLiveCompletion): void;

  /** Whether the lease exists in this member's state. */
  exists(id: LeaseId): boolean;
  /** Whether the lease has more than `listedPerStepMax` keys. */
  hasManyKeys(id: LeaseId): boolean;
  /** Leases in this member's state. The leader sorts them by remaining time. */
  list(): readonly LeaseId[];
  /**
   * Like `list`, for more than `listedPerStepMax` leases; undefined if there are fewer. The list
   * takes no memory until the returned function is called.
   */
  longList(): (() => SortSteps<LeaseEnd>) | undefined;
}
