// Election safety: a term has at most one leader, and a member votes at most once in it. A vote,
// even for the member itself, is durable before it counts. Terms never decrease.
import { type MemberId, noMember, type Term } from "../../base/brand.ts";
import type { MemberStatus } from "../../member/service.ts";
import type { HardState } from "../../raft/types.ts";
import { check, Violation } from "./violation.ts";

const name = "oneLeader";

export class OneLeader {
  readonly #leaders = new Map<Term, MemberId>();
  /** The latest durable term and vote of each member. */
  readonly #votes = new Map<MemberId, { readonly term: Term; readonly vote: MemberId }>();

  /** @returns true when this is a leader that was not known. */
  afterTurn({ id, role, term }: MemberStatus): boolean {
    if (role !== "leader") return false;

    const durableVote = this.#votes.get(id);
    if (
      durableVote === undefined ||
      durableVote.term < term ||
      (durableVote.term === term && durableVote.vote !== id)
    ) {
      throw new Violation(name, `m${id} leads term ${term}, its own vote is not durable`);
    }

    const known = this.#leaders.get(term);
    if (known === id) return false;
    check(known === undefined, name, () => `m${known} and m${id} lead term ${term}`);
    this.#leaders.set(term, id);
    return true;
  }

  onRollback(id: MemberId): void {
    this.#votes.delete(id);
  }

  /** Records the durable hard state, after a sync or a restart. */
  onDurable(id: MemberId, { term, vote }: HardState): void {
    const last = this.#votes.get(id);
    // Nearly every save repeats both.
    if (last?.term === term && last.vote === vote) return;

    if (last !== undefined) {
      check(term >= last.term, name, () => `m${id} went from term ${last.term} back to ${term}`);
      const keepsVote = term > last.term || last.vote === noMember || vote === last.vote;
      check(keepsVote, name, () => `m${id} votes for m${last.vote} and m${vote} in term ${term}`);
    }
    this.#votes.set(id, { term, vote });
  }
}
