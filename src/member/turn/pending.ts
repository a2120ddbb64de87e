// Proposals that wait for their outcome, in one batch per turn. A batch keeps its bytes until it is
// applied, so that it can be proposed again after a change of leader or connection. The applier
// ignores repeated batches. The batches in progress fill the write window, and writeQueue.ts admits
// commands to it.
//
// A command that has timed out or was cancelled is never proposed again, since it would take effect
// after requests that its client sent only when it had given up (docs/internals/write-order.md).

import { assert } from "../../base/assert.ts";
import type { MemberId } from "../../base/brand.ts";
import { emptyBytes, equalBytes } from "../../base/bytes.ts";
import {
  type EtcdError,
  errCanceled,
  errTimeout,
  errTimeoutLeaderFail,
  isOutcomeUnknown,
} from "../../base/errors.ts";
import {
  BatchBuilder,
  type BatchStamp,
  batchOrigin,
  type CommandKind,
  restampBatch,
} from "../../state/apply/command.ts";
import { isNewer } from "../../state/apply/origins.ts";
import { type Outcome, releaseRows } from "../../state/apply/outcome.ts";
import { linkRepeatsMax } from "../events.ts";
import type { MemberObserver } from "../observer.ts";
import { createEmptyBatch, firstSequence, isVoidable } from "../ordering/stamps.ts";
import type { ProposalCompletion, ReadTimes } from "../service.ts";
import { TrimmedCopies } from "./trimmedCopies.ts";
import {
  defaultWindowBounds,
  estimateBatchCost,
  type WindowBounds,
  type WindowMark,
  WriteWindow,
} from "./writeWindow.ts";

/** Largest batch in one raft entry, unless a single command is larger. */
export const batchBytesMax = 1 << 20;
/**
 * The maximum size of one proposal to Raft, which forms one message to the leader. A larger batch
 * is proposed alone.
 */
export const proposalBytesMax = 8 << 20;
/** Bytes per tick on a slow link to the leader: 4 Mbit/s with ticks of 100 ms. */
export const forwardBytesPerTick = 50_000;

/** The callers in the order of a batch's commands; undefined for those that have timed out. */
type Completions = (ProposalCompletion | undefined)[];

interface LateCommand {
  readonly completion: ProposalCompletion;
  readonly error: EtcdError;
}

interface Batch {
  /** `sequence` and `data` are set when the batch is closed. */
  sequence: number;
  data: Uint8Array;
  completions: Completions;
  /** When each command arrived, which was before the batch opened if it waited in the queue. */
  arrivalTicks: number[];

  /** Size of the commands' bodies, for the limit. */
  bodyBytes: number;
  /** What the commands have taken from the write window. */
  windowCost: number;
  readonly windowMark: WindowMark;

  readonly openedTick: number;
  readonly createdMs: number;
  sentTick: number;
  resendTicks: number;
  linkRepeats: number;
  /**
   * Whether the log of this member, as leader, contains the batch. It is then committed, or lost
   * when this member no longer leads.
   */
  isInLeaderLog: boolean;
  /** Whether it was passed to Raft with its present stamp. */
  isSent: boolean;
  /** Whether its commands were proposed before, with any stamp. */
  isRepeated: boolean;
  /** Undefined until the batch is proposed without some of its commands. */
  trimmed: TrimmedCopies | undefined;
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
  /** Whether this member leads. Default: never. */
  readonly isLeader?: () => boolean;
  readonly self: MemberId;
  readonly incarnation: number;
  /** If it is false, clients' commands wait until `onLastBatch` shows this start. Default: true. */
  readonly isStartLogged?: boolean;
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
  /** There is an observer only while a dashboard or tracing is active. */
  observer: MemberObserver | undefined = undefined;
  /** Whether commands wait for the window. The queue in which they wait sets it. */
  isLimiting = (): boolean => false;
  readonly window: WriteWindow;
  readonly timing: Pick<PendingOptions, "tickMs" | "waitTicksMax">;

  readonly #builder = new BatchBuilder();
  readonly #options: PendingOptions;
  /** The batch that receives new commands. */
  #open: Batch | undefined = undefined;
  /** Batches that are not proposed yet, and take no more commands. */
  #closed: Batch[] = [];
  /** Proposed batches, in order of their sequence numbers. */
  readonly #waiting = new Map<number, Batch>();
  #incarnation: number;
  #sequence = firstSequence;
  /** Whether a batch of this start was applied. Only then can others void its further batches. */
  #isStartLogged: boolean;

