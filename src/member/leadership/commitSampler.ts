// Times at most one of the leader's entries per tick: until it is committed, and until it is on the
// leader's own disk. An entry commits first only if the followers form a faster quorum.
import type { LogIndex, MemberId } from "../../base/brand.ts";
import type { Clock } from "../../base/ports.ts";
import type { RaftNode } from "../../raft/node.ts";

export interface CommitSample {
  readonly startMs: number;
  readonly commitMs: number;
  readonly diskMs: number;
  /** False if the entry may have been on its way before `startMs`. */
  readonly isFromAppend: boolean;
  /** The peers that had the entry when it was committed. */
  readonly fastPeers: readonly MemberId[];
}

export class CommitSampler {
  readonly #raft: RaftNode;
  readonly #clock: Clock;
  #isDue = false;
  /** The entry being timed. */
  #index: LogIndex | undefined;
  #startMs = 0;
  /** The end of the log when a sample last became possible. */
  #earlierIndex = 0;
  #isFromAppend = false;
  #commitMs: number | undefined;
  #diskMs: number | undefined;
  #fastPeers: readonly MemberId[] = [];

  constructor(raft: RaftNode, clock: Clock) {
    this.#raft = raft;
    this.#clock = clock;
  }

  tick(): void {
    if (!this.#isDue) this.#earlierIndex = this.#raft.status().lastIndex;
    this.#isDue = true;
  }

  /** Call it after raft has run. @returns a sample if one was completed. */
  turn(): CommitSample | undefined {
    const raft = this.#raft;
    const index = this.#index;
    if (index === undefined) {
      if (this.#isDue && raft.isCommitting) this.#start();
      return undefined;
    }

    const elapsedMs = this.#clock.nowMs() - this.#startMs;
    if (raft.durableIndex >= index) this.#diskMs ??= elapsedMs;
    if (this.#commitMs === undefined && raft.status().commit >= index) {
      this.#commitMs = elapsedMs;
      const peers = raft.peers();
      this.#fastPeers = peers.filter(({ match }) => match >= index).map(({ id }) => id);
    }

    const commitMs = this.#commitMs;
    const diskMs = this.#diskMs;
    if (commitMs === undefined || diskMs === undefined) return undefined;

    this.#index = undefined;
    this.#earlierIndex = raft.status().lastIndex;
    return {
      startMs: this.#startMs,
      commitMs,
      diskMs,
      isFromAppend: this.#isFromAppend,
      fastPeers: this.#fastPeers,
    };
  }

  #start(): void {
    const { lastIndex } = this.#raft.status();
    this.#isDue = false;
    this.#index = lastIndex;
    this.#isFromAppend = lastIndex > this.#earlierIndex;
    this.#startMs = this.#clock.nowMs();
    this.#commitMs = undefined;
    this.#diskMs = this.#raft.durableIndex >= lastIndex ? 0 : undefined;
  }
}
