// Proposals that wait for their outcome, in one batch per turn. A batch keeps its bytes until it is
// applied, so that it can be proposed again after a change of leader. The applier ignores repeated
// batches. While the write window is full, the commands of clients wait in a fair queue.

import { assert } from "../../base/assert.ts";
import type { MemberId } from "../../base/brand.ts";
import {
  type EtcdError,
  errCanceled,
  errTimeout,
  errTimeoutLeaderFail,
  errTooManyRequests,
  isOutcomeUnknown,
} from "../../base/errors.ts";
import type { ClientBacklog } from "../../base/fairQueue.ts";
import {
  BatchBuilder,
  batchOrigin,
  type CommandKind,
  restampBatch,
} from "../../state/apply/command.ts";
import { closeUnread, type Outcome } from "../../state/apply/outcome.ts";
import type { MemberObserver } from "../observer.ts";
import { clientOf } from "../requester.ts";
import type { ProposalCompletion, ReadTimes } from "../service.ts";
import { overlapsAfterMs } from "./overlap.ts";
import { costOf, costOfBatch, type QueuedCommand, WriteQueue } from "./writeQueue.ts";
import {
  defaultWindowBounds,
  type WindowBounds,
  type WindowMark,
  WriteWindow,
} from "./writeWindow.ts";

/** Largest batch in one raft entry, unless a single command is larger. */
export const batchBytesMax = 1 << 20;
/**
 * Most batches of this member in progress. With more callers, batches become larger instead of more
 * numerous. An idle member answers at once, and a busy one needs fewer syncs, frames and quorum
 * rounds.
 */
export const batchesInFlightMax = 2;
/** The same limit when responses take long, as from distant members; see overlap.ts. */
export const batchesOverlappingMax = 16;
/**
 * Most bytes proposed to raft at once, unless a single batch is larger. They form one message to
 * the leader.
 */
export const proposalBytesMax = 8 << 20;
/**
 * Commands that need no window are rejected while more bytes than this are in batches. The last
 * accepted command may exceed the limit.
 */
export const pendingBytesMax = 128 << 20;
const pendingCommandsMax = 200_000;
/** Bytes per tick on a slow link to the leader: 4 Mbit/s with ticks of 100 ms. */
export const forwardBytesPerTick = 50_000;

/** In the order of a batch's commands; undefined for those that have timed out. */
type Completions = (ProposalCompletion | undefined)[];

interface LateCommand {
  readonly completion: ProposalCompletion;
  readonly error: EtcdError;
}

interface Batch {
  sequence: number;
  data: Uint8Array;
  readonly completions: Completions;
  /** When each command arrived, which was before the batch opened if it waited in the queue. */
  readonly arrivalTicks: readonly number[];
  /** Size of the commands' bodies, for the limit. */
  readonly bodyBytes: number;
  /** What the commands have taken from the write window. */
  readonly windowCost: number;
  readonly windowMark: WindowMark;
  readonly openedTick: number;
  readonly createdMs: number;
  sentTick: number;
  resendTicks: number;
  /**
   * Whether the log of this member, as leader, contains the batch. It is then committed, or lost
   * when this member no longer leads.
   */
  isInLeaderLog: boolean;
}

/**
 * Proposes batches. A lost batch is proposed again.
 *
 * @returns whether the batches are in the log of a leader, so that they need not be repeated while
 * it leads.
 */
export type ProposeBatches = (datas: readonly Uint8Array[]) => boolean;

export interface PendingOptions {
  readonly propose: ProposeBatches;
  readonly self: MemberId;
  readonly incarnation: number;
  readonly tickMs: number;
  readonly waitTicksMax: number;
  readonly resendTicksMin: number;
  readonly window?: WindowBounds | undefined;
  readonly queuedBytesMax?: number;
  readonly times?: ReadTimes;
  /** The members that share the log. Default: one. */
  readonly memberCount?: () => number;
  /** While it returns true for the bytes in batches, the window counts as full. */
  readonly mustWait?: (bytes: number) => boolean;
  /** Checks a command again when it leaves the queue. Returns true if it has rejected it. */
  readonly rejects?: (command: QueuedCommand, hasWaited: boolean) => boolean;
  readonly onBatch?: (commands: number) => void;
  /** Called when commands are about to be answered, with the wait of the first one. */
  readonly onOutcome?: (commands: number, waitedTicks: number) => void;
}

