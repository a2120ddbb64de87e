// Decides when a client's command joins a batch. While the write window or the backlog of the store
// is full, commands wait here. Clients share the window equally by cost, and under overload the
// commands of the heaviest client are rejected first.
//
// A command is rejected with `too many requests` when less than 1.5 times the recent latency is
// left of the request timeout or the client's deadline. When it leaves the queue, the quota, the
// disk space and the leader are checked again.

import { type ClientBacklog, type ClientKey, FairQueue } from "../../base/collections/fairQueue.ts";
import { type EtcdError, errCanceled, errTooManyRequests } from "../../base/errors.ts";
import type { MemoryLimits } from "../../base/memory/memoryLimits.ts";
import { wouldTakeSpace } from "../../state/apply/alarms.ts";
import type { CommandKind } from "../../state/apply/command.ts";
import { clientOf } from "../requester.ts";
import type { ProposalCompletion } from "../service.ts";
import type { BacklogSpace } from "./backlogSpace.ts";
import type { Pending } from "./pending.ts";
import { commandCost, estimateCommandCost } from "./writeWindow.ts";

/**
 * Between two applied batches, this many clients may each bypass the queue with this many commands.
 */
const bypassCount = 16;
const bypassCostMax = bypassCount * commandCost;

export interface QueuedCommand {
  readonly kind: CommandKind;
  readonly body: Uint8Array;
  readonly completion: ProposalCompletion;
  readonly arrivalTick: number;
}

export interface WriteQueueParts {
  readonly pending: Pending;
  /** The last accepted command may exceed a limit. */
  readonly limits: Pick<MemoryLimits, "queuedWriteBytes" | "waitingRequests">;
  readonly space: Pick<BacklogSpace, "admitsAny" | "smallBytesMax">;
  /** The length of a key's present value. */
  readonly valueBytes: (key: Uint8Array) => number;
}

interface WriteChecks {
  /** While it returns true for the bytes in batches, the window counts as full. */
  readonly mustWait: (bytes: number) => boolean;
  /** Checks a command again when it leaves the queue. Returns true if it has rejected it. */
  readonly rejects: (command: QueuedCommand, hasWaited: boolean) => boolean;
}

export class WriteQueue {
  /** The owner sets the checks once the components that they consult exist. */
  checks: WriteChecks = { mustWait: () => false, rejects: () => false };
  readonly #parts: WriteQueueParts;
  readonly #pending: Pending;
  readonly #queue: FairQueue<QueuedCommand>;

  /** A small window lowers the cost that may pass it. */
  readonly #bypassCostMax: number;
  readonly #bypassed = new Map<ClientKey, number>();
  #bypassedCost = 0;
  /** `Pending.appliedCount` when `#bypassed` was last cleared. */
  #appliedCount = 0;

