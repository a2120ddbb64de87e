// Linearizable reads. All reads requested in one turn share a quorum round (thesis 6.4). They are
// served once the index from that round is applied on this member.
//
// A read never joins a round that has already started. Otherwise:
// 1. The leader records index 10 for a round.
// 2. A write is committed at index 11, and another member acknowledges it.
// 3. Its client sends a read, which joins the round and is served at index 10, without the write.
//
// An unanswered read is in exactly one place, and `count` is their total. It moves from
// `#queuedReads` through `#rounds` and `#confirmed` to `#ready`. If it needs more steps, it
// continues in `#fetching`, `#scans` or one of `#longQueues`.

import { assert } from "../../base/assert.ts";
import type { LogIndex } from "../../base/brand.ts";
import type { ClientBacklog, ClientKey } from "../../base/collections/fairQueue.ts";
import { EtcdError, errLeaderChanged, errTimeout, errTooManyRequests } from "../../base/errors.ts";
import { fullMemoryLimits } from "../../base/memory/memoryLimits.ts";
import type { Task } from "../../base/task.ts";
import type { ReadState } from "../../raft/ready.ts";
import { shortStepsPerStep } from "../../state/read/readBounds.ts";
import { linkRepeatsMax } from "../events.ts";
import { clientOf } from "../requester.ts";
import type { Scheduler } from "../scheduler.ts";
import type { ReadCompletion } from "../service.ts";
import { isModerate, isShortWrite, LongReads } from "./longReads.ts";
import { ReadyReads } from "./readyReads.ts";
import type { RowFetches } from "./rowFetches.ts";
import { Scans } from "./scans.ts";

/**
 * Beyond the limit of reads, each connection may still add this many per tick, until the limit is
 * exceeded by half.
 */
export const reservedReadsPerClient = 100;
/**
 * Steps per turn for moderate reads, and again for the parts of streamed responses. With only one
 * step, both would be slow during a flood, when turns are long.
 */
const moderateStepsMax = 4;

/**
 * Each start of a member has its own request IDs, which repeat after `incarnationsMax` starts.
 * Otherwise:
 * 1. A follower requests round 1, and restarts. The leader's response, index 10, is delayed.
 * 2. A write is acknowledged at index 11, and its client sends a read to the follower.
 * 3. The follower requests round 1 again, gets the old response, and serves the read at index 10.
 */
const idsPerIncarnation = 2 ** 32;
const incarnationsMax = 2 ** 20;

type StepBudget = Pick<Scheduler, "hasTime" | "isShort">;
const noBudget: StepBudget = { hasTime: () => false, isShort: false };

/** A read of the member itself, which may need only the result of the quorum round. */
export interface RoundCompletion extends ReadCompletion {
  /** Called when the round has succeeded. `onReady` follows once `index` is applied. */
  onConfirmed?(index: LogIndex): void;
}

interface Round {
  readonly completions: readonly RoundCompletion[];
  readonly createdTick: number;
  requestedTick: number;
  linkRepeats: number;
}

interface Confirmed {
  readonly index: LogIndex;
  readonly createdTick: number;
  readonly completions: readonly ReadCompletion[];
}

/**
 * Starts one quorum round. Every attempt needs a new id, since raft never confirms a repeated one
 * (see test/traps.md).
 */
type RequestReadIndex = (requestId: number) => void;

export class Reads {
  readonly #requestReadIndex: RequestReadIndex;
  readonly #waitTicksMax: number;
  readonly #retryTicks: number;
  readonly #readsMax: () => number;

  #queuedReads: ReadCompletion[] = [];
  /** When the oldest queued read arrived. Ticks may pass before the next turn. */
  #queuedTick = 0;
  readonly #rounds = new Map<number, Round>();
  /** Confirmed reads that wait for the applied index, in order of confirmation. */
  #confirmed: Confirmed[] = [];
  readonly #ready: ReadyReads;

  readonly #shortWrites = new LongReads();
  readonly #parts = new LongReads();
  readonly #moderateReads = new LongReads();
  readonly #largeReads = new LongReads();
  readonly #longQueues = [this.#shortWrites, this.#parts, this.#moderateReads, this.#largeReads];
  /** Reads that wait for rows and are in no queue. */
  readonly #fetching = new Set<ReadCompletion>();
  /** Reads that wait for rows and keep their place, because they have partial results. */
  readonly #paused = new Set<ReadCompletion>();
  readonly #scans = new Scans((scan) => this.#reject([scan], errTooManyRequests), this.#paused);

  readonly #reserveUsed = new Map<ClientKey, number>();
  readonly #fetches: RowFetches;
  readonly #requestTurn: () => void;

