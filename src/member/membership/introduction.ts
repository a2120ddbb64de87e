// Entries that members propose on their own: the leader records the initial members of the cluster,
// and every member publishes its name, its client URLs and the identity of its log.

import { type MemberId, noMember } from "../../base/brand.ts";
import type { RaftNode } from "../../raft/node.ts";
import { CommandKind } from "../../state/apply/command.ts";
import {
  encodeAttributes,
  encodeContext,
  type MemberAttributes,
} from "../../state/apply/memberRecord.ts";
import type { ProposalCompletion } from "../service.ts";
import type { MemberDirectory } from "./memberDirectory.ts";
import type { MemberInfo } from "./memberInfo.ts";

export interface IntroductionParts {
  readonly self: MemberId;
  readonly raft: RaftNode;
  readonly roster: MemberDirectory;
  /** The initial members, from the configuration. */
  readonly given: readonly MemberInfo[];
  /** Undefined if this member has nothing to publish. */
  readonly told: Omit<MemberAttributes, "id" | "peerUrls"> | undefined;
  readonly propose: (kind: CommandKind, body: Uint8Array, completion: ProposalCompletion) => void;
}

export class Introduction implements ProposalCompletion {
  readonly #parts: IntroductionParts;
  #isPublishing = false;
  #mayPublish = true;

  constructor(parts: IntroductionParts) {
    this.#parts = parts;
  }

  turn(): void {
    const { roster, raft } = this.#parts;
    if (roster.isKnown) this.#publish();
    else if (raft.mayChangeMembership) this.#begin();
  }

  tick(): void {
    this.#mayPublish = true;
  }

  onOutcome(): void {
    this.#isPublishing = false;
    this.#mayPublish = false;
    this.#parts.roster.onPublished();
  }

  onRefused(): void {
    this.#isPublishing = false;
    this.#mayPublish = false;
  }

  /** Records the initial members, so that a member that joins with an empty log learns them. */
  #begin(): void {
    const { raft, given } = this.#parts;
    const { voters, learners } = raft.latestMembership;
    const members = given.map((member) => ({ birth: 0, ...member }));
    const context = encodeContext({ origin: undefined, members });
    raft.proposeMembership({ kind: "initial", voters, learners }, context);
  }

  #publish(): void {
    const { self, roster, raft, told, propose } = this.#parts;
    if (told === undefined || this.#isPublishing || !this.#mayPublish) return;
    const known = roster.get(self);
    if (known === undefined || raft.leader === noMember) return;
    // Compare once per tick, not in every turn.
    this.#mayPublish = false;
    if (isSame(known, told)) return;
    this.#isPublishing = true;
    const body = encodeAttributes({ ...told, id: self, peerUrls: [] });
    propose(CommandKind.memberPublish, body, this);
  }
}

function isSame(known: MemberAttributes, told: Omit<MemberAttributes, "id" | "peerUrls">): boolean {
  const { birth, name, clientUrls } = told;
  return (
    known.birth === birth &&
    known.name === name &&
    known.clientUrls.length === clientUrls.length &&
    known.clientUrls.every((url, i) => url === clientUrls[i])
  );
}
