// Adds, promotes and removes members through any member, during faults. The committed log, not the
// response, determines the outcome of a change.
import type { MemberId } from "../../base/brand.ts";
import type { ChangeRequest } from "../../member/membership/changeRequest.ts";
import { everyMember } from "../../raft/membership.ts";
import type { Membership } from "../../raft/types.ts";
import type { SimMember } from "../simMember.ts";
import type { World } from "../world.ts";

/** Weighted kinds of changes other than removals, so that clusters tend to grow. */
const weightedKinds = ["addVoter", "addLearner", "addLearner", "promote", "promote"] as const;

/** One addition in this many reuses the ID of a removed member. */
const reuseIdOneIn = 3;

export interface OperatorParts {
  readonly members: readonly SimMember[];
  /** Returns the last committed membership. */
  readonly membership: () => Membership;
  /** Returns the IDs that have never been members, in order. */
  readonly spares: () => readonly MemberId[];
  /** Former members, whose IDs must not be used again. */
  readonly removed: () => readonly MemberId[];
}

export class Operator {
  readonly #world: World;
  readonly #parts: OperatorParts;
  /** Pending requests, with the member that received each. */
  readonly #open = new Set<{ readonly at: MemberId }>();
  #running = true;

  constructor(world: World, parts: OperatorParts) {
    this.#world = world;
    this.#parts = parts;
  }

  get openCount(): number {
    return this.#open.size;
  }

  /** The member's pending requests get no response, but may still be applied. */
  onCrash(id: MemberId): void {
    for (const target of this.#open) {
      if (target.at === id) this.#open.delete(target);
    }
  }

  begin(): void {
    if (this.#world.config.operator.gapUs > 0) this.#next();
  }

  /** Stops new requests. Pending ones may still be applied. */
  end(): void {
    this.#running = false;
  }

  #next(): void {
    const { queue, random, config } = this.#world;
    queue.after(1 + random.integer(2 * config.operator.gapUs), () => {
      if (!this.#running) return;
      this.#requestChange();
      this.#next();
    });
  }

  #requestChange(): void {
    const { trace, sites } = this.#world;
    const request = this.#draw();
    const at = this.#chooseTarget();
    if (request === undefined || at?.isUp !== true) return;

    const { kind, id } = request;
    const target = { at: at.id };
    this.#open.add(target);
    if (trace.on) trace.line(`operator requests from m${at.id}: ${kind} m${id}`);

    const completion = {
      onResult: () => {
        this.#open.delete(target);
        sites.count(`member.${kind}`);
      },
      onRejected: (error: Error) => {
        this.#open.delete(target);
        sites.count("member.rejected");
        if (trace.on) trace.line(`operator receives an error for ${kind} m${id}: ${error.message}`);
      },
    };
    at.request((service) => service.changeMembership(request, completion));
  }

  #chooseTarget(): SimMember | undefined {
    const { random, config } = this.#world;
    const { members } = this.#parts;
    const leads = ({ member }: SimMember): boolean => member?.service.status().role === "leader";
    const leaders = random.oneIn(config.operator.targetLeaderOneIn) ? members.filter(leads) : [];
    const target = leaders.length > 0 ? leaders : members;
    return target[random.integer(target.length)];
  }

  #draw(): ChangeRequest | undefined {
    const { random, config } = this.#world;
    const kind =
      weightedKinds[random.integer(weightedKinds.length + config.operator.removes)] ?? "remove";
    const pick = (ids: readonly MemberId[]): MemberId | undefined =>
      ids[random.integer(Math.max(1, ids.length))];
    const membership = this.#parts.membership();

    if (kind === "remove" || kind === "promote") {
      const id = pick(kind === "remove" ? everyMember(membership) : membership.learners);
      return id === undefined ? undefined : { kind, id };
    }

    const reusedId = random.oneIn(reuseIdOneIn) ? pick(this.#parts.removed()) : undefined;
    const id = reusedId ?? this.#parts.spares()[0];
    if (id === undefined) return undefined;
    return { kind, id, peerUrls: [peerUrlOf(id)] };
  }
}

export const peerUrlOf = (id: MemberId): string => `http://m${id}:2380`;
