// Limits how many commands with `ignore_value` a member with a small memory budget has in progress.
// Their padding (copiedValues.ts) is based on the applied values, but a write that is not applied yet
// may replace those with the largest possible ones. The other commands wait here, still without padding.
import { type EtcdError, errCanceled, errTooManyRequests } from "../../base/errors.ts";
import { FairQueue } from "../../base/fairQueue.ts";
import { clientOf } from "../../member/requester.ts";
import type { MemberService, ProposalCompletion } from "../../member/service.ts";
import { rejectionOf } from "./read.ts";

/** The objects of a waiting command and its call. */
const overheadBytes = 1024;
/** A command that has waited longer is rejected. It was never proposed, so its client can retry. */
const waitMsMax = 5_000;

export interface CopyingCommand {
  /** The length of its request. */
  readonly bytes: number;
  readonly completion: Required<ProposalCompletion>;
  /** Proposes the command with this completion instead. */
  readonly propose: (completion: Required<ProposalCompletion>) => void;
}

const costOf = ({ bytes }: CopyingCommand): number => bytes + overheadBytes;

export class CopyQueue {
  readonly #member: MemberService;
  readonly #requestBytesMax: number;
  readonly #waiting = new FairQueue<CopyingCommand & { sinceMs: number }>(overheadBytes, costOf);
  #waitingBytes = 0;
  #inProgress = 0;
  #isDraining = false;

  constructor(member: MemberService, requestBytesMax: number) {
    this.#member = member;
    this.#requestBytesMax = requestBytesMax;
  }

  add(command: CopyingCommand): void {
    const { limits, times } = this.#member;
    const client = clientOf(command.completion);
    while (this.#waitingBytes >= limits.queuedWriteBytes) {
      const evicted = this.#waiting.evictFor(client, costOf(command));
      (evicted ?? command).completion.onRejected(errTooManyRequests);
      if (evicted === undefined) return;
      this.#waitingBytes -= costOf(evicted);
    }
    this.#waiting.push(client, { ...command, sinceMs: times.nowMs() });
    this.#waitingBytes += costOf(command);
    this.#drain();
  }

  #drain(): void {
    // A proposal may be rejected within the call.
    if (this.#isDraining) return;
    this.#isDraining = true;
    const { limits, times } = this.#member;
    while (this.#inProgress * this.#requestBytesMax < limits.queuedWriteBytes) {
      const command = this.#waiting.shift();
      if (command === undefined) break;
      this.#waitingBytes -= costOf(command);
      const { completion, sinceMs } = command;
      if (completion.call.cancelled) completion.onRejected(errCanceled);
      else if (times.nowMs() - sinceMs > waitMsMax) completion.onRejected(errTooManyRequests);
      else this.#start(command);
    }
    this.#isDraining = false;
  }

  #start({ completion, propose }: CopyingCommand): void {
    const end = (): void => {
      this.#inProgress--;
      this.#drain();
    };
    const onRejected = (error: EtcdError): void => {
      completion.onRejected(error);
      end();
    };
    this.#inProgress++;
    try {
      propose({
        call: completion.call,
        user: completion.user,
        onOutcome: (outcome) => {
          completion.onOutcome(outcome);
          end();
        },
        onRejected,
      });
    } catch (error) {
      // Reading the values fails during a log repair.
      onRejected(rejectionOf(error));
    }
  }
}
