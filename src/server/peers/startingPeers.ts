// Tracks the members that have been added a moment ago, and have not started yet.
import type { MemberId } from "../../base/brand.ts";
import type { Clock } from "../../base/ports.ts";

export const startMsMax = 30_000;
/** Why a member that already listens still refuses its peers. */
export const startingReason = "the member is starting";

export class StartingPeers {
  readonly #clock: Clock;
  #addedMs = new Map<MemberId, number>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** A member has no name until its first start. */
  follow(members: readonly { readonly id: MemberId; readonly name: string }[]): void {
    const nowMs = this.#clock.nowMs();
    const unstarted = members.filter(({ name }) => name === "");
    this.#addedMs = new Map(unstarted.map(({ id }) => [id, this.#addedMs.get(id) ?? nowMs]));
  }

  has(peer: MemberId): boolean {
    const addedMs = this.#addedMs.get(peer);
    return addedMs !== undefined && this.#clock.nowMs() - addedMs < startMsMax;
  }
}
