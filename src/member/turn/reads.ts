// Linearizable reads. All reads requested in one turn share a quorum round (thesis 6.4). They are
// served once the index from that round is applied on this member.
import type { LogIndex } from "../../base/brand.ts";
import { EtcdError, errLeaderChanged, errTimeout, errTooManyRequests } from "../../base/errors.ts";
import type { Task } from "../../base/task.ts";
import type { ReadState } from "../../raft/ready.ts";
import type { ReadCompletion } from "../service.ts";

/** Most unanswered reads; further ones are rejected. */
const readsMax = 200_000;
/** Most scans in progress; further ones are rejected. */
export const scansMax = 16;

/**
 * Ids per start of a member. They repeat after `incarnationsMax` starts. A leader may still have a round
 * from an earlier start; with the same id, its older index could be used for a new read.
 */
const idsPerIncarnation = 2 ** 32;
const incarnationsMax = 2 ** 20;

interface Round {
  readonly completions: readonly ReadCompletion[];
  readonly createdTick: number;
  requestedTick: number;
}

interface Confirmed {
  readonly index: LogIndex;
  readonly createdTick: number;
  readonly completions: readonly ReadCompletion[];
}

/**
 * Starts one quorum round. Every attempt needs a new id, since raft never confirms a repeated one
 * (see src/docs/internals/traps.md).
 */
type RequestReadIndex = (requestId: number) => void;

export class Reads {
  readonly #requestReadIndex: RequestReadIndex;
  readonly #waitTicksMax: number;
  readonly #retryTicks: number;
  #queuedReads: ReadCompletion[] = [];
  readonly #rounds = new Map<number, Round>();
  /** Confirmed reads that wait for the applied index, in order of confirmation. */
  #confirmed: Confirmed[] = [];
  /** Reads that may be served now; those before `#nextReadyIndex` have been served. */
  #readyReads: ReadCompletion[] = [];
  #nextReadyIndex = 0;
  /**
   * Reads that have started and have more to do. Only the first continues in each turn, so that at
   * most one holds partial results.
   */
  #longReads: ReadCompletion[] = [];
  /** Scans in progress. One of them continues in each turn, in rotation. */
  #scans: ReadCompletion[] = [];
  #lastRequestId: number;
  /** Unanswered reads. */
  count = 0;
  #tick = 0;
  #failedCount = 0;
  /** Rounds that were repeated because no response came in time. */
  slowCount = 0;

  /** @param options.incarnation differs from those of this member's recent starts. */
  constructor(options: {
    incarnation: number;
    waitTicksMax: number;
    retryTicks: number;
    requestReadIndex: RequestReadIndex;
  }) {
    this.#requestReadIndex = options.requestReadIndex;
    this.#lastRequestId = (options.incarnation % incarnationsMax) * idsPerIncarnation;
    this.#waitTicksMax = options.waitTicksMax;
    this.#retryTicks = options.retryTicks;
  }

  /** Reads rejected since the start of the member. */
  get failedCount(): number {
    return this.#failedCount;
  }

  /** Whether `serveDue` has something to do. */
  get hasDue(): boolean {
    return this.#readyReads.length > 0;
  }

  /** Whether `serveLong` has something to do. */
  get hasLong(): boolean {
    return this.#longReads.length > 0 || this.#scans.length > 0;
  }

  add(completion: ReadCompletion): void {
    if (this.count >= readsMax) {
      completion.onRejected(errTooManyRequests);
      return;
    }
    this.count++;
    this.#queuedReads.push(completion);
  }

  /** Adds a read that has already started and needs no quorum round. */
  addLong(completion: ReadCompletion): void {
    if (this.count >= readsMax) {
      completion.onRejected(errTooManyRequests);
      return;
    }
    this.count++;
    this.#continue(completion);
  }

