// Combines the parts that handle the cluster's members: the list, changes, transfers of leadership,
// and what this member publishes.

import type { MemberId } from "../../base/brand.ts";
import type { EtcdError } from "../../base/errors.ts";
import type { Entry } from "../../raft/types.ts";
import type { Admission } from "../admission.ts";
import type { MemberContext } from "../context.ts";
import { Changes } from "./changes.ts";
import { FeatureAgreement } from "./featureAgreement.ts";
import { Introduction } from "./introduction.ts";
import { Transfers } from "./leaderTransfers.ts";
import { MemberDirectory } from "./memberDirectory.ts";

export class MembershipManager {
  readonly directory: MemberDirectory;
  readonly changes: Changes;
  readonly transfers: Transfers;
  readonly features: FeatureAgreement;
  readonly #introduction: Introduction;
  readonly #context: MemberContext;

  constructor(context: MemberContext, admission: Admission) {
    this.#context = context;
    this.directory = new MemberDirectory(context);
    this.changes = new Changes(context, this.directory);
    this.transfers = new Transfers(context);
    this.#introduction = new Introduction(context, this.directory, admission.propose);
    this.features = new FeatureAgreement(context, this.directory, admission);
  }

  turn(): void {
    this.#introduction.turn();
    this.changes.turn();
  }

  /** @returns whether any part needs the next tick. */
  tick(): boolean {
    const parts = [this.#introduction, this.changes, this.transfers, this.features];
    // Every part must tick, so `some` would stop too early.
    return parts.map((part) => part.tick()).includes(true);
  }

  onLeader(leader: MemberId): void {
    this.changes.onLeader();
    this.transfers.onLeader(leader);
    this.features.onLeader();
  }

  /** Applies an entry of kind membership. */
  apply(entry: Entry): void {
    const learners = this.directory.list().filter(({ isLearner }) => isLearner);
    const origin = this.directory.apply(entry);
    if (this.#context.raft.role === "leader") {
      this.#context.counters.promotions += learners.filter(({ id }) => this.#isVoter(id)).length;
    }
    if (origin !== undefined) this.changes.onApplied(origin);
  }

  #isVoter(id: MemberId): boolean {
    return this.directory.list().some((member) => member.id === id && !member.isLearner);
  }

  rejectAll(error: EtcdError): void {
    this.changes.rejectAll(error);
    this.transfers.rejectAll(error);
    this.features.rejectAll(error);
  }
}
