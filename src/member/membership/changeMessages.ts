// Converts requests to change the membership, and their errors, to and from peer messages.
import {
  type EtcdError,
  errImpossibleChange,
  errLearnerNotReady,
  errMemberBadUrls,
  errMemberExists,
  errMemberNotFound,
  errMemberNotLearner,
  errNotEnoughStarted,
  errPeerUrlExists,
  errTooManyLearners,
  errUnhealthy,
} from "../../base/errors.ts";
import type { PeerMessage } from "../peer/messages.ts";
import { buildMemberAttributes, type ChangeRequest } from "./changeRequest.ts";

type RequestMessage = PeerMessage<"changeRequest">;
type RejectionMessage = PeerMessage<"changeRejection">;
type Reason = RejectionMessage["reason"];
export type ChangeNumber = RequestMessage["number"];

const errors: Readonly<Record<Reason, EtcdError>> = {
  impossible: errImpossibleChange("the leader rejected it"),
  memberExists: errMemberExists,
  peerUrlExists: errPeerUrlExists,
  notEnoughStarted: errNotEnoughStarted,
  badUrls: errMemberBadUrls,
  memberNotFound: errMemberNotFound,
  notLearner: errMemberNotLearner,
  learnerNotReady: errLearnerNotReady,
  tooManyLearners: errTooManyLearners,
  unhealthy: errUnhealthy,
};

export function requestMessage(number: ChangeNumber, request: ChangeRequest): RequestMessage {
  const { id, peerUrls } = buildMemberAttributes(request);
  return { kind: "changeRequest", number, change: request.kind, id, peerUrls };
}

export const extractRequest = ({ change: kind, id, peerUrls }: RequestMessage): ChangeRequest =>
  kind === "remove" || kind === "promote" ? { kind, id } : { kind, id, peerUrls };

export function rejectionMessage(number: ChangeNumber, error: EtcdError): RejectionMessage {
  const reason = (Object.keys(errors) as Reason[]).find((one) => errors[one] === error);
  return { kind: "changeRejection", number, reason: reason ?? "impossible" };
}

export const extractError = ({ reason }: RejectionMessage): EtcdError => errors[reason];
