// Proposals that wait for their outcome, in one batch per turn. A batch keeps its bytes until it is
// applied, so that it can be proposed again after a change of leader. The applier ignores repeated
// batches. The batches in progress fill the write window, and writeQueue.ts admits commands to it.

import { assert } from "../../base/assert.ts";
import type { MemberId } from "../../base/brand.ts";
import {
  type EtcdError,
  errCanceled,
  errTimeout,
  errTimeoutLeaderFail,
  isOutcomeUnknown,
} from "../../base/errors.ts";
import {
  BatchBuilder,
  batchOrigin,
  type CommandKind,
  restampBatch,
} from "../../state/apply/command.ts";
import { closeDeferred, type Outcome } from "../../state/apply/outcome.ts";
import type { MemberObserver } from "../observer.ts";
import type { ProposalCompletion, ReadTimes } from "../service.ts";
import { overlapsAfterMs } from "./overlap.ts";
import {
  costOfBatch,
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
  readonly times?: ReadTimes;
  /** The members that share the log. Default: one. */
  readonly memberCount?: () => number;
  readonly onBatch?: (commands: number) => void;
  /** Called when commands are about to be answered, with the wait of the first one. */
  readonly onOutcome?: (commands: number, waitedTicks: number) => void;
}

export class Pending {
  /** Set while a dashboard is open. */
  observer: MemberObserver | undefined = undefined;
  /** Whether commands wait for the window. The queue in which they wait sets it. */
  isLimiting = (): boolean => false;
  readonly window: WriteWindow;
  readonly timing: Pick<PendingOptions, "tickMs" | "waitTicksMax">;
  readonly #builder = new BatchBuilder();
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
  /** The size of the commands in batches. */
  bodyBytes = 0;
  #openBodyBytes = 0;
  /** Tick of the first command in the open batch. */
  #batchOpenedAtTick = 0;
  #batchOpenedAtMs = 0;
  /** Commands in batches. */
  commands = 0;
  /** Batches of this member that were applied, and commands without an outcome in time. */
  appliedCount = 0;
  failedCount = 0;
  tickCount = 0;
  #electionTick = Number.NEGATIVE_INFINITY;

  constructor(options: PendingOptions) {
    const { window = defaultWindowBounds, waitTicksMax, tickMs } = options;
    this.#options = this.timing = options;
    this.window = new WriteWindow(window, (waitTicksMax * tickMs) / 2);
  }

  /** Adds a command to the batch of this turn. */
  add(
    kind: CommandKind,
    body: Uint8Array,
    completion: ProposalCompletion,
    windowCost = 0,
    arrivalTick = this.tickCount,
  ): void {
    if (
      this.#openBatchCompletions.length > 0 &&
      this.#builder.byteLength + body.length > batchBytesMax
    )
      this.#seal();
    if (this.#openBatchCompletions.length === 0) {
      this.#batchOpenedAtTick = this.tickCount;
      this.#openDeliveredCost = this.window.deliveredCost;
      this.#batchOpenedAtMs = this.#options.times?.nowMs() ?? 0;
    }
    this.#builder.add(kind, body);
    this.#openBatchCompletions.push(completion);
    this.commands++;
    this.bodyBytes += body.length;
    this.#openBodyBytes += body.length;
    this.#openWindowCost += windowCost;
    this.#openArrivalTicks.push(arrivalTick);
    this.#openCostBefore = this.window.cost;
    this.window.cost += windowCost;
    this.#openCostAfter = this.window.cost;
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
    return this.tickCount - sinceTick >= ticks + oldest.bodyBytes / bytesPerTick;
  }

  /** Bytes of the proposed commands without an outcome. */
  get inFlightBytes(): number {
    return this.bodyBytes - this.openBytes;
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
    proposeInGroups(batches, this.#options.propose);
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
    this.appliedCount++;
    this.#options.onOutcome?.(
      batch.completions.length,
      this.tickCount - (batch.arrivalTicks[0] ?? 0),
    );
    this.observer?.onOutcome(batch.sequence);
    return batch.completions;
  }

