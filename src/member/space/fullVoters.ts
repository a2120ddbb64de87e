// Counts the voters that have reached a limit of their own. Writes stop only if the others are no
// majority, so a learner, or a minority with less memory or disk space, never stops the cluster.

import type { MemberId } from "../../base/brand.ts";
import type { Clock } from "../../base/ports.ts";
import { majorityOf } from "../../raft/quorum.ts";

/** A member repeats its report at this interval while it is at its limit. */
export const fullReportEveryMs = 1_000;
const reportLifetimeMs = 5 * fullReportEveryMs;

export class FullVoters {
  readonly #self: MemberId;
  readonly #clock: Clock;
  /** When each peer last reported that it has reached the limit. */
  readonly #reportsMs = new Map<MemberId, number>();

  constructor(self: MemberId, clock: Clock) {
    this.#self = self;
    this.#clock = clock;
  }

  onReport(from: MemberId, isFull: boolean): void {
    if (isFull) this.#reportsMs.set(from, this.#clock.nowMs());
    else this.#reportsMs.delete(from);
  }

  /**
   * Whether a voter is full, and the voters with space are no majority.
   * @param mayCount whether a peer that is not full counts as having space.
   */
  mustStopWrites(
    voters: readonly MemberId[],
    isSelfFull: boolean,
    mayCount: (peer: MemberId) => boolean = () => true,
  ): boolean {
    if (!isSelfFull && this.#reportsMs.size === 0) return false;

    const oldestMs = this.#clock.nowMs() - reportLifetimeMs;
    const isFull = (id: MemberId): boolean =>
      id === this.#self ? isSelfFull : (this.#reportsMs.get(id) ?? -Infinity) >= oldestMs;
    const withSpace = voters.filter((id) => !isFull(id) && (id === this.#self || mayCount(id)));
    return voters.some(isFull) && withSpace.length < majorityOf(voters.length);
  }
}
