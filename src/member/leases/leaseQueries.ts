// Waiting requests about leases, from this member's clients or on behalf of a peer's.
import type { LeaseId, MemberId, Revision } from "../../base/brand.ts";
import type { EtcdError } from "../../base/errors.ts";
import type { PeerMessage } from "../peer/messages.ts";
import type { RenewSink, TimeToLiveCompletion } from "./leaseRequests.ts";

export type LeaseRecord = PeerMessage<"leaseQueries">["queries"][number];
export type LeaseReply = PeerMessage<"leaseReplies">["replies"][number];

interface Query {
  readonly id: LeaseId;
  readonly requestType: LeaseRecord["requestType"];
  readonly createdTick: number;
}

export interface RenewQuery extends Query {
  readonly kind: "renew";
  readonly revision: Revision;
  readonly sink: RenewSink;
}

export interface TimeToLiveQuery extends Query {
  readonly kind: "timeToLive";
  readonly completion: TimeToLiveCompletion;
}

export interface PeerQuery extends Query {
  readonly kind: "peer";
  readonly peer: MemberId;
  readonly request: number;
}

export type LocalQuery = RenewQuery | TimeToLiveQuery;
export type LeaseQuery = LocalQuery | PeerQuery;

/** For the meaning of both numbers, see `LeaseReply`. */
export interface LeaseTimes {
  readonly ttlSec: number;
  readonly grantedTtlSec: number;
}

export function respondToLocal(query: LocalQuery, { ttlSec, grantedTtlSec }: LeaseTimes): void {
  if (query.kind === "renew") {
    query.sink.onRenewed(query.id, { ttlSec, revision: query.revision });
  } else {
    query.completion.onResponse({ ttlSec, grantedTtlSec, keys: [] });
  }
}

export function rejectLocal(query: LocalQuery, error: EtcdError): void {
  if (query.kind === "renew") query.sink.onRejected(error);
  else query.completion.onRejected(error);
}

export const isRenewal = ({ requestType }: Query): boolean => requestType === "renew";