  /**
   * Called before a batch of any member is applied.
   * @returns whether callers on this member wait for its outcome.
   */
  onCommitted(data: Uint8Array, logIndex: number): boolean {
    this.window.logIndex = logIndex;
    this.window.deliveredCost += costOfBatch(data);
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
      sentTick: this.tickCount,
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
    if (last?.incarnation !== this.#options.incarnation) return;
    for (const batch of this.#waiting.values()) {
      if (batch.sequence > last.sequence) continue;
      this.#waiting.delete(batch.sequence);
      this.#uncount(batch, { isApplied: false });
      rejectAll(batch.completions, errTimeoutLeaderFail);
    }
  }

  /** Proposes all batches again to a new leader, since they may have been lost with the old one. */
  onLeader(): void {
    this.#electionTick = this.tickCount;
    this.resend();
  }

  /** Proposes all batches again. Only a timeout makes the next attempt wait longer. */
  resend(): void {
    if (this.#waiting.size > 0) this.#proposeAgain([...this.#waiting.values()]);
  }

  /** Rejects commands after their timeout, and repeats unanswered batches, oldest first. */
  tick(): void {
    this.tickCount++;
    let resend = false;
    const late: LateCommand[] = [];
    for (const batch of this.#waiting.values()) {
      if (!this.#takeLate(batch.completions, batch.arrivalTicks, late)) {
        this.#waiting.delete(batch.sequence);
        this.#uncount(batch, { isApplied: false });
      } else if (!batch.isInLeaderLog && this.tickCount - batch.sentTick >= batch.resendTicks) {
        resend = true;
      }
    }
    // The timeout also applies to commands that wait for a free batch.
    const open = this.#openBatchCompletions;
    if (open.length > 0 && !this.#takeLate(open, this.#openArrivalTicks, late))
      this.#uncount(this.#closeOpen(), { isApplied: false });
    this.failedCount += late.length;
    for (const { completion, error } of late) rejectAll([completion], error);
    if (resend) {
      const lost = [...this.#waiting.values()].filter(({ isInLeaderLog }) => !isInLeaderLog);
      for (const batch of lost) batch.resendTicks *= 2;
      this.#proposeAgain(lost);
    }
  }

  /** Rejects all commands, including those not proposed yet. */
  rejectAll(error: EtcdError): void {
    if (this.#openBatchCompletions.length > 0) this.#seal();
    const batches = [...this.#waiting.values(), ...this.#sealedBatches];
    this.#waiting.clear();
    this.#sealedBatches = [];
    this.bodyBytes = 0;
    this.commands = 0;
    this.window.cost = 0;
    for (const batch of batches) rejectAll(batch.completions, error);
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
      member: this.#options.self,
      incarnation: this.#options.incarnation,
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
      sentTick: this.tickCount,
      resendTicks: this.#options.resendTicksMin + Math.floor(this.bodyBytes / forwardBytesPerTick),
      isInLeaderLog: false,
    };
    this.#openBatchCompletions = [];
    this.#openArrivalTicks = [];
    this.#openBodyBytes = this.#openWindowCost = 0;
    return batch;
  }

  #find(data: Uint8Array): Batch | undefined {
    const origin = batchOrigin(data);
    if (origin.member !== this.#options.self || origin.incarnation !== this.#options.incarnation)
      return undefined;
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
      if (completion === undefined || this.tickCount - arrivalTick < this.#options.waitTicksMax)
        continue;
      completions[i] = undefined;
      const error = arrivalTick <= this.#electionTick ? errTimeoutLeaderFail : errTimeout;
      late.push({ completion, error });
    }
    return completions.some((completion) => completion !== undefined);
  }

  #uncount(batch: Batch, { isApplied }: { readonly isApplied: boolean }): void {
    const { windowMark: mark, windowCost: cost, createdMs: startMs } = batch;
    const endMs = this.#options.times?.nowMs() ?? 0;
    this.#options.times?.requests.onBatch(batch.data, endMs - startMs, isApplied);
    this.window.cost -= cost;
    if (isApplied) {
      const memberCount = this.#options.memberCount?.() ?? 1;
      const isLimiting = this.isLimiting();
      this.window.adapt({ mark, cost, startMs, endMs, memberCount, isLimiting });
    }
    this.commands -= batch.completions.length;
    this.bodyBytes -= batch.bodyBytes;
  }

  #proposeAgain(batches: readonly Batch[]): void {
    for (const batch of batches) batch.sentTick = this.tickCount;
    proposeInGroups(batches, this.#options.propose);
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
      closeDeferred(outcome);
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