  #lastRequestId: number;
  /** The number of unanswered reads. */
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
    /** The maximum number of unanswered reads. */
    readsMax?: number;
    nowMs: () => number;
    requestReadIndex: RequestReadIndex;
    fetches: RowFetches;
    requestTurn: () => void;
  }) {
    this.#fetches = options.fetches;
    this.#requestTurn = options.requestTurn;
    this.#ready = new ReadyReads(options.nowMs);
    this.#requestReadIndex = options.requestReadIndex;
    this.#lastRequestId = (options.incarnation % incarnationsMax) * idsPerIncarnation;
    this.#waitTicksMax = options.waitTicksMax;
    this.#retryTicks = options.retryTicks;
    this.#readsMax = () => options.readsMax ?? fullMemoryLimits.waitingRequests;
  }

  /** Reads rejected since the start of the member. */
  get failedCount(): number {
    return this.#failedCount;
  }

  /** Whether a read waits for a quorum round, or for its index to be applied. */
  get isConfirming(): boolean {
    return this.#queuedReads.length + this.#rounds.size + this.#confirmed.length > 0;
  }

  /** Whether `serveDue` has something to do. */
  get hasDue(): boolean {
    return !this.#ready.isEmpty;
  }

  /** Whether `serveLong` has something to do. */
  get hasLong(): boolean {
    return !(
      this.#shortWrites.isEmpty &&
      this.#parts.isEmpty &&
      this.#moderateReads.isEmpty &&
      this.#largeReads.isEmpty &&
      this.#scans.isEmpty
    );
  }

  /** The reads of each client that wait behind others. A client is listed once per queue. */
  backlogs(): readonly ClientBacklog[] {
    return [this.#ready, ...this.#longQueues].flatMap((queue) => queue.backlogs());
  }

  add(completion: ReadCompletion): void {
    if (this.count >= this.#readsMax() && !this.#takeReserve(completion)) {
      completion.onRejected(errTooManyRequests);
      return;
    }

    this.count++;
    if (this.#queuedReads.length === 0) this.#queuedTick = this.#tick;
    this.#queuedReads.push(completion);
  }

  /** Adds a read that has already started and needs no quorum round. */
  addLong(completion: ReadCompletion): void {
    if (this.count >= this.#readsMax() && !this.#takeReserve(completion)) {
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
    const createdTick = this.#queuedTick;
    this.#sendRequest({ completions, createdTick, requestedTick: this.#tick, linkRepeats: 0 });
  }

  /** Called when a round has succeeded. Its reads can be served when its index is applied. */
  onConfirmed(state: ReadState, applied: LogIndex): void {
    const round = this.#rounds.get(state.requestId);
    if (round === undefined) return;
    this.#rounds.delete(state.requestId);

    const { completions, createdTick } = round;
    if (state.index <= applied) this.#makeDue(completions);
    else this.#confirmed.push({ index: state.index, createdTick, completions });
    for (const completion of completions) completion.onConfirmed?.(state.index);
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
   * Serves reads: at least one, and more while `hasTime` returns true. A read can
   * take microseconds or, with many large pairs, many milliseconds, so peers and timers must not
   * wait for all of them.
   *
   * @returns whether some are left for the next turn. Reads may be served later than necessary.
   */
  serveDue(hasTime: () => boolean): boolean {
    this.#ready.serve(this.#start, hasTime);
    return this.hasDue;
  }

  /** Continues the reads that take several steps, one after the other. */
  *serveLong(budget: StepBudget = noBudget): Task {
    const { hasTime } = budget;
    while (this.hasLong) {
      const stepsPerStep = budget.isShort ? shortStepsPerStep : 1;
      const stepsMax = moderateStepsMax * stepsPerStep;
      this.#stepShortWrites(hasTime, stepsMax);
      this.#stepRepeatedly(this.#parts, hasTime, stepsMax);
      this.#stepRepeatedly(this.#moderateReads, hasTime, stepsMax);
      this.#stepRepeatedly(this.#largeReads, hasTime, stepsPerStep);
      this.#stepScans(hasTime);
      if (this.hasLong) yield this.#mayStepAny;
    }
  }

  /** Repeats all unanswered rounds, after the leader has changed. */
  resend(): void {
    const rounds = [...this.#rounds.values()];
    this.#rounds.clear();
    for (const round of rounds) this.#sendRequest(round);
  }

  /** Repeats the unanswered rounds, after the route to the leader has changed. */
  onLinkChange(): void {
    for (const [id, round] of [...this.#rounds]) {
      round.linkRepeats++;
      if (round.linkRepeats > linkRepeatsMax) continue;
      this.#rounds.delete(id);
      this.#sendRequest(round);
    }
  }

  /**
   * Called once per tick while there are reads. Rejects them after their timeout and repeats
   * unanswered rounds with a new id.
   */
  tick(): void {
    this.#tick++;
    // Each round and each confirmed index has at least one read.
    const waitingMin =
      this.#queuedReads.length + this.#rounds.size + this.#confirmed.length + this.#fetching.size;
    assert(this.count >= waitingMin, "every waiting read is counted");
    this.#reserveUsed.clear();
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
   * Rejects the reads that wait for a quorum round, because no round can succeed at the moment.
   * Reads with `waitsForLeader` keep waiting.
   */
  rejectUnconfirmed(error: EtcdError): void {
    const rejected = this.#queuedReads.filter(failsWithoutLeader);
    this.#queuedReads = this.#queuedReads.filter((read) => !failsWithoutLeader(read));

    for (const [id, round] of [...this.#rounds]) {
      for (const read of round.completions) {
        if (failsWithoutLeader(read)) rejected.push(read);
      }
      const completions = round.completions.filter((read) => !failsWithoutLeader(read));
      if (completions.length === 0) this.#rounds.delete(id);
      else this.#rounds.set(id, { ...round, completions });
    }

    this.#reject(rejected, error);
  }

  rejectAll(error: EtcdError = errLeaderChanged): void {
    const waiting = [
      [...this.#fetching],
      this.#queuedReads,
      ...[...this.#rounds.values()].map((round) => round.completions),
      ...this.#confirmed.map((read) => read.completions),
      this.#ready.removeAll(),
      ...this.#longQueues.map((reads) => reads.removeAll()),
      this.#scans.removeAll(),
    ];

    this.#fetching.clear();
    this.#queuedReads = [];
    this.#rounds.clear();
    this.#confirmed = [];
    for (const completions of waiting) this.#reject(completions, error);
  }

  #takeReserve(read: ReadCompletion): boolean {
    const { connection } = clientOf(read);
    const used = this.#reserveUsed.get(connection) ?? 0;
    if (used >= reservedReadsPerClient || this.count >= 1.5 * this.#readsMax()) return false;
    this.#reserveUsed.set(connection, used + 1);
    return true;
  }

  readonly #start = (read: ReadCompletion): void => {
    if (this.#step(read)) this.#continue(read);
  };

  #stepRepeatedly(reads: LongReads, hasTime: () => boolean, stepsMax: number): void {
    let steps = 0;
    do {
      this.#stepLong(reads);
      steps++;
    } while (this.#mayStep(reads) && steps < stepsMax && hasTime());
  }

  /** A batch can have hundreds of writes that need one step each, so final steps do not count. */
  #stepShortWrites(hasTime: () => boolean, stepsMax: number): void {
    const writes = this.#shortWrites;
    let steps = 0;
    do {
      this.#stepLong(writes);
      if (writes.running !== undefined) steps++;
    } while (this.#mayStep(writes) && steps < stepsMax && hasTime());
  }

  /** The steps of a scan are always short. */
  #stepScans(hasTime: () => boolean): void {
    let steps = 0;
    do {
      this.#scans.step(this.#stepInPlace);
      steps++;
    } while (this.#scans.mayStep && steps < shortStepsPerStep && hasTime());
  }

  #stepLong(reads: LongReads): void {
    if (this.#mayStep(reads)) reads.step(this.#stepInPlace);
  }

  /** @returns whether the read has more to do. */
  readonly #stepInPlace = (read: ReadCompletion): boolean => {
    if (!this.#step(read)) return false;

    const resume = (): void => {
      this.#paused.delete(read);
      this.#requestTurn();
    };
    if (this.#fetches.begin(read, resume)) this.#paused.add(read);
    return true;
  };

  #mayStep({ isEmpty, running }: LongReads): boolean {
    return running === undefined ? !isEmpty : !this.#paused.has(running);
  }

  readonly #mayStepAny = (): boolean =>
    !this.hasLong || this.#scans.mayStep || this.#longQueues.some((reads) => this.#mayStep(reads));

  #onFetched(read: ReadCompletion): void {
    if (!this.#fetching.delete(read)) return;
    this.#ready.add([read]);
    this.#requestTurn();
  }

  #continue(read: ReadCompletion): void {
    if (this.#fetches.begin(read, () => this.#onFetched(read))) this.#fetching.add(read);
    else if (read.isScan === true) this.#scans.add(read);
    else if (read.isPart === true) this.#parts.add(read);
    else if (isShortWrite(read)) this.#shortWrites.add(read);
    else if (isModerate(read)) this.#moderateReads.add(read);
    else this.#largeReads.add(read);
  }

  /** @returns whether the read has more to do. */
  readonly #step = (read: ReadCompletion): boolean => {
    serve(read);
    if (read.hasMore === true) return true;
    this.count--;
    return false;
  };

  #isLate({ createdTick }: { readonly createdTick: number }): boolean {
    return this.#tick - createdTick >= this.#waitTicksMax;
  }

  /** Times out confirmed reads, since a blocked disk may keep their index from being applied. */
  #rejectLate(): void {
    const late = this.#confirmed.filter((read) => this.#isLate(read));
    if (late.length === 0) return;
    this.#confirmed = this.#confirmed.filter((read) => !this.#isLate(read));
    for (const read of late) this.#reject(read.completions, errTimeout);
  }

  #sendRequest(round: Round): void {
    assert(round.completions.length > 0, "a quorum round has a read");
    this.#lastRequestId++;
    round.requestedTick = this.#tick;
    this.#rounds.set(this.#lastRequestId, round);
    this.#requestReadIndex(this.#lastRequestId);
  }

  #makeDue(completions: readonly ReadCompletion[]): void {
    this.#ready.add(completions);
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
