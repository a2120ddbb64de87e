// Requests to change the membership, and the reasons to reject them, in etcd's order and words.

import type { MemberId } from "../../base/brand.ts";
import {
  type EtcdError,
  errLearnerNotReady,
  errMemberBadUrls,
  errMemberExists,
  errMemberNotFound,
  errMemberNotLearner,
  errNotEnoughStarted,
  errPeerUrlExists,
  errPeerUrlWithoutTls,
  errTooManyLearners,
  errUnhealthy,
} from "../../base/errors.ts";
import { majorityOf } from "../../raft/quorum.ts";
import { fitsRecord, type MemberAttributes } from "../../state/apply/memberRecord.ts";
import type { ChangePolicy } from "../settings.ts";
import type { MemberInfo } from "./memberInfo.ts";

export type ChangeRequest =
  | {
      /** Adds a member. Its id must never have been used. */
      readonly kind: "addVoter" | "addLearner";
      readonly id: MemberId;
      readonly peerUrls: readonly string[];
    }
  | { readonly kind: "update"; readonly id: MemberId; readonly peerUrls: readonly string[] }
  | { readonly kind: "remove"; readonly id: MemberId }
  /** Makes a learner a voter. */
  | { readonly kind: "promote"; readonly id: MemberId };

/** The cluster as its leader sees it. */
export interface ClusterView {
  readonly policy: ChangePolicy;
  readonly self: MemberId;
  readonly members: readonly MemberInfo[];
  isRemoved(id: MemberId): boolean;
  /** Whether the member was heard from within an election timeout. */
  isActive(id: MemberId): boolean;
  /** Whether the member has nearly all entries of the leader. */
  isInSync(id: MemberId): boolean;
}

/** The attributes that the log entry records for the changed member. */
export function buildMemberAttributes(request: ChangeRequest): MemberAttributes {
  const peerUrls = "peerUrls" in request ? request.peerUrls : [];
  return { id: request.id, logId: 0, name: "", peerUrls, clientUrls: [] };
}

/** @returns the leader's reason to reject the request now; undefined if it may be proposed. */
export function findChangeRejection(
  request: ChangeRequest,
  view: ClusterView,
): EtcdError | undefined {
  if (lacksTls(request, view.policy)) return errMemberBadUrls;
  switch (request.kind) {
    case "addVoter":
    case "addLearner":
      return checkAddition(request, view);
    case "update":
      return checkUpdate(request, view);
    case "remove":
      return checkRemoval(request, view);
    case "promote":
      return checkPromotion(request, view);
  }
}

/** Checks the URLs of a request. Any member can do this before it asks the leader. */
export function shapeRejection(
  request: ChangeRequest,
  policy: ChangePolicy,
): EtcdError | undefined {
  if (lacksTls(request, policy)) return errPeerUrlWithoutTls;
  return fitsRecord(buildMemberAttributes(request)) ? undefined : errMemberBadUrls;
}

export const isTlsUrl = (url: string): boolean => /^(https|wss|unixs|tunnel\+\w+):\/\//.test(url);

function lacksTls(request: ChangeRequest, { requiresTls }: ChangePolicy): boolean {
  if (requiresTls !== true || !("peerUrls" in request)) return false;
  return request.peerUrls.length === 0 || !request.peerUrls.every(isTlsUrl);
}

type Adding = Extract<ChangeRequest, { kind: "addVoter" | "addLearner" }>;

function checkAddition(request: Adding, view: ClusterView): EtcdError | undefined {
  const { members, policy } = view;
  const isLearner = request.kind === "addLearner";

  if (policy.strict && !(isLearner && policy.addsLearnersWhileDegraded)) {
    if (!isLearner && !mayGrow(selectVoters(members))) return errNotEnoughStarted;
    // The active voters must be a quorum of the enlarged cluster, unless there is only one voter.
    const voters = selectVoters(members);
    const active = voters.filter(({ id }) => view.isActive(id)).length;
    if (active < voters.length && active < majorityOf(voters.length + 1)) return errUnhealthy;
  }

  if (view.isRemoved(request.id)) return errMemberNotFound;
  if (members.some(({ id }) => id === request.id)) return errMemberExists;
  if (isTaken(request.peerUrls, members)) return errPeerUrlExists;
  const learners = members.filter((member) => member.isLearner).length;
  return isLearner && learners >= policy.learnersMax ? errTooManyLearners : undefined;
}

function checkUpdate(
  { id, peerUrls }: Extract<ChangeRequest, { kind: "update" }>,
  { members }: ClusterView,
): EtcdError | undefined {
  if (!members.some((member) => member.id === id)) return errMemberNotFound;
  const others = members.filter((member) => member.id !== id);
  return isTaken(peerUrls, others) ? errPeerUrlExists : undefined;
}

function checkRemoval({ id }: { readonly id: MemberId }, view: ClusterView): EtcdError | undefined {
  const found = view.members.find((member) => member.id === id);
  const voters = selectVoters(view.members);

  if (view.policy.strict && found?.isLearner !== true) {
    if (!mayShrink(voters.filter((voter) => voter.id !== id))) return errNotEnoughStarted;
    // Removing a member that is down does not reduce the number of working members.
    const isDown = id !== view.self && !view.isActive(id);
    const active = voters.filter((voter) => view.isActive(voter.id)).length;
    if (!isDown && active - 1 < majorityOf(voters.length - 1)) return errUnhealthy;
  }

  if (found === undefined) return errMemberNotFound;
  // etcd rejects removing the last voter even without the strict check.
  return voters.every((voter) => voter.id === id) ? errNotEnoughStarted : undefined;
}

function checkPromotion(
  { id }: { readonly id: MemberId },
  view: ClusterView,
): EtcdError | undefined {
  const found = view.members.find((member) => member.id === id);
  if (found !== undefined && !view.isInSync(id)) return errLearnerNotReady;

  const voters = selectVoters(view.members);
  const started = 1 + voters.filter(isStarted).length;
  if (view.policy.strict && started < majorityOf(voters.length + 1)) return errNotEnoughStarted;
  if (found === undefined) return errMemberNotFound;
  return found.isLearner ? undefined : errMemberNotLearner;
}

/**
 * Whether enough members have started for a quorum with one more voter that has not. A single
 * member may always be joined.
 */
function mayGrow(voters: readonly MemberInfo[]): boolean {
  const started = voters.filter(isStarted).length;
  if (started === 1 && voters.length === 1) return true;
  return started >= majorityOf(voters.length + 1);
}

function mayShrink(rest: readonly MemberInfo[]): boolean {
  return rest.length > 0 && rest.filter(isStarted).length >= majorityOf(rest.length);
}

const selectVoters = (members: readonly MemberInfo[]): readonly MemberInfo[] =>
  members.filter((member) => !member.isLearner);
const isStarted = ({ name }: MemberInfo): boolean => name !== "";
const isTaken = (urls: readonly string[], by: readonly MemberInfo[]): boolean =>
  by.some(({ peerUrls }) => peerUrls.some((url) => urls.includes(url)));
