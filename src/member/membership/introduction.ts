// Entries that members propose on their own: the leader records the initial members of the cluster,
// and every member publishes its name, its client URLs and the identity of its log.

import { noMember } from "../../base/brand.ts";
import { CommandKind } from "../../state/apply/command.ts";
import {
  encodeAttributes,
  encodeContext,
  type MemberAttributes,
} from "../../state/apply/memberRecord.ts";
import type { MemberContext } from "../context.ts";
import type { ProposalCompletion, Propose } from "../service.ts";
import type { MemberDirectory } from "./memberDirectory.ts";
import type { PublishedAttributes } from "./memberInfo.ts";

export class Introduction implements ProposalCompletion {
  readonly #context: MemberContext;
  readonly #directory: MemberDirectory;
  readonly #propose: Propose;
  #isPublishing = false;
  #mayPublish = true;
  /** This member's record when it was last found correct. A change replaces the object. */
  #correctRecord: MemberAttributes | undefined;

  constructor(context: MemberContext, directory: MemberDirectory, propose: Propose) {
    this.#context = context;
    this.#directory = directory;
    this.#propose = propose;
  }

  turn(): void {
    if (!this.#mayPublish) return;
    if (this.#directory.isKnown) this.#publish();
    else if (this.#context.raft.mayChangeMembership) this.#proposeInitialMembers();
  }

  /** @returns whether the record of this member may still have to be published. */
  tick(): boolean {
    const record = this.#directory.get(this.#context.identity.id);
    this.#mayPublish = record === undefined || record !== this.#correctRecord;
    return this.#mayPublish && this.#context.identity.attributes !== undefined;
  }

  onOutcome(): void {
    this.#isPublishing = false;
    this.#mayPublish = false;
    this.#directory.onPublished();
  }

  onRejected(): void {
    this.#isPublishing = false;
    this.#mayPublish = false;
  }

  /** Records the initial members, so that a member that joins with an empty log learns them. */
  #proposeInitialMembers(): void {
    const { raft, identity } = this.#context;
    const { voters, learners } = raft.latestMembership;
    const members = identity.members.map((member) => ({ logId: 0, ...member }));
    const context = encodeContext({ origin: undefined, members });
    raft.proposeMembership({ kind: "initial", voters, learners }, context);
  }

  #publish(): void {
    const { identity, raft } = this.#context;
    const { id: self, attributes } = identity;
    if (attributes === undefined || this.#isPublishing) return;
    const known = this.#directory.get(self);
    if (known === undefined || raft.leader === noMember) return;

    // Try at most once per tick.
    this.#mayPublish = false;
    if (isSame(known, attributes)) {
      this.#correctRecord = known;
      return;
    }

    this.#isPublishing = true;
    const body = encodeAttributes({ ...attributes, id: self, peerUrls: [] });
    this.#propose(CommandKind.memberPublish, body, this);
  }
}

function isSame(known: MemberAttributes, attributes: PublishedAttributes): boolean {
  const { logId, name, clientUrls } = attributes;
  return (
    known.logId === logId &&
    known.name === name &&
    known.clientUrls.length === clientUrls.length &&
    known.clientUrls.every((url, i) => url === clientUrls[i])
  );
}