  /** Starts one round for all reads requested since the last turn. */
  startRound(): void {
    if (this.#queuedReads.length === 0) return;
    const completions = this.#queuedReads;
    this.#queuedReads = [];
    this.#sendRequest({ completions, createdTick: this.#tick, requestedTick: this.#tick });
  }

  /** Called when a round has succeeded. Its reads can be served when its index is applied. */
  onConfirmed(state: ReadState, applied: LogIndex): void {
    const round = this.#rounds.get(state.requestId);
    if (round === undefined) return;
    this.#rounds.delete(state.requestId);
    const { completions, createdTick } = round;
    if (state.index <= applied) this.#makeDue(completions);
    else this.#confirmed.push({ index: state.index, createdTick, completions });
  }

  /**
   * Called when raft will not answer a round. It is repeated at the next tick or with the next
   * leader. Repeating it at once could loop forever while there is no leader.
   */
  onLost(requestId: number): void {
    const round = this.#rounds.get(requestId);
    if (round !== undefined) round.requestedTick = this.#tick - this.#retryTicks;
  }

  onApplied(applied: LogIndex): void {
    if (this.#confirmed.length === 0) return;
    const ready = this.#confirmed.filter((read) => read.index <= applied);
    if (ready.length === 0) return;
    this.#confirmed = this.#confirmed.filter((read) => read.index > applied);
    for (const read of ready) this.#makeDue(read.completions);
  }

  /**
   * Serves reads, oldest first: at least one, and more while `hasTime` returns true. A read can
   * take microseconds or, with many large pairs, many milliseconds, so peers and timers must not
   * wait for all of them.
   *
   * @returns whether some are left for the next turn. Reads may be served later than necessary.
   */
  serveDue(hasTime: () => boolean): boolean {
    this.#serveShort(hasTime);
    return this.hasDue;
  }

  /** Continues the reads that take several steps, one after the other. */
  *serveLong(): Task {
    while (this.hasLong) {
      this.#stepFirst(this.#longReads);
      if (this.#stepFirst(this.#scans)) this.#scans.push(...this.#scans.splice(0, 1));
      if (this.hasLong) yield;
    }
  }

  /** Repeats all unanswered rounds, after the leader or the route to it has changed. */
  resend(): void {
    const rounds = [...this.#rounds.values()];
    this.#rounds.clear();
    for (const round of rounds) this.#sendRequest(round);
  }

  /**
   * Called once per tick while there are reads. Rejects them after their timeout and repeats
   * unanswered rounds with a new id.
   */
  tick(): void {
    this.#tick++;
    this.#rejectLate();
    for (const [requestId, round] of [...this.#rounds]) {
      if (this.#isLate(round)) {
        this.#rounds.delete(requestId);
        this.#reject(round.completions, errTimeout);
      } else if (this.#tick - round.requestedTick >= this.#retryTicks) {
        this.#rounds.delete(requestId);
        this.slowCount++;
        this.#sendRequest(round);
      }
    }
  }

  /**
   * Rejects the reads that wait for a quorum round, except patient ones, since no round can succeed
   * at the moment.
   */
  rejectUnconfirmed(error: EtcdError): void {
    const rejected = this.#queuedReads.filter(failsWithoutLeader);
    this.#queuedReads = this.#queuedReads.filter((read) => !failsWithoutLeader(read));
    for (const [id, round] of [...this.#rounds]) {
      for (const read of round.completions) if (failsWithoutLeader(read)) rejected.push(read);
      const completions = round.completions.filter((read) => !failsWithoutLeader(read));
      if (completions.length === 0) this.#rounds.delete(id);
      else this.#rounds.set(id, { ...round, completions });
    }
    this.#reject(rejected, error);
  }

  rejectAll(error: EtcdError = errLeaderChanged): void {
    const waiting = [
      this.#queuedReads,
      ...[...this.#rounds.values()].map((round) => round.completions),
      ...this.#confirmed.map((read) => read.completions),
      this.#readyReads.slice(this.#nextReadyIndex),
      this.#longReads,
      this.#scans,
    ];
    this.#queuedReads = [];
    this.#rounds.clear();
    this.#confirmed = [];
    this.#readyReads = [];
    this.#nextReadyIndex = 0;
    this.#longReads = [];
    this.#scans = [];
    for (const completions of waiting) this.#reject(completions, error);
  }

  #serveShort(hasTime: () => boolean): void {
    if (this.#readyReads.length === 0) return;
    do {
      const read = this.#readyReads[this.#nextReadyIndex++];
      if (read !== undefined) serve(read);
      if (read?.hasMore === true) this.#continue(read);
      else this.count--;
    } while (this.#nextReadyIndex < this.#readyReads.length && hasTime());
    if (this.#nextReadyIndex < this.#readyReads.length) return;
    this.#readyReads = [];
    this.#nextReadyIndex = 0;
  }

  #continue(read: ReadCompletion): void {
    if (read.isScan !== true) this.#longReads.push(read);
    else if (this.#scans.length < scansMax) this.#scans.push(read);
    else this.#reject([read], errTooManyRequests);
  }

  /** @returns whether the first read of the queue has more to do. Otherwise it is removed. */
  #stepFirst(queue: ReadCompletion[]): boolean {
    const [read] = queue;
    if (read === undefined) return false;
    serve(read);
    if (read.hasMore === true) return true;
    queue.shift();
    this.count--;
    return false;
  }

  #isLate({ createdTick }: { readonly createdTick: number }): boolean {
    return this.#tick - createdTick >= this.#waitTicksMax;
  }

  /**
   * Rejects confirmed reads after their timeout: a blocked disk may keep their index from being
   * applied.
   */
  #rejectLate(): void {
    const late = this.#confirmed.filter((read) => this.#isLate(read));
    if (late.length === 0) return;
    this.#confirmed = this.#confirmed.filter((read) => !this.#isLate(read));
    for (const read of late) this.#reject(read.completions, errTimeout);
  }

  #sendRequest(round: Round): void {
    this.#lastRequestId++;
    round.requestedTick = this.#tick;
    this.#rounds.set(this.#lastRequestId, round);
    this.#requestReadIndex(this.#lastRequestId);
  }

  // Push one by one, since a round may contain more reads than a call can have arguments.
  #makeDue(completions: readonly ReadCompletion[]): void {
    for (const completion of completions) this.#readyReads.push(completion);
  }

  #reject(completions: readonly ReadCompletion[], error: EtcdError): void {
    this.#failedCount += completions.length;
    this.count -= completions.length;
    for (const completion of completions) completion.onRejected(error);
  }
}

const failsWithoutLeader = ({ waitsForLeader }: ReadCompletion): boolean => waitsForLeader !== true;

/** Serves a read. Errors such as missing permission reject it. */
function serve(read: ReadCompletion): void {
  try {
    read.onReady();
  } catch (error) {
    if (!(error instanceof EtcdError)) throw error;
    read.onRejected(error);
  }
}
