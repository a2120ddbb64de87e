// Decides when a leader defers the messages that no commit needs (raft/deferral.ts): during a
// series of rounds, until the series pauses. It also releases them when a commit is late.
//
// A burst begins when a round starts less than half of `deferMsMax` after the previous one, and
// ends `deferMsMax` after its last round. A steady series begins and ends by the longer gap of
// `steadyGapFactor`. A stalled voter adds `deferMsMax` to the writes in progress. If all commits
// are that slow, steady rounds go to all voters, and little but the commit index is deferred.
import type { RaftNode } from "../../raft/node.ts";

/** The longest time that a commit waits for the chosen quorum before the other voters are used. */
export const deferMsMax = 5;
/**
 * The factor for `deferMsMax` while processors are short (spacing.ts). A commit is then late
 * because threads wait for each other, and the work of further voters would only add to that.
 */
const shortProcessorsFactor = 3;
/** Rounds are steady if their gaps are below this multiple of `deferMsMax`. */
export const steadyGapFactor = 3;
/** Steady rounds become a series only after this many, so a short script meets no deferral. */
export const steadyRoundsMin = 64;
/** A longer gap cancels this many steady rounds for each multiple of the steady gap. */
const pauseWeight = 8;
/** After a late commit, this many steady rounds go to all voters, since their speed may vary. */
export const broadcastRoundsMax = 4;
/**
 * Followers hold entries only while fewer than one in this many rounds is late. With slower disks
 * or links, a commit gains more from the fastest voters than the members gain from fewer syncs.
 */
export const roundsPerLateCommitMin = 8;

type Raft = Pick<
  RaftNode,
  "role" | "isCommitting" | "setDeferring" | "releaseDeferred" | "allowHolding"
>;

export class WriteSeries {
  /** When the commit counts as late; infinite while no voter lacks uncommitted entries. */
  #commitDueMs = Number.POSITIVE_INFINITY;
  #roundDueMs = 0;
  #steadyRounds = 0;
  #broadcastRoundsLeft = 0;
  /** Each late commit adds `roundsPerLateCommitMin`, and each round subtracts one. */
  #lateness = 0;
  isDeferring = false;
  readonly #raft: Raft;
  readonly #deferMs: number;

  /** @param deferMs see `deferMsMax`; with 0, nothing is deferred. */
  constructor(raft: Raft, deferMs: number) {
    this.#raft = raft;
    this.#deferMs = deferMs;
  }

  /** Whether enough rounds have followed each other for deferring between slower ones. */
  get isSteady(): boolean {
    return this.#steadyRounds >= steadyRoundsMin;
  }

  /**
   * Called before a round is proposed, `gapMs` after the previous one.
   * @returns whether its entries must be released to all voters.
   */
  onRound(nowMs: number, gapMs: number, areProcessorsShort: boolean): boolean {
    const raft = this.#raft;
    const deferMs = this.#deferMs * (areProcessorsShort ? shortProcessorsFactor : 1);
    if (deferMs === 0) return false;

    const steadyGapMs = steadyGapFactor * deferMs;
    const rounds = gapMs < steadyGapMs ? 1 : (-pauseWeight * gapMs) / steadyGapMs;
    this.#steadyRounds = Math.max(0, Math.min(this.#steadyRounds + rounds, 2 * steadyRoundsMin));

    const isBurst = 2 * gapMs < deferMs;
    this.#roundDueMs = nowMs + (isBurst ? deferMs : steadyGapMs);
    if (!this.isDeferring || !raft.isCommitting) this.#commitDueMs = Number.POSITIVE_INFINITY;
    if (!this.isDeferring && raft.role === "leader" && (isBurst || this.isSteady)) {
      this.#setDeferring(true);
    }

    this.#lateness = Math.max(0, this.#lateness - 1);
    raft.allowHolding(this.#lateness < roundsPerLateCommitMin);

    if (this.#broadcastRoundsLeft > 0 && !isBurst) {
      this.#broadcastRoundsLeft--;
      return true;
    }
    this.#commitDueMs = Math.min(this.#commitDueMs, nowMs + deferMs);
    return false;
  }

  /** While deferring: when `expire` has work, unless a round starts or commits first. */
  get dueMs(): number {
    if (!this.#raft.isCommitting) return this.#roundDueMs;
    return Math.min(this.#commitDueMs, this.#roundDueMs);
  }

  /** Call it in each turn while deferring. */
  expire(nowMs: number): void {
    if (nowMs >= this.#commitDueMs && this.#raft.isCommitting) {
      this.#commitDueMs = Number.POSITIVE_INFINITY;
      this.#broadcastRoundsLeft = broadcastRoundsMax;
      this.#lateness =
        Math.min(this.#lateness, 2 * roundsPerLateCommitMin) + roundsPerLateCommitMin;
      this.#raft.releaseDeferred();
    }
    if (nowMs >= this.#roundDueMs) this.#setDeferring(false);
  }

  #setDeferring(isDeferring: boolean): void {
    this.isDeferring = isDeferring;
    this.#raft.setDeferring(isDeferring);
  }
}
