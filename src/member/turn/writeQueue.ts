// The clients' commands that wait for the write window. Clients share the window equally by cost, and
// under overload the commands of the heaviest client are rejected first.
//
// A command is rejected with `too many requests` when less than 1.5 times the recent latency is
// left of the request timeout or the client's deadline. When it leaves the queue, the quota, the
// disk space and the leader are checked again.

import { type EtcdError, errCanceled, errTooManyRequests } from "../../base/errors.ts";
import {
  type Client,
  type ClientBacklog,
  type ClientKey,
  FairQueue,
} from "../../base/fairQueue.ts";
import { fullMemoryLimits } from "../../base/memoryLimits.ts";
import { type CommandKind, commandCountOf } from "../../state/apply/command.ts";
import { clientOf } from "../requester.ts";
import type { ProposalCompletion } from "../service.ts";

/** A command takes about as much time as this many bytes of a value. */
const commandCost = 2_048;
/** The cost of a command: its bytes, and a fixed amount. */
export const costOf = (body: Uint8Array): number => body.length + commandCost;
export const costOfBatch = (data: Uint8Array): number =>
  data.length + commandCost * commandCountOf(data);

const queuedCommandsMax = 200_000;
/** Between two applied batches, a client may pass the queue with this cost, and all clients with 16 times as much. */
const bypassCostMax = 16 * commandCost;
const bypassClientsMax = 16;

export interface QueuedCommand {
  readonly kind: CommandKind;
  readonly body: Uint8Array;
  readonly completion: ProposalCompletion;
  readonly arrivalTick: number;
}

export interface WriteQueueOptions {
  /** A small window also lowers the cost that may pass the queue. */
  readonly windowCostMin: number;
  /** The last accepted command may exceed this limit. */
  readonly bytesMax?: number | undefined;
  /** Whether the command could no longer finish within its timeout. */
  readonly isTooLate: (command: QueuedCommand) => boolean;
}

export class WriteQueue {
  readonly #queue: FairQueue<QueuedCommand>;
  readonly #isTooLate: (command: QueuedCommand) => boolean;
  readonly #bypassCostMax: number;
  readonly #bytesMax: number;
  readonly #bypassed = new Map<ClientKey, number>();
  #bypassedCost = 0;
  #bytes = 0;

  constructor({ windowCostMin, bytesMax, isTooLate }: WriteQueueOptions) {
    this.#bytesMax = bytesMax ?? fullMemoryLimits.queuedWriteBytes;
    this.#isTooLate = isTooLate;
    this.#bypassCostMax = Math.min(bypassCostMax, windowCostMin);
    this.#queue = new FairQueue(this.#bypassCostMax, ({ body }) => costOf(body));
  }

  get length(): number {
    return this.#queue.length;
  }

  get bytes(): number {
    return this.#bytes;
  }

  backlogs(): readonly ClientBacklog[] {
    return this.#queue.backlogs();
  }

  /** Whether the client has sent so little that its command need not wait for the window. */
  mayBypass(client: Client, cost: number): boolean {
    const total = (this.#bypassed.get(client.connection) ?? 0) + cost;
    if (total > this.#bypassCostMax || this.#queue.costOf(client) > 0) return false;
    if (this.#bypassedCost + cost > bypassClientsMax * this.#bypassCostMax) return false;
    this.#bypassed.set(client.connection, total);
    this.#bypassedCost += cost;
    return true;
  }

  onBatchApplied(): void {
    if (this.#bypassedCost === 0) return;
    this.#bypassed.clear();
    this.#bypassedCost = 0;
  }

  /** Copies the body. Rejects this command or another one within the call if a limit is exceeded. */
  add(command: QueuedCommand): void {
    const { completion } = command;
    // The caller of a rejected command may encode its cleanup into the buffer that holds this body.
    const body = Buffer.from(command.body);
    const client = clientOf(completion);
    if (!this.#makeSpace(client, costOf(body))) {
      completion.onRejected(errTooManyRequests);
      return;
    }
    this.#queue.push(client, { ...command, body });
    this.#bytes += body.length;
    completion.call?.withholdWindow?.(body.length);
  }

  /** @returns the next command whose client still waits for it, and that can finish in time. */
  shift(): QueuedCommand | undefined {
    for (let command = this.#queue.shift(); command; command = this.#queue.shift()) {
      if (command.completion.call?.cancelled === true) this.#reject(command, errCanceled);
      else if (this.#isTooLate(command)) this.#reject(command, errTooManyRequests);
      else {
        this.#bytes -= command.body.length;
        return command;
      }
    }
    return undefined;
  }

  /** Rejects the commands that have waited too long. They were never proposed, so clients can retry. */
  expire(): void {
    if (this.#queue.length === 0) return;
    for (const command of this.#queue.removeWhile(this.#isTooLate))
      this.#reject(command, errTooManyRequests);
  }

  rejectAll(error: EtcdError): void {
    for (const command of this.#queue.removeWhile(() => true)) this.#reject(command, error);
  }

  /** @returns false if the queue is full and no other client is heavier than this one. */
  #makeSpace(client: Client, cost: number): boolean {
    while (this.#bytes >= this.#bytesMax || this.#queue.length >= queuedCommandsMax) {
      const evicted = this.#queue.evictFor(client, cost);
      if (evicted === undefined) return false;
      this.#reject(evicted, errTooManyRequests);
    }
    return true;
  }

  #reject({ body, completion }: QueuedCommand, error: EtcdError): void {
    this.#bytes -= body.length;
    completion.onRejected(error);
  }
}
