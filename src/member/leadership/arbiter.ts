// The duties of an arbiter: it reports its role to the other voters, which store nothing, and it
// chooses a successor when it has been elected.
import { type MemberId, noMember } from "../../base/brand.ts";
import type { PeerStatus } from "../../raft/node.ts";
import type { MemberContext } from "../context.ts";
import type { LinkProbes } from "./linkProbes.ts";

export class Arbiter {
  readonly #context: MemberContext;
  readonly #probes: LinkProbes;
  #reportTick = 0;
  #leadTicks = 0;
  /** The last leader or chosen successor, which may be unable to lead. */
  #avoided: MemberId | undefined;

  constructor(context: MemberContext, probes: LinkProbes) {
    this.#context = context;
    this.#probes = probes;
  }

  tick(): void {
    const { identity, settings, turns, raft } = this.#context;
    this.#leadTicks = raft.role === "leader" ? this.#leadTicks + 1 : 0;
    if (raft.role === "follower" && raft.leader !== noMember) this.#avoided = raft.leader;

    if (turns.tickCount < this.#reportTick) return;
    this.#reportTick = turns.tickCount + settings.timing.electionTicks / 2;
    for (const id of raft.latestMembership.voters) {
      if (id !== identity.id) this.#probes.send(id, { kind: "arbiter" });
    }
  }

  /**
   * An arbiter leads for half an election timeout, so that the writes that have waited for its
   * election need not wait for a second one.
   *
   * @param candidates the ordinary voters, in order of preference.
   * @returns the member that should take over now.
   */
  chooseSuccessor(candidates: readonly PeerStatus[]): MemberId | undefined {
    const { settings, raft } = this.#context;
    const { electionTicks, heartbeatTicks } = settings.timing;
    if (this.#leadTicks < electionTicks / 2) return undefined;

    const { commit } = raft.status();
    const caughtUp = candidates.filter(
      ({ match, silentTicks }) => match >= commit && silentTicks <= heartbeatTicks + 1,
    );
    const successor = caughtUp.find(({ id }) => id !== this.#avoided) ?? caughtUp[0];
    if (successor !== undefined) this.#avoided = successor.id;
    return successor?.id;
  }
}
