// Decides when a leader defers the messages that no commit needs (raft/deferral.ts): during a series
// of rounds, until the series pauses or a commit is late.
import type { RaftNode } from "../../raft/node.ts";

/** Longest time for which a commit waits for the chosen quorum, before the other voters are used. */
export const deferMsMax = 5;
/** Rounds with gaps below half that time are a series at once. Up to this multiple of it ... */
export const steadyGapFactor = 3;
/** ... they become one after this many rounds, so that a short script meets no deferral. */
export const steadyRoundsMin = 64;
/** The number of steady rounds that one late commit or longer gap cancels. */
const irregularWeight = 8;

type Raft = Pick<RaftNode, "role" | "isCommitting" | "setDeferring">;

export class WriteSeries {
  #commitDueMs = 0;
  #roundDueMs = 0;
  #steadyRounds = 0;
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

  /** Called before a round is proposed, `gapMs` after the previous one. */
  onRound(nowMs: number, gapMs: number): void {
    const deferMs = this.#deferMs;
    const steadyGapMs = steadyGapFactor * deferMs;
    this.#count(gapMs < steadyGapMs ? 1 : (-irregularWeight * gapMs) / (steadyGapMs || 1));
    const isBurst = 2 * gapMs < deferMs;
    this.#roundDueMs = nowMs + (isBurst ? deferMs : steadyGapMs);
    if (!this.isDeferring || !this.#raft.isCommitting) this.#commitDueMs = nowMs + deferMs;
    if (this.isDeferring || this.#raft.role !== "leader") return;
    if (isBurst || this.isSteady) this.#setDeferring(true);
  }

  /** While deferring: when that ends, unless a round starts or commits first. */
  get dueMs(): number {
    return this.#raft.isCommitting ? this.#commitDueMs : this.#roundDueMs;
  }

  /** Sends the deferred messages. */
  end(): void {
    if (this.#raft.isCommitting) this.#count(-irregularWeight);
    this.#setDeferring(false);
  }

  #count(rounds: number): void {
    this.#steadyRounds = Math.max(0, Math.min(this.#steadyRounds + rounds, 2 * steadyRoundsMin));
  }

  #setDeferring(isDeferring: boolean): void {
    this.isDeferring = isDeferring;
    this.#raft.setDeferring(isDeferring);
  }
}
