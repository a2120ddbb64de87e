// The pairs of peers that ask this member to relay between them, and the voters that need it to
// reach a majority. A member that stops waits for those.
//
// A peer without a direct route sends pings through every other member, so a pair is recorded
// before it has selected a relay, and also while one of its members is down.

import type { MemberId } from "../../base/brand.ts";
import { majorityOf } from "../../raft/quorum.ts";

/** A link that has been relayed for this long is not expected to become direct soon. */
export const relayedMsMax = 60_000;

/** Whether a request to forward was impossible, or carried a ping or pong, or another frame. */
export type Forwarded = "nothing" | "probe" | "frame";

interface Pair {
  readonly members: readonly [MemberId, MemberId];
  requestTick: number;
  requestMs: number;
  /** How long the pair has been relayed, without the time in which one member was down. */
  relayedMs: number;
  frameTick: number;
  /** Last tick in which a pong proved the direct link of the pair. */
  directTick: number;
}

const formatPairKey = (a: MemberId, b: MemberId): string => (a < b ? `${a} ${b}` : `${b} ${a}`);

export class RelayedPairs {
  readonly #pairs = new Map<string, Pair>();
  readonly #pingTicks: number;
  readonly #timeoutTicks: number;

  constructor(pingTicks: number, timeoutTicks: number) {
    this.#pingTicks = pingTicks;
    this.#timeoutTicks = timeoutTicks;
  }

  /** Forgets every pair that has a member outside of `peers`. */
  keep(peers: readonly MemberId[]): void {
    for (const [key, { members }] of this.#pairs) {
      if (!members.every((id) => peers.includes(id))) this.#pairs.delete(key);
    }
  }

  onRequest(members: Pair["members"], forwarded: Forwarded, tick: number, nowMs: number): void {
    const key = formatPairKey(...members);
    let pair = this.#pairs.get(key);
    if (pair === undefined || !this.#isRequested(pair, tick)) {
      const never = Number.NEGATIVE_INFINITY;
      const times = { requestTick: tick, requestMs: nowMs, frameTick: never, directTick: never };
      pair = { members, relayedMs: 0, ...times };
      this.#pairs.set(key, pair);
    }

    if (forwarded !== "nothing") pair.relayedMs += nowMs - pair.requestMs;
    if (forwarded === "frame") pair.frameTick = tick;
    pair.requestTick = tick;
    pair.requestMs = nowMs;
  }

  onDirect(a: MemberId, b: MemberId, tick: number): void {
    const pair = this.#pairs.get(formatPairKey(a, b));
    if (pair !== undefined) pair.directTick = tick;
  }

  /** The pairs that have recently asked for a relay. */
  requested(tick: number): readonly Pair["members"][] {
    const pairs = [...this.#pairs.values()].filter((pair) => this.#isRequested(pair, tick));
    return pairs.map(({ members }) => members);
  }

  /**
   * Two peers count as linked unless they are known to need this member.
   *
   * @param voters all voters, which may include this member.
   * @param running the peers that this member reaches.
   * @returns the voters that would reach no majority without this member, although one is running.
   */
  dependents(
    voters: readonly MemberId[],
    running: readonly MemberId[],
    tick: number,
  ): readonly MemberId[] {
    const remaining = voters.filter((id) => running.includes(id));
    const majority = majorityOf(voters.length);
    if (remaining.length < majority) return [];

    const isLinked = (a: MemberId, b: MemberId): boolean =>
      !this.#needsRelay(this.#pairs.get(formatPairKey(a, b)), tick);
    // A member is linked to itself, so this includes the direct link.
    const reaches = (a: MemberId, b: MemberId): boolean =>
      running.some((via) => isLinked(a, via) && isLinked(via, b));
    const countReachable = (a: MemberId): number => remaining.filter((b) => reaches(a, b)).length;
    return remaining.filter((id) => countReachable(id) < majority);
  }

  /** A pair continues to use its relay for a while after its direct link is up. */
  #needsRelay(pair: Pair | undefined, tick: number): boolean {
    if (pair === undefined || !this.#isRequested(pair, tick)) return false;
    const sinceTick = tick - this.#pingTicks;
    const isDirect = pair.directTick >= sinceTick && pair.frameTick < sinceTick;
    return !isDirect && pair.relayedMs < relayedMsMax;
  }

  #isRequested({ requestTick }: Pair, tick: number): boolean {
    return tick - requestTick <= this.#timeoutTicks;
  }
}