  constructor(parts: WriteQueueParts) {
    const { pending, limits } = parts;
    this.#parts = parts;
    this.#pending = pending;
    this.#bypassCostMax = Math.min(bypassCostMax, pending.window.bounds.costMin);

    this.#queue = new FairQueue<QueuedCommand>(
      this.#bypassCostMax,
      ({ body }) => estimateCommandCost(body),
      {
        isFull: () =>
          this.bytes >= limits.queuedWriteBytes || this.#queue.length >= limits.waitingRequests,
        reject: ({ completion }) => completion.onRejected(errTooManyRequests),
      },
    );
    pending.isLimiting = () => this.#queue.length > 0;
  }

  /** The number of commands in batches and in the queue. */
  get count(): number {
    return this.#pending.commands + this.#queue.length;
  }

  /** The size of the commands in the queue. */
  get bytes(): number {
    return this.#queue.cost - commandCost * this.#queue.length;
  }

  backlogs(): readonly ClientBacklog[] {
    return this.#queue.backlogs();
  }

  /**
   * Adds a command to the batch of this turn, or to the queue. Rejects this command or another one
   * within the call if a limit is exceeded.
   */
  add(kind: CommandKind, body: Uint8Array, completion: ProposalCompletion): void {
    const pending = this.#pending;
    if (this.#isPendingFull) {
      completion.onRejected(errTooManyRequests);
    } else if (completion.call === undefined) {
      pending.add(kind, body, completion);
    } else if (this.#queue.length === 0 && this.#isOpen) {
      pending.add(
        kind,
        body,
        completion,
        estimateCommandCost(body) + this.#copiedBytes(completion),
      );
    } else {
      this.#addToQueue({ kind, body, completion, arrivalTick: pending.tickCount });
    }
  }

  /** Fills the window from the queue. Call it when a batch ends or the store may have caught up. */
  admit(): void {
    while (this.#queue.length > 0 && this.#isOpen) {
      const command = this.#queue.shift();
      if (command === undefined || !this.#isStillWanted(command)) continue;

      const { kind, body, completion, arrivalTick } = command;
      const copiedBytes = this.#copiedBytes(completion);
      this.#queue.charge(copiedBytes);
      this.#pending.add(
        kind,
        body,
        completion,
        estimateCommandCost(body) + copiedBytes,
        arrivalTick,
      );
    }
  }

  /**
   * Advances the timeouts of the queue and the batches.
   * @returns whether commands are still waiting.
   */
  tick(): boolean {
    const pending = this.#pending;
    pending.tick();
    if (this.#queue.length === 0) return pending.commands > 0;

    // These commands were never proposed, so their clients can retry.
    for (const { completion } of this.#queue.removeWhile(this.#isTooLate)) {
      completion.onRejected(errTooManyRequests);
    }
    this.admit();

    // A slow store can keep the queue waiting for seconds, which must not affect light clients.
    if (pending.window.isOpen && !this.checks.mustWait(pending.bodyBytes)) {
      const light = this.#queue.removeWhile((each) => this.#takeBypass(each, bypassCostMax));
      for (const command of light) {
        if (this.#isStillWanted(command)) {
          pending.add(command.kind, command.body, command.completion, 0, command.arrivalTick);
        }
      }
    }
    return this.count > 0;
  }

  /** Rejects the commands in batches too. */
  rejectAll(error: EtcdError): void {
    this.#pending.rejectAll(error);
    for (const { completion } of this.#queue.removeWhile(() => true)) completion.onRejected(error);
  }

  get #isOpen(): boolean {
    const { window, bodyBytes } = this.#pending;
    const { space } = this.#parts;
    return window.isOpen && space.admitsAny(bodyBytes) && !this.checks.mustWait(bodyBytes);
  }

  /** Limits the commands that need no window. */
  get #isPendingFull(): boolean {
    const { window, bodyBytes, commands } = this.#pending;
    const { queuedWriteBytes, waitingRequests } = this.#parts.limits;
    const bytesMax = queuedWriteBytes + bypassCount * bypassCostMax;
    return bodyBytes - window.cost >= bytesMax || commands >= waitingRequests;
  }

  #addToQueue(command: QueuedCommand): void {
    const { kind, body, completion } = command;
    const client = clientOf(completion);
    if (this.#queue.costOf(client) === 0 && this.#takeBypass(command, this.#bypassCostMax)) {
      this.#pending.add(kind, body, completion);
      return;
    }

    // The caller of a rejected command may encode its cleanup into the buffer that holds this body.
    const isQueued = this.#queue.push(client, { ...command, body: Buffer.from(body) });
    if (isQueued) completion.call?.withholdWindow?.(body.length);
  }

  /** Whether the client has sent so little that its command need not wait. It is then counted. */
  #takeBypass({ kind, body, completion }: QueuedCommand, clientCostMax: number): boolean {
    const { appliedCount, bodyBytes } = this.#pending;
    if (appliedCount !== this.#appliedCount) {
      this.#appliedCount = appliedCount;
      this.#bypassed.clear();
      this.#bypassedCost = 0;
    }

    const { connection } = clientOf(completion);
    const before = this.#bypassed.get(connection) ?? 0;
    const costMax = Math.min(
      clientCostMax - before,
      bypassCount * clientCostMax - this.#bypassedCost,
    );
    if (estimateCommandCost(body) > costMax) return false;
    const bytes = body.length + this.#copiedBytes(completion, costMax);
    if (bytes + commandCost > costMax) return false;

    const { space } = this.#parts;
    const fits = space.admitsAny(bodyBytes) || bytes <= space.smallBytesMax(bodyBytes);
    if (!fits && wouldTakeSpace(kind, body)) return false;

    this.#bypassed.set(connection, before + bytes + commandCost);
    this.#bypassedCost += bytes + commandCost;
    return true;
  }

  /** Estimates what puts with `ignore_value` will copy. It stops counting above `bytesMax`. */
  #copiedBytes({ copiedKeys }: ProposalCompletion, bytesMax = Infinity): number {
    if (copiedKeys === undefined) return 0;

    let bytes = 0;
    for (const key of copiedKeys) {
      if (bytes <= bytesMax) bytes += this.#parts.valueBytes(key);
    }
    return bytes;
  }

  /** Checks a command that has left the queue. @returns false if it was rejected. */
  #isStillWanted(command: QueuedCommand): boolean {
    const { completion, arrivalTick } = command;
    if (completion.call?.cancelled === true) {
      completion.onRejected(errCanceled);
      return false;
    }
    if (this.#isTooLate(command)) {
      completion.onRejected(errTooManyRequests);
      return false;
    }

    completion.call?.onAdmitted?.();
    const hasWaited = arrivalTick < this.#pending.tickCount;
    return !this.checks.rejects(command, hasWaited);
  }

  /** The margin makes a rejection, after which a retry is safe, more likely than a timeout. */
  readonly #isTooLate = ({ completion, arrivalTick }: QueuedCommand): boolean => {
    const { tickCount, window, timing } = this.#pending;
    const waitedMs = (tickCount - arrivalTick) * timing.tickMs;
    const leftMs = Math.min(
      timing.waitTicksMax * timing.tickMs - waitedMs,
      completion.call?.remainingMs?.() ?? Number.POSITIVE_INFINITY,
    );
    return leftMs <= 1.5 * window.expectedLatencyMs + waitedMs / 32;
  };
}