  /** The size of the commands in batches. */
  bodyBytes = 0;
  /** The part of them that is not proposed yet. */
  openBytes = 0;
  /** The number of commands in batches. */
  commands = 0;
  /** The number of this member's batches that were applied. */
  appliedCount = 0;
  /** The number of commands that have timed out. */
  failedCount = 0;
  tickCount = 0;
  #electionTick = Number.NEGATIVE_INFINITY;

  constructor(options: PendingOptions) {
    const { window = defaultWindowBounds, waitTicksMax, tickMs } = options;
    this.#options = options;
    this.timing = options;
    this.#incarnation = options.incarnation;
    this.#isStartLogged = options.isStartLogged ?? true;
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
    if (this.#builder.byteLength + body.length > batchBytesMax) this.#close();
    this.#open ??= this.#newBatch();
    const batch = this.#open;

    this.#builder.add(kind, body);
    batch.completions.push(completion);
    batch.arrivalTicks.push(arrivalTick);
    batch.bodyBytes += body.length;

    batch.windowCost += windowCost;
    batch.windowMark.costBefore = this.window.cost;
    this.window.cost += windowCost;
    batch.windowMark.costAfter = this.window.cost;

    this.commands++;
    this.bodyBytes += body.length;
    this.openBytes += body.length;
  }

  /** Whether some commands are not proposed yet. */
  get hasOpen(): boolean {
    return this.#open !== undefined || this.hasClosed;
  }

  /** The number of commands that are not proposed yet. */
  get openCommands(): number {
    let count = this.#open?.completions.length ?? 0;
    for (const { completions } of this.#closed) count += completions.length;
    return count;
  }

  /** Whether a batch that is not proposed yet would gain nothing by waiting. */
  get hasClosed(): boolean {
    return this.#closed.length > 0;
  }

  /** The proposed batches without an outcome. */
  get inFlightCount(): number {
    return this.#waiting.size;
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

  /** Proposes all commands that are not proposed yet. */
  proposeTurn(): void {
    this.#propose(this.#takeUnproposed());
  }

  /**
   * Removes the batch of an applied entry.
   *
   * @param data may be a batch of any member.
   * @returns the callers of the batch; undefined if they do not wait here.
   */
  take(data: Uint8Array): Readonly<Completions> | undefined {
    const batch = this.#find(data);
    if (batch === undefined) return undefined;

    this.#remove(batch, { isApplied: true });
    this.appliedCount++;
    const waitedTicks = this.tickCount - (batch.arrivalTicks[0] ?? 0);
    this.#options.onOutcome?.(batch.completions.length, waitedTicks);
    this.observer?.onOutcome(batch.sequence);

    const dropped = batch.trimmed?.findDropped(data);
    if (dropped === undefined) return batch.completions;
    for (const position of dropped) batch.completions[position]?.onRejected(errCanceled);
    return batch.completions.filter((_, position) => !dropped.has(position));
  }

  /**
   * Called before a batch of any member is applied.
   * @returns whether callers on this member wait for its outcome.
   */
  onCommitted(data: Uint8Array, logIndex: number): boolean {
    this.window.logIndex = logIndex;
    this.window.deliveredCost += estimateBatchCost(data);
    return this.#find(data) !== undefined;
  }

  /**
   * Called when the applier skipped a batch that was never applied, because a later one was applied
   * first. Such a batch can no longer be applied, so it is renewed.
   *
   * @param last the last applied batch of this member.
   */
  renew(data: Uint8Array, last?: BatchStamp): void {
    this.onLastBatch(last);
    const batch = this.#find(data);
    if (batch !== undefined) this.#renewAll([batch]);
  }

  /**
   * Called with the last applied batch of this member, after entries were applied. If this member
   * has not made that batch, it is a void, or the member was resumed from an image of its memory.
   * In both cases, none of the batches in progress can be applied any more.
   */
  onLastBatch(last: BatchStamp | undefined): void {
    if (last === undefined) return;

    const isVoided = isNewer(last, { incarnation: this.#incarnation, sequence: this.#sequence });
    const incarnation = Math.max(this.#incarnation, last.incarnation);
    const showsStart = !this.#isStartLogged && last.incarnation === incarnation && isVoidable(last);
    if (!isVoided && !showsStart) return;

    // The open batch must not keep its cancelled commands under a stamp that follows a void.
    this.#takeUnproposed();
    this.#incarnation = incarnation;
    this.#sequence = Math.max(this.#sequence, last.sequence);
    this.#isStartLogged ||= showsStart;
    this.#renewAll([...this.#waiting.values()].filter(({ isSent }) => isVoided || !isSent));
  }

  /**
   * Called when a snapshot has replaced the state. Rejects the batches up to the last one of this
   * member in the snapshot, since it is unknown whether they were applied or skipped. Later ones
   * continue to wait.
   */
  onStateReplaced(last: BatchStamp | undefined): void {
    if (last === undefined) return;
    for (const batch of this.#waiting.values()) {
      if (isNewer(batchOrigin(batch.data), last)) continue;
      this.#remove(batch, { isApplied: false });
      rejectAll(batch.completions, errTimeoutLeaderFail);
    }
    this.onLastBatch(last);
  }

  /** Proposes all batches again to a new leader, since they may have been lost with the old one. */
  onLeader(): void {
    this.#electionTick = this.tickCount;
    this.#propose([...this.#waiting.values()]);
  }

  /** Proposes the batches again, oldest first. Only a timeout delays the next attempt further. */
  onLinkChange(): void {
    const batches = [...this.#waiting.values()];
    for (const batch of batches) batch.linkRepeats++;
    this.#propose(batches.filter((batch) => batch.linkRepeats <= linkRepeatsMax));
  }

  /** Rejects commands after their timeout, and repeats unanswered batches, oldest first. */
  tick(): void {
    this.tickCount++;

    let isResendDue = false;
    const late: LateCommand[] = [];
    for (const batch of this.#waiting.values()) {
      const hasCallers = this.#takeLate(batch, late);
      if (!hasCallers) {
        this.#remove(batch, { isApplied: false });
      } else if (!batch.isInLeaderLog && this.tickCount - batch.sentTick >= batch.resendTicks) {
        isResendDue = true;
      }
    }

    this.failedCount += late.length;
    for (const { completion, error } of late) rejectAll([completion], error);

    // A leader knows that it has refused a batch, and repeating it there costs no traffic.
    const isLeader = this.#options.isLeader?.() === true;
    if (!isResendDue && !isLeader) return;

    const lost = [...this.#waiting.values()].filter(({ isInLeaderLog }) => !isInLeaderLog);
    if (!isLeader) {
      for (const batch of lost) batch.resendTicks *= 2;
    }
    this.#propose(lost);
  }

  /** Rejects all commands, including those not proposed yet. */
  rejectAll(error: EtcdError): void {
    this.#takeUnproposed();
    const batches = [...this.#waiting.values()];
    this.#waiting.clear();
    this.bodyBytes = 0;
    this.commands = 0;
    this.window.cost = 0;
    for (const batch of batches) rejectAll(batch.completions, error);
  }

  #newBatch(): Batch {
    return {
      sequence: 0,
      data: emptyBytes,
      completions: [],
      arrivalTicks: [],
      bodyBytes: 0,
      windowCost: 0,
      windowMark: { costBefore: 0, costAfter: 0, deliveredCost: this.window.deliveredCost },
      openedTick: this.tickCount,
      createdMs: this.#options.times?.nowMs() ?? 0,
      sentTick: 0,
      resendTicks: 0,
      linkRepeats: 0,
      isInLeaderLog: false,
      isSent: false,
      isRepeated: false,
      trimmed: undefined,
    };
  }

  #close(): void {
    const batch = this.#open;
    if (batch === undefined) return;

    const { self, resendTicksMin } = this.#options;
    const incarnation = this.#incarnation;
    this.#sequence++;
    batch.sequence = this.#sequence;
    batch.data = this.#builder.finish({ member: self, incarnation, sequence: batch.sequence });
    batch.resendTicks = resendTicksMin + Math.floor(this.bodyBytes / forwardBytesPerTick);

    this.#open = undefined;
    this.#closed.push(batch);
    this.#options.onBatch?.(batch.completions.length);
    this.observer?.onBatch(batch.sequence, batch.completions.length);
  }

  /** Closes the open batch. The returned batches then count as proposed. */
  #takeUnproposed(): readonly Batch[] {
    this.#close();
    const batches = this.#closed;
    this.#closed = [];
    this.openBytes = 0;
    for (const batch of batches) this.#waiting.set(batch.sequence, batch);
    return batches;
  }

  #find(data: Uint8Array): Batch | undefined {
    if (this.#waiting.size === 0) return undefined;
    const origin = batchOrigin(data);
    if (origin.member !== this.#options.self) return undefined;

    // A member that was resumed from an image of its memory uses sequence numbers a second time.
    const batch = this.#waiting.get(origin.sequence);
    if (batch === undefined) return undefined;
    if (batch.data === data || equalBytes(batch.data, data)) return batch;
    return batch.trimmed?.findDropped(data) === undefined ? undefined : batch;
  }

  /**
   * Moves the callers whose timeout has passed from a batch to `late`. Their commands stay in it.
   * @returns whether the batch has callers left.
   */
  #takeLate({ completions, arrivalTicks }: Batch, late: LateCommand[]): boolean {
    for (const [i, completion] of completions.entries()) {
      const arrivalTick = arrivalTicks[i] ?? 0;
      const waitedTicks = this.tickCount - arrivalTick;
      if (completion === undefined || waitedTicks < this.#options.waitTicksMax) continue;

      completions[i] = undefined;
      const error = arrivalTick <= this.#electionTick ? errTimeoutLeaderFail : errTimeout;
      late.push({ completion, error });
    }
    return completions.some((completion) => completion !== undefined);
  }

  #remove(batch: Batch, { isApplied }: { readonly isApplied: boolean }): void {
    this.#waiting.delete(batch.sequence);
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

  /** Gives the wanted commands of these batches new stamps, and proposes them in the next round. */
  #renewAll(batches: readonly Batch[]): void {
    const unwanted = batches.flatMap((batch) => this.#restamp(batch));
    for (const completion of unwanted) completion?.onRejected(errCanceled);
  }

  /** @returns the callers whose commands were left out. */
  #restamp(batch: Batch): Completions {
    this.#waiting.delete(batch.sequence);
    const { completions, arrivalTicks } = batch;
    const isKept = completions.map(isWanted);

    this.#sequence++;
    const stamp = { incarnation: this.#incarnation, sequence: this.#sequence };
    batch.sequence = this.#sequence;
    batch.data = restampBatch(batch.data, stamp, (i) => isKept[i] === true);
    batch.isSent = false;
    batch.trimmed = undefined;
    batch.completions = completions.filter((_, i) => isKept[i]);
    batch.arrivalTicks = arrivalTicks.filter((_, i) => isKept[i]);
    this.commands -= completions.length - batch.completions.length;

    if (batch.completions.length > 0) {
      this.#closed.push(batch);
      this.openBytes += batch.bodyBytes;
      this.observer?.onBatch(batch.sequence, batch.completions.length);
    } else {
      this.#remove(batch, { isApplied: false });
    }
    return completions.filter((_, i) => !isKept[i]);
  }

  /** Proposes the batches in groups of up to `proposalBytesMax`. */
  #propose(all: readonly Batch[]): void {
    const batches = this.#isStartLogged ? all : this.#holdClientBatches(all);
    let from = 0;
    let bytes = 0;
    for (let to = 1; from < batches.length; to++) {
      bytes += batches[to - 1]?.data.length ?? 0;
      const next = batches[to];
      if (next !== undefined && bytes + next.data.length <= proposalBytesMax) continue;

      const group = batches.slice(from, to);
      const isInLeaderLog = this.#options.propose(group.map(takeCopy));
      for (const batch of group) {
        batch.sentTick = this.tickCount;
        batch.isInLeaderLog = isInLeaderLog;
        batch.isSent = true;
      }

      from = to;
      bytes = 0;
    }
  }

  /**
   * Proposes an empty batch in place of those with commands of clients, and repeats it like them.
   * @returns the other batches.
   */
  #holdClientBatches(batches: readonly Batch[]): readonly Batch[] {
    const held = batches.filter(hasClientCall);
    if (held.length === 0) return batches;

    const { self: member, propose } = this.#options;
    const origin = { member, incarnation: this.#incarnation, sequence: firstSequence };
    const isInLeaderLog = propose([createEmptyBatch(origin)]);
    for (const batch of held) {
      batch.sentTick = this.tickCount;
      batch.isInLeaderLog = isInLeaderLog;
    }
    return batches.filter((batch) => !hasClientCall(batch));
  }
}

/**
 * Returns the bytes to propose. From the second time on, they lack the unwanted commands. The stamp
 * must stay: with a new one, two copies of a command could be applied.
 */
function takeCopy(batch: Batch): Uint8Array {
  const { completions, data, isRepeated } = batch;
  batch.isRepeated = true;
  if (!isRepeated) return data;

  const unwanted = [...completions.keys()].filter((position) => !isWanted(completions[position]));
  if (unwanted.length === 0) return data;

  batch.trimmed ??= new TrimmedCopies(data);
  return batch.trimmed.drop(unwanted);
}

function isWanted(completion: ProposalCompletion | undefined): boolean {
  if (completion === undefined) return false;
  return completion.outlivesCall === true || completion.call?.cancelled !== true;
}

const hasClientCall = ({ completions }: Batch): boolean =>
  completions.some((completion) => completion === undefined || completion.call !== undefined);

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
      releaseRows(outcome);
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