export class Pending {
  /** Set while a dashboard is open. */
  observer: MemberObserver | undefined = undefined;
  readonly #propose: ProposeBatches;
  readonly #self: MemberId;
  readonly #incarnation: number;
  readonly #waitTicksMax: number;
  readonly #resendTicksMin: number;
  readonly #builder = new BatchBuilder();
  readonly #window: WriteWindow;
  readonly #queue: WriteQueue;
  readonly #options: PendingOptions;
  #openWindowCost = 0;
  /** The cost in progress before and after the last command joined the open batch. */
  #openCostBefore = 0;
  #openCostAfter = 0;
  #openDeliveredCost = 0;
  #openBatchCompletions: Completions = [];
  #openArrivalTicks: number[] = [];
  /** Complete batches of this turn that are not proposed yet. */
  #sealedBatches: Batch[] = [];
  /** Proposed batches, in order of their sequence numbers. */
  readonly #waiting = new Map<number, Batch>();
  #sequence = 0;
  #bodyBytes = 0;
  #openBodyBytes = 0;
  /** Tick of the first command in the open batch. */
  #batchOpenedAtTick = 0;
  #batchOpenedAtMs = 0;
  /** Commands in batches. */
  commands = 0;
  #tick = 0;
  #electionTick = Number.NEGATIVE_INFINITY;

  #failedCount = 0;
  readonly #times: ReadTimes | undefined;

