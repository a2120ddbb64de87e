// Information about a member that all members share.
import type { MemberId } from "../../base/brand.ts";
import type { MemberAttributes } from "../../state/apply/memberRecord.ts";

export interface MemberInfo {
  readonly id: MemberId;
  /** The name is empty until the member has started. */
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  readonly isLearner: boolean;
}

/** The ID of the first log with which each peer has taken part in this history. */
export interface PeerLogIds {
  get(peer: MemberId): number | undefined;
  /** Returns when the value is as durable as this member's own log. */
  set(peer: MemberId, logId: number): void;
}

/** A member to which a connection may be needed. */
export type LinkInfo = MemberAttributes & { readonly isLearner: boolean };

/** Attributes that a member publishes about itself. */
export type PublishedAttributes = Omit<MemberAttributes, "id" | "peerUrls">;

export const listVoterIds = (members: readonly MemberInfo[]): readonly MemberId[] =>
  members.filter(({ isLearner }) => !isLearner).map(({ id }) => id);
