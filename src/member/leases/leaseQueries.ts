// Waiting requests about leases, from this member's clients or from a peer that asks for its own
// clients.
import type { LeaseId, MemberId, Revision } from "../../base/brand.ts";
import type { EtcdError } from "../../base/errors.ts";
import { LeaseRequestFrame } from "./leaseFrames.ts";
import type { RenewSink, TimeToLiveCompletion } from "./leaseRequests.ts";

interface Question {
  readonly id: LeaseId;
  readonly what: LeaseRequestFrame;
  readonly createdTick: number;
}

export interface RenewQuestion extends Question {
  readonly kind: "renew";
  readonly revision: Revision;
  readonly sink: RenewSink;
}

export interface TimeToLiveQuestion extends Question {
  readonly kind: "timeToLive";
  readonly completion: TimeToLiveCompletion;
}

export interface PeerQuestion extends Question {
  readonly kind: "peer";
  readonly peer: MemberId;
  readonly request: number;
}

export type OwnQuestion = RenewQuestion | TimeToLiveQuestion;
export type LeaseQuestion = OwnQuestion | PeerQuestion;

/** For the meaning of both numbers, see `LeaseReply`. */
export interface LeaseTimes {
  readonly ttlSec: number;
  readonly grantedTtlSec: number;
}

export function respondToOwn(question: OwnQuestion, { ttlSec, grantedTtlSec }: LeaseTimes): void {
  if (question.kind === "renew") {
    question.sink.onRenewed(question.id, { ttlSec, revision: question.revision });
  } else question.completion.onResponse({ ttlSec, grantedTtlSec, keys: [] });
}

export function rejectOwn(question: OwnQuestion, error: EtcdError): void {
  if (question.kind === "renew") question.sink.onRejected(error);
  else question.completion.onRejected(error);
}

export const isRenewal = ({ what }: Question): boolean => what === LeaseRequestFrame.renew;
