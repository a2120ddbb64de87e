// A client that sends bursts of puts to one member, and a bystander that must not wait behind them.
import { defaultTiming } from "../../member/events.ts";
import { check } from "../checkers/violation.ts";
import type { SimMember } from "../simMember.ts";
import type { World } from "../world.ts";
import type { Operation, OperationState } from "./operation.ts";

const greedyClientId = -1;
/** Its put is small, since larger ones wait by design while the store is behind. */
export const bystanderId = -2;
const burstPuts = 60;
const burstsMax = 3;
/**
 * The largest window of the simulator and the commands that may pass the queue, for two attempts.
 */
const overtakingPutsMax = 30;

type SendPut = (
  client: number,
  member: SimMember,
  onEnd: (state: OperationState, op: Operation) => void,
) => void;

export class GreedyClient {
  readonly #world: World;
  readonly #members: readonly SimMember[];
  readonly #send: SendPut;
  #isRunning = true;

  constructor(world: World, members: readonly SimMember[], send: SendPut) {
    this.#world = world;
    this.#members = members;
    this.#send = send;
  }

  begin(): void {
    const { queue, random, config } = this.#world;
    for (let i = 0; i < burstsMax; i++) {
      queue.after(1 + random.integer(config.faultsUs), () => this.#burst());
    }
  }

  end(): void {
    this.#isRunning = false;
  }

  #burst(): void {
    const member = this.#members[this.#world.random.integer(this.#members.length)];
    const service = member?.member?.service;
    if (!this.#isRunning || member?.isUp !== true || service === undefined) return;

    const { ticks } = member;
    const { term, leader } = service.status();
    const revisions: number[] = [];
    for (let i = 0; i < burstPuts; i++) {
      this.#send(greedyClientId, member, (state, op) => {
        if (state === "done") revisions.push(op.revision);
      });
    }

    this.#send(bystanderId, member, (state, op) => {
      // On a follower, the network can lose or reorder a batch, so that later ones overtake it.
      const isUndisturbed =
        leader === member.id &&
        service.term === term &&
        member.ticks - ticks < defaultTiming.electionTicks;
      if (state !== "done" || !isUndisturbed) return;

      this.#world.sites.count("fairness.verified");
      // Revisions give the order, since a response can be delayed while its previous row is read.
      const served = revisions.filter((revision) => revision < op.revision).length;
      check(
        served <= overtakingPutsMax,
        "fairness",
        () => `m${member.id} serves ${served} puts of a greedy client before a bystander's put`,
      );
    });
  }
}