  constructor(options: PendingOptions) {
    const { window = defaultWindowBounds, waitTicksMax, tickMs } = options;
    this.#options = options;
    this.#window = new WriteWindow(window, (waitTicksMax * tickMs) / 2);
    this.#queue = new WriteQueue({
      windowCostMin: window.costMin,
      bytesMax: options.queuedBytesMax,
      isTooLate: (command) => this.#isTooLate(command),
    });
    this.#propose = options.propose;
    this.#times = options.times;
    this.#self = options.self;
    this.#incarnation = options.incarnation;
    this.#waitTicksMax = options.waitTicksMax;
    this.#resendTicksMin = options.resendTicksMin;
  }

  /** Commands without an outcome in time, since the start of the member. */
  get failedCount(): number {
    return this.#failedCount;
  }

  /** Commands in batches and in the queue. */
  get count(): number {
    return this.commands + this.#queue.length;
  }

  get queuedBytes(): number {
    return this.#queue.bytes;
  }

  /** The commands of each client that wait for the write window. */
  backlogs(): readonly ClientBacklog[] {
    return this.#queue.backlogs();
  }

  /**
   * Adds a command to the batch of this turn, or to the queue. Rejects it within the call if a limit
   * is exceeded.
   */
  add(kind: CommandKind, body: Uint8Array, completion: ProposalCompletion): void {
    const cost = costOf(body);
    if (this.#bodyBytes >= pendingBytesMax || this.commands >= pendingCommandsMax)
      completion.onRejected(errTooManyRequests);
    else if (completion.call === undefined) this.#addToBatch(kind, body, completion, 0);
    else if (this.#queue.length === 0 && this.#isWindowOpen)
      this.#addToBatch(kind, body, completion, cost);
    else if (this.#queue.mayBypass(clientOf(completion), cost))
      this.#addToBatch(kind, body, completion, 0);
    else this.#queue.add({ kind, body, completion, arrivalTick: this.#tick });
  }

  get #isWindowOpen(): boolean {
    return (
      this.#window.cost < this.#window.limit && this.#options.mustWait?.(this.#bodyBytes) !== true
    );
  }

  /** Fills the window from the queue. Call it in each turn, since the store may have caught up. */
  admitQueued(): void {
    while (this.#queue.length > 0 && this.#isWindowOpen) {
      const command = this.#queue.shift();
      if (command === undefined) return;
      const { kind, body, completion, arrivalTick } = command;
      completion.call?.onAdmitted?.();
      if (this.#options.rejects?.(command, arrivalTick < this.#tick) !== true)
        this.#addToBatch(kind, body, completion, costOf(body), arrivalTick);
    }
  }

  /** The margin makes a rejection, after which a retry is safe, more likely than a timeout. */
  #isTooLate({ completion, arrivalTick }: QueuedCommand): boolean {
    const { tickMs } = this.#options;
    const waitedMs = (this.#tick - arrivalTick) * tickMs;
    const leftMs = Math.min(
      this.#waitTicksMax * tickMs - waitedMs,
      completion.call?.remainingMs?.() ?? Number.POSITIVE_INFINITY,
    );
    return leftMs <= 1.5 * this.#window.expectedLatencyMs + waitedMs / 32;
  }

  #addToBatch(
    kind: CommandKind,
    body: Uint8Array,
    completion: ProposalCompletion,
    windowCost: number,
    arrivalTick = this.#tick,
  ): void {
    if (
      this.#openBatchCompletions.length > 0 &&
      this.#builder.byteLength + body.length > batchBytesMax
    )
      this.#seal();
    if (this.#openBatchCompletions.length === 0) {
      this.#batchOpenedAtTick = this.#tick;
      this.#openDeliveredCost = this.#window.deliveredCost;
      this.#batchOpenedAtMs = this.#times?.nowMs() ?? 0;
    }
    this.#builder.add(kind, body);
    this.#openBatchCompletions.push(completion);
    this.commands++;
    this.#bodyBytes += body.length;
    this.#openBodyBytes += body.length;
    this.#openWindowCost += windowCost;
    this.#openArrivalTicks.push(arrivalTick);
    this.#openCostBefore = this.#window.cost;
    this.#window.cost += windowCost;
    this.#openCostAfter = this.#window.cost;
  }

  /** Whether some commands are not proposed yet. */
  get hasOpen(): boolean {
    return this.#sealedBatches.length > 0 || this.#openBatchCompletions.length > 0;
  }

  /** Bytes of the commands that are not proposed yet. */
  get openBytes(): number {
    let bytes = this.#openBodyBytes;
    for (const batch of this.#sealedBatches) bytes += batch.bodyBytes;
    return bytes;
  }

  /** Whether the oldest batch has waited `ticks`, plus the time to transmit it at this rate. */
  isOverdue(ticks: number, bytesPerTick = forwardBytesPerTick): boolean {
    const [oldest] = this.#waiting.values();
    if (oldest === undefined) return false;
    const sinceTick = Math.max(oldest.openedTick, this.#electionTick);
    return this.#tick - sinceTick >= ticks + oldest.bodyBytes / bytesPerTick;
  }

  /** Bytes of the proposed commands without an outcome. */
  get inFlightBytes(): number {
    return this.#bodyBytes - this.openBytes;
  }

  /**
   * @returns whether `proposeTurn` would propose something now.
   *
   * @param sinceMs time since the start of the last round.
   */
  canPropose(sinceMs: number): boolean {
    return (
      this.#sealedBatches.length > 0 ||
      (this.#openBatchCompletions.length > 0 && this.#hasSpace(sinceMs))
    );
  }

  /** Closes the open batch, unless too many are in progress, and proposes all closed batches. */
  proposeTurn(sinceMs = 0): void {
    if (this.#openBatchCompletions.length > 0 && this.#hasSpace(sinceMs)) this.#seal();
    if (this.#sealedBatches.length === 0) return;
    const batches = this.#sealedBatches;
    this.#sealedBatches = [];
    for (const batch of batches) this.#waiting.set(batch.sequence, batch);
    proposeInGroups(batches, this.#propose);
  }

  /**
   * Removes the batch of an applied entry.
   *
   * @param data may be a batch of any member.
   * @returns the callers of the batch; undefined if they do not wait here.
   */
  take(data: Uint8Array): Readonly<Completions> | undefined {
    if (this.#waiting.size === 0) return undefined;
    const batch = this.#find(data);
    if (batch === undefined) return undefined;
    this.#waiting.delete(batch.sequence);
    this.#uncount(batch, { isApplied: true });
    this.#queue.onBatchApplied();
    this.admitQueued();
    this.#options.onOutcome?.(batch.completions.length, this.#tick - (batch.arrivalTicks[0] ?? 0));
    this.observer?.onOutcome(batch.sequence);
    return batch.completions;
  }

  /**
   * Called before a batch of any member is applied.
   * @returns whether callers on this member wait for its outcome.
   */
  onCommitted(data: Uint8Array, logIndex: number): boolean {
    this.#window.logIndex = logIndex;
    this.#window.deliveredCost += costOfBatch(data);
    return this.#waiting.size > 0 && this.#find(data) !== undefined;
  }

  /**
   * Called when the applier skipped a batch that was never applied, because a later one was applied
   * first. Such a batch can no longer be applied, so it is proposed again with a new sequence
   * number. Commands that have timed out or were cancelled are left out, since they would take
   * effect after requests that their clients sent only when they had given up.
   */
  renew(data: Uint8Array): void {
    const batch = this.#find(data);
    if (batch === undefined) return;
    this.#waiting.delete(batch.sequence);
    const { completions, arrivalTicks } = batch;
    const isAwaited = completions.map((each) => each !== undefined && !each.call?.cancelled);
    const sequence = ++this.#sequence;
    const renewed = {
      ...batch,
      sequence,
      data: restampBatch(batch.data, sequence, (i) => isAwaited[i] === true),
      completions: completions.filter((_, i) => isAwaited[i]),
      arrivalTicks: arrivalTicks.filter((_, i) => isAwaited[i]),
      sentTick: this.#tick,
    };
    this.commands -= completions.length - renewed.completions.length;
    if (renewed.completions.length > 0) this.#sealedBatches.push(renewed);
    else this.#uncount(renewed, { isApplied: false });
    for (const [i, each] of completions.entries()) if (!isAwaited[i]) each?.onRejected(errCanceled);
  }

  /**
   * Called when a snapshot has replaced the state. Rejects the batches up to the last one of this
   * member in the snapshot, since it is unknown whether they were applied or skipped. Later ones
   * continue to wait.
   */
  onStateReplaced(
    last: { readonly incarnation: number; readonly sequence: number } | undefined,
  ): void {
    if (last?.incarnation !== this.#incarnation) return;
    for (const batch of this.#waiting.values()) {
      if (batch.sequence > last.sequence) continue;
      this.#waiting.delete(batch.sequence);
      this.#uncount(batch, { isApplied: false });
      rejectAll(batch.completions, errTimeoutLeaderFail);
    }
    this.admitQueued();
  }

  /** Proposes all batches again to a new leader, since they may have been lost with the old one. */
  onLeader(): void {
    this.#electionTick = this.#tick;
    this.resend();
  }

  /** Proposes all batches again. Only a timeout makes the next attempt wait longer. */
  resend(): void {
    if (this.#waiting.size > 0) this.#proposeAgain([...this.#waiting.values()]);
  }

  /**
   * Rejects commands after their timeout, and repeats unanswered batches, oldest first.
   * @returns whether commands are still waiting.
   */
  tick(): boolean {
    this.#tick++;
    let resend = false;
    const late: LateCommand[] = [];
    for (const batch of this.#waiting.values()) {
      if (!this.#takeLate(batch.completions, batch.arrivalTicks, late)) {
        this.#waiting.delete(batch.sequence);
        this.#uncount(batch, { isApplied: false });
      } else if (!batch.isInLeaderLog && this.#tick - batch.sentTick >= batch.resendTicks) {
        resend = true;
      }
    }
    // The timeout also applies to commands that wait for a free batch.
    const open = this.#openBatchCompletions;
    if (open.length > 0 && !this.#takeLate(open, this.#openArrivalTicks, late))
      this.#uncount(this.#closeOpen(), { isApplied: false });
    this.#failedCount += late.length;
    for (const { completion, error } of late) rejectAll([completion], error);
    this.#queue.expire();
    this.admitQueued();
    if (resend) {
      const lost = [...this.#waiting.values()].filter(({ isInLeaderLog }) => !isInLeaderLog);
      for (const batch of lost) batch.resendTicks *= 2;
      this.#proposeAgain(lost);
    }
    return this.count > 0;
  }

  /** Rejects all commands, including those not proposed yet. */
  rejectAll(error: EtcdError): void {
    if (this.#openBatchCompletions.length > 0) this.#seal();
    const batches = [...this.#waiting.values(), ...this.#sealedBatches];
    this.#waiting.clear();
    this.#sealedBatches = [];
    this.#bodyBytes = 0;
    this.commands = 0;
    this.#window.cost = 0;
    for (const batch of batches) rejectAll(batch.completions, error);
    this.#queue.rejectAll(error);
  }

  #hasSpace(sinceMs: number): boolean {
    if (this.#waiting.size < batchesInFlightMax) return true;
    if (this.#waiting.size >= batchesOverlappingMax) return false;
    return sinceMs >= overlapsAfterMs(this.#openBodyBytes, this.inFlightBytes);
  }

  #seal(): void {
    this.#sealedBatches.push(this.#closeOpen());
  }

  #closeOpen(): Batch {
    this.#options.onBatch?.(this.#openBatchCompletions.length);
    this.#sequence++;
    this.observer?.onBatch(this.#sequence, this.#openBatchCompletions.length);
    const origin = {
      member: this.#self,
      incarnation: this.#incarnation,
      sequence: this.#sequence,
    };
    const batch = {
      sequence: this.#sequence,
      data: this.#builder.finish(origin),
      completions: this.#openBatchCompletions,
      arrivalTicks: this.#openArrivalTicks,
      bodyBytes: this.#openBodyBytes,
      windowCost: this.#openWindowCost,
      windowMark: {
        costBefore: this.#openCostBefore,
        costAfter: this.#openCostAfter,
        deliveredCost: this.#openDeliveredCost,
      },
      openedTick: this.#batchOpenedAtTick,
      createdMs: this.#batchOpenedAtMs,
      sentTick: this.#tick,
      resendTicks: this.#resendTicksMin + Math.floor(this.#bodyBytes / forwardBytesPerTick),
      isInLeaderLog: false,
    };
    this.#openBatchCompletions = [];
    this.#openArrivalTicks = [];
    this.#openBodyBytes = this.#openWindowCost = 0;
    return batch;
  }

  #find(data: Uint8Array): Batch | undefined {
    const origin = batchOrigin(data);
    if (origin.member !== this.#self || origin.incarnation !== this.#incarnation) return undefined;
    return this.#waiting.get(origin.sequence);
  }

  /**
   * Moves the callers whose timeout has passed from a batch to `late`. Their commands stay in it.
   * @returns whether the batch has callers left.
   */
  #takeLate(
    completions: Completions,
    arrivalTicks: readonly number[],
    late: LateCommand[],
  ): boolean {
    for (const [i, completion] of completions.entries()) {
      const arrivalTick = arrivalTicks[i] ?? 0;
      if (completion === undefined || this.#tick - arrivalTick < this.#waitTicksMax) continue;
      completions[i] = undefined;
      const error = arrivalTick <= this.#electionTick ? errTimeoutLeaderFail : errTimeout;
      late.push({ completion, error });
    }
    return completions.some((completion) => completion !== undefined);
  }

  #uncount(batch: Batch, { isApplied }: { readonly isApplied: boolean }): void {
    const { windowMark: mark, windowCost: cost, createdMs: startMs } = batch;
    const endMs = this.#times?.nowMs() ?? 0;
    this.#times?.requests.onBatch(batch.data, endMs - startMs, isApplied);
    this.#window.cost -= cost;
    if (isApplied) {
      const memberCount = this.#options.memberCount?.() ?? 1;
      const isLimiting = this.#queue.length > 0;
      this.#window.adapt({ mark, cost, startMs, endMs, memberCount, isLimiting });
    }
    this.commands -= batch.completions.length;
    this.#bodyBytes -= batch.bodyBytes;
  }

  #proposeAgain(batches: readonly Batch[]): void {
    for (const batch of batches) batch.sentTick = this.#tick;
    proposeInGroups(batches, this.#propose);
  }
}

function proposeInGroups(batches: readonly Batch[], propose: ProposeBatches): void {
  for (let from = 0; from < batches.length; ) {
    const datas: Uint8Array[] = [];
    let bytes = 0;
    for (let batch = batches[from]; batch !== undefined; batch = batches[from + datas.length]) {
      bytes += batch.data.length;
      if (datas.length > 0 && bytes > proposalBytesMax) break;
      datas.push(batch.data);
    }
    const isInLeaderLog = propose(datas);
    for (const batch of batches.slice(from, from + datas.length))
      batch.isInLeaderLog = isInLeaderLog;
    from += datas.length;
  }
}

/** Passes the outcomes to the callers, which are in the same order. */
export function completeAll(
  completions: Readonly<Completions>,
  outcomes: readonly Outcome[],
): void {
  for (let i = 0; i < completions.length; i++) {
    const outcome = outcomes[i];
    const completion = completions[i];
    if (outcome === undefined) continue;
    if (completion === undefined) {
      closeUnread(outcome);
      continue;
    }
    if (outcome.kind !== "rejected") completion.call?.onPossibleEffect?.();
    completion.onOutcome(outcome);
  }
}

/** Rejects commands that may have been proposed. */
function rejectAll(completions: Readonly<Completions>, error: EtcdError): void {
  assert(isOutcomeUnknown(error), "the error of a proposed command promises nothing");
  for (const completion of completions) {
    completion?.call?.onPossibleEffect?.();
    completion?.onRejected(error);
  }
}
