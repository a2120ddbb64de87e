// The Lease messages (reference: the public etcd v3 API). Ids are exact. TTLs are in seconds;
// decoders limit them to safe integers, far above the longest allowed TTL.
import type { LeaseId } from "../../base/brand.ts";
import type { ResponseHeader } from "./responses.ts";

export interface LeaseGrantRequest {
  /** Requested TTL in seconds; any number is possible. */
  readonly ttlSec: number;
  /** With 0, the server chooses the ID. */
  readonly id: LeaseId;
  /**
   * Whether the lease is only for one write, so that it may end early once it has no keys. This
   * field is Quorlet's own: etcd ignores it, and so does a member if the client chooses the ID.
   */
  readonly isDisposable?: boolean;
}

/** LeaseRevokeRequest and LeaseKeepAliveRequest, which only contain the id. */
export interface LeaseIdRequest {
  readonly id: LeaseId;
}

/** LeaseGrantResponse and LeaseKeepAliveResponse, which have the same field numbers. */
export interface LeaseTtlReply {
  readonly id: LeaseId;
  /** The TTL is 0 in the response to a keep-alive for an unknown lease. */
  readonly ttlSec: number;
}

export interface LeaseTimeToLiveReply {
  readonly id: LeaseId;
  /** Remaining time in whole seconds; -1 for an unknown lease. */
  readonly ttlSec: number;
  readonly grantedTtlSec: number;
  readonly keys: readonly Uint8Array[];
}

export interface LeaseTtlResponse extends LeaseTtlReply {
  readonly header: ResponseHeader;
}
