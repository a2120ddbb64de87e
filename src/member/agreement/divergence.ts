// The peers whose history differs from this member's, and whether this member is on the side that
// has no quorum or has given way. Such a member is isolated: it serves no data, and keeps its own
// unchanged.

import { type MemberId, noMember } from "../../base/brand.ts";
import {
  positionText,
  runbookText,
  saveCommand,
  standByRemedy,
  standByText,
} from "../../protocol/agreementText.ts";
import { everyVoter } from "../../raft/membership.ts";
import { jointVote } from "../../raft/quorum.ts";
import { isConverted, RestoreMismatchError } from "../../state/apply/restoredState.ts";
import type { MemberContext } from "../context.ts";
import type { MemberTiming } from "../events.ts";
import { logTexts } from "../logTexts.ts";

export interface HistoryDifference {
  /** The lowest log index that is known to differ; 0 if the members began with different data. */
  readonly index: number;
  /** Whether the peer was a leader at the last comparison, or had one at the last handshake. */
  readonly isLeader: boolean;
  /** The ID of the peer's log, if a handshake has revealed the difference. */
  readonly logId?: number;
}

/**
 * A member that cannot reach all of its peers is isolated after this many election timeouts without
 * a leader.
 */
const leaderlessTimeoutsMax = 3;
/**
 * A restored member that is isolated stops only after this many election timeouts. Peers of release
 * 0.9 must find the difference too, or they reject it after a second restore.
 */
const stopDelayTimeouts = 2;

/**
 * How long a peer's report that it has a leader stays valid. It outlasts an election, and allows
 * for a rejected member dialling only about once per second.
 */
export const leaderReportTicks = ({ electionTicks, tickMs }: MemberTiming): number =>
  3 * electionTicks + 2_000 / tickMs;

const remedy = `stop it, save its data with ${saveCommand}, and replace it: see ${runbookText}`;
const restoreRemedy = `to keep the data of the others, keep the file from which this member was restored, remove this member from the cluster and add it again. To use that file instead, stop all members, save their data with ${saveCommand}, and restore them from the same file with the same program and --bump-revision`;
const conversionRemedy = `it was removed, or etcd has run on it after the others were converted. It may have writes that they lack, so ${remedy}`;

export class Divergence {
  readonly differences = new Map<MemberId, HistoryDifference>();
  /** Only `update` assigns it. */
  isIsolated = false;

  readonly #context: MemberContext;
  readonly #listeners: (() => void)[] = [];
  /** The peers to which this member gives way, each with the tick at which that ends. */
  readonly #standByTicks = new Map<MemberId, number>();
  #isolatedSinceTick = 0;
  #leaderlessSinceTick: number | undefined;

  constructor(context: MemberContext) {
    this.#context = context;
  }

  /** Why this member is isolated; undefined if it is not. */
  get reason(): string | undefined {
    if (!this.isIsolated) return undefined;

    const self = this.#nameOf(this.#context.identity.id);
    const listNames = (ids: Iterable<MemberId>): string =>
      [...ids]
        .map((id) => this.#nameOf(id))
        .sort()
        .join(", ");
    if (this.#onlyStandsBy) {
      return `${self} ${standByText} at ${listNames(this.#standByTicks.keys())}`;
    }

    const index = Math.min(...[...this.differences.values()].map((one) => one.index));
    const peers = listNames(this.differences.keys());
    return `the history of ${self} differs from that of ${peers} ${positionText(index)}`;
  }

  get isStandingBy(): boolean {
    return this.#standByTicks.size > 0;
  }

  /**
   * Isolates this member for a while. Call it whenever the peer reports a leader to which it must
   * give way.
   */
  standBy(peer: MemberId): void {
    const { settings, ports, turns } = this.#context;
    if (settings.historyCheck !== "enforce") return;
    this.#standByTicks.set(peer, turns.tickCount + leaderReportTicks(settings.timing));
    this.update();
    ports.requestTurn();
  }

  /** Whether the frames of the peer are dropped. */
  excludes(peer: MemberId): boolean {
    return this.differences.has(peer) && this.#context.settings.historyCheck === "enforce";
  }

  onIsolated(listener: () => void): void {
    this.#listeners.push(listener);
  }

  /** Only `HistoryChecks` calls it, which keeps the state of the peer in step. */
  set(peer: MemberId, difference: HistoryDifference | undefined): void {
    const { log } = this.#context.ports;
    if (difference !== undefined) {
      if (!this.differences.has(peer)) {
        const fields = { peer, name: this.#nameOf(peer), index: difference.index };
        log.error(`${logTexts.historyDiffers} ${positionText(difference.index)}`, fields);
      }
      this.differences.set(peer, difference);
    } else if (this.differences.delete(peer)) {
      log.info("the history of a peer no longer differs", { peer });
    }
    this.update();
  }

  /** Call it in each tick while there are differences, or while this member stands by. */
  update(): void {
    const { settings, ports, raft, turns } = this.#context;
    for (const [peer, lastTick] of this.#standByTicks) {
      if (turns.tickCount > lastTick) this.#standByTicks.delete(peer);
    }

    const hasLeader = raft.leader !== noMember && !this.differences.has(raft.leader);
    if (hasLeader || this.differences.size === 0) this.#leaderlessSinceTick = undefined;
    else this.#leaderlessSinceTick ??= turns.tickCount;

    const isIsolated =
      settings.historyCheck === "enforce" &&
      (this.isStandingBy || this.#isQuorumImpossible || this.#isLeaderDifferent);
    if (isIsolated && this.isIsolated && !this.#onlyStandsBy) this.#stopIfJustRestored();
    if (isIsolated === this.isIsolated) return;

    this.isIsolated = isIsolated;
    if (!isIsolated) {
      ports.log.info("serving data again: a quorum may share this member's history", {});
      return;
    }

    this.#isolatedSinceTick = turns.tickCount;
    for (const listener of this.#listeners) listener();
    ports.log.error("this member serves no data", {
      reason: this.reason ?? "",
      remedy: this.#onlyStandsBy ? standByRemedy : remedy,
    });
  }

  /**
   * A restored member that never had a leader can stop, since the source of its data still exists.
   */
  #stopIfJustRestored(): void {
    const { settings, ports, state, turns } = this.#context;
    if (state.current.restored === undefined || state.current.historyId !== undefined) return;
    const ticks = turns.tickCount - this.#isolatedSinceTick;
    if (ticks < stopDelayTimeouts * settings.timing.electionTicks) return;

    const steps = isConverted(state.current.restored) ? conversionRemedy : restoreRemedy;
    ports.fail(new RestoreMismatchError(`${this.reason}; ${steps}`));
  }

  /** Whether this member's side could serve if the other one stopped. */
  get #onlyStandsBy(): boolean {
    return this.isStandingBy && !this.#isQuorumImpossible;
  }

  get #isQuorumImpossible(): boolean {
    const membership = this.#context.raft.latestMembership;
    const votes = new Map(everyVoter(membership).map((id) => [id, !this.differences.has(id)]));
    return jointVote(votes, membership) === "lost";
  }

  get #isLeaderDifferent(): boolean {
    const { settings, turns } = this.#context;
    const ticks = turns.tickCount - (this.#leaderlessSinceTick ?? turns.tickCount);
    if (ticks < leaderlessTimeoutsMax * settings.timing.electionTicks) return false;
    return this.isIsolated || [...this.differences.values()].some(({ isLeader }) => isLeader);
  }

  #nameOf(id: MemberId): string {
    return this.#context.state.current.members.get(id)?.name || id.toString(16);
  }
}
