// How long a member gets to recover while another one serves. After the cluster has been slow, or
// without a leader, its members return at different times although none of them has failed.

/** Covers a change of leader, which the members learn of one after the other. */
export const patienceTicksMin = 3;
const extraTicksMax = 100;
const memoryTicks = 300;
/** A response within this time is no sign of overload. */
const promptTicksMax = 2;
/** The delays of an overloaded cluster vary by much more than their recent maximum. */
const delayFactor = 4;
/** An ordinary election is shorter, and must not delay the failover that follows it. */
const electionTicksMax = 10;

export class Patience {
  /** When each extension was last needed. */
  readonly #extensions = new Map<number, number>();

  ticks(nowTick: number): number {
    for (const [extension, tick] of this.#extensions) {
      if (nowTick - tick > memoryTicks) this.#extensions.delete(extension);
    }
    return patienceTicksMin + Math.max(0, ...this.#extensions.keys());
  }

  onResponse(waitedTicks: number, nowTick: number): void {
    this.#extend(delayFactor * (waitedTicks - promptTicksMax), nowTick);
  }

  onLeaderFound(leaderlessTicks: number, nowTick: number): void {
    if (leaderlessTicks > electionTicksMax) this.#extend(leaderlessTicks, nowTick);
  }

  #extend(ticks: number, nowTick: number): void {
    if (ticks > 0) this.#extensions.set(Math.min(ticks, extraTicksMax), nowTick);
  }
}
