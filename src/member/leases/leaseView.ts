// The current values of raft and the state machine that the leases need.

import type { LogIndex, MemberId, Revision, Term } from "../../base/brand.ts";
import type { RaftNode } from "../../raft/node.ts";
import type { Lessor } from "../../state/lease/lessor.ts";
import type { AppliedState } from "../appliedState.ts";
import type { MemberContext } from "../context.ts";

export class LeaseView {
  readonly #raft: RaftNode;
  readonly #state: AppliedState;

  constructor({ raft, state }: MemberContext) {
    this.#raft = raft;
    this.#state = state;
  }

  get lessor(): Lessor {
    return this.#state.current.lessor;
  }

  /** What can be seen now stays until the returned function is called. */
  hold(): () => void {
    const { store } = this.#state.current;
    return store.hold(store.revision);
  }

  get revision(): Revision {
    return this.#state.current.revision;
  }

  get leader(): MemberId {
    return this.#raft.leader;
  }

  get term(): Term {
    return this.#raft.term;
  }

  /**
   * The term that this member leads, once an entry of that term is applied, since the member then
   * knows all decisions of earlier leaders. Otherwise undefined.
   */
  get ledTerm(): Term | undefined {
    const { role, term } = this.#raft;
    return role === "leader" && this.#state.current.appliedTerm === term ? term : undefined;
  }

  get applied(): LogIndex {
    return this.#state.current.applied;
  }

  get isRepairing(): boolean {
    return this.#raft.isRepairing;
  }
}
