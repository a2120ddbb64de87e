// Combines the parts that handle the cluster's members: the list, changes, transfers of leadership,
// and what this member publishes.

import type { MemberId } from "../../base/brand.ts";
import type { EtcdError } from "../../base/errors.ts";
import type { Entry } from "../../raft/types.ts";
import type { MemberContext } from "../context.ts";
import type { Propose } from "../service.ts";
import { Changes } from "./changes.ts";
import { Introduction } from "./introduction.ts";
import { Transfers } from "./leaderTransfers.ts";
import { MemberDirectory } from "./memberDirectory.ts";

export class MembershipManager {
  readonly roster: MemberDirectory;
  readonly changes: Changes;
  readonly transfers: Transfers;
  readonly #introduction: Introduction;
  readonly #context: MemberContext;

  constructor(context: MemberContext, propose: Propose) {
    this.#context = context;
    this.roster = new MemberDirectory(context);
    this.changes = new Changes(context, this.roster);
    this.transfers = new Transfers(context);
    this.#introduction = new Introduction(context, this.roster, propose);
  }

  turn(): void {
    this.#introduction.turn();
    this.changes.turn();
  }

  tick(): void {
    this.#introduction.tick();
    this.changes.tick();
    this.transfers.tick();
  }

  onLeader(leader: MemberId): void {
    this.changes.onLeader();
    this.transfers.onLeader(leader);
  }

  /** Applies an entry of kind membership. */
  apply(entry: Entry): void {
    const learners = this.roster.list().filter(({ isLearner }) => isLearner);
    const origin = this.roster.apply(entry);
    if (this.#context.raft.role === "leader") {
      this.#context.counters.promotions += learners.filter(({ id }) => this.#isVoter(id)).length;
    }
    if (origin !== undefined) this.changes.onApplied(origin);
  }

  #isVoter(id: MemberId): boolean {
    return this.roster.list().some((member) => member.id === id && !member.isLearner);
  }

  refuseAll(error: EtcdError): void {
    this.changes.refuseAll(error);
    this.transfers.refuseAll(error);
  }
}
