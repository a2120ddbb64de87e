// Read index (thesis 6.4): one quorum round confirms leadership for all reads of a turn.
import type { LogIndex, MemberId } from "../base/brand.ts";
import { readsForwardedMax, readsPendingMax } from "./config.ts";

export interface ReadRequest {
  /** The requesting member: the leader itself or a peer. */
  readonly from: MemberId;
  readonly requestId: number;
}

/** A quorum round, carried by heartbeats. Its reads see at least `index`. */
export interface ReadRound {
  readonly id: number;
  readonly index: LogIndex;
  readonly sentTick: number;
  readonly requests: readonly ReadRequest[];
}

/** The leader's side: requests gather until the turn ends, then wait in a round. */
export class ReadRounds {
  #queuedRequests: ReadRequest[] = [];
  #rounds: ReadRound[] = [];
  #lastId = 0;
  #count = 0;

  get hasGathered(): boolean {
    return this.#queuedRequests.length > 0;
  }

  get waiting(): boolean {
    return this.#rounds.length > 0;
  }

  /** Id of the newest round; a process never uses an id twice. */
  get lastId(): number {
    return this.#lastId;
  }

  /** @returns false when `readsPendingMax` are waiting already. */
  gather(request: ReadRequest): boolean {
    if (this.#count >= readsPendingMax) return false;
    this.#queuedRequests.push(request);
    this.#count++;
    return true;
  }

  /** Takes the gathered requests if they need no round (lease, or a cluster of one). */
  takeGathered(): readonly ReadRequest[] {
    const requests = this.#queuedRequests;
    this.#queuedRequests = [];
    this.#count -= requests.length;
    return requests;
  }

  /** @returns the id to send with the heartbeats of this turn. */
  open({ index, tick }: { index: LogIndex; tick: number }): number {
    this.#lastId++;
    const requests = this.#queuedRequests;
    this.#queuedRequests = [];
    this.#rounds.push({ id: this.#lastId, index, sentTick: tick, requests });
    return this.#lastId;
  }

  /** A quorum acknowledged round `id`, which confirms all earlier ones too. */
  confirm(id: number): readonly ReadRound[] {
    let done = 0;
    for (const round of this.#rounds) {
      if (round.id > id) break;
      this.#count -= round.requests.length;
      done++;
    }
    return this.#rounds.splice(0, done);
  }

  /** Removes and returns all waiting requests, when the leadership is lost. */
  abandon(): readonly ReadRequest[] {
    const requests = [...this.#rounds.flatMap((round) => round.requests), ...this.#queuedRequests];
    this.#rounds = [];
    this.#queuedRequests = [];
    this.#count = 0;
    return requests;
  }
}

/** The follower's side: requests that wait for the present leader's reply. */
export class ForwardedReads {
  readonly #ids = new Set<number>();

  /** @returns the oldest id if it was evicted; it counts as lost. */
  add(requestId: number): number | undefined {
    this.#ids.add(requestId);
    if (this.#ids.size <= readsForwardedMax) return undefined;
    const [oldest] = this.#ids;
    if (oldest !== undefined) this.#ids.delete(oldest);
    return oldest;
  }

  /** @returns false if no request with this id is waiting. */
  complete(requestId: number): boolean {
    return this.#ids.delete(requestId);
  }

  abandon(): readonly number[] {
    const ids = [...this.#ids];
    this.#ids.clear();
    return ids;
  }
}
