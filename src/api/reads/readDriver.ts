// Runs a read that takes several steps. The read is a generator, which yields what it waits for.
// However it ends, its `finally` blocks run (src/docs/internals/background-work.md).
import { assert } from "../../base/assert.ts";
import { EtcdError, errCanceled, errTimeout } from "../../base/errors.ts";
import type { ClientCall } from "../../member/requester.ts";
import type { MemberService, ReadCompletion } from "../../member/service.ts";
import type { CapacityWaiter } from "../../protocol/memory/responseQueue.ts";
import type { HoldingResponse } from "../../state/mvcc/revisionHolds.ts";

/**
 * What a read waits for:
 * - "step": its next step, and any rows that it has asked for. It keeps its place in the queue.
 * - "queue": the same, but behind the member's other reads.
 * - "quorum": a state that is current enough for a linearizable read.
 * - "client": a call of `onCapacity`. It is in no queue meanwhile, and continues within that call.
 *
 * A waiting generator keeps its variables, so read large data in a function that has returned by
 * then.
 */
export type ReadWait = "step" | "queue" | "quorum" | "client";
export type ReadSteps<T = void> = Generator<ReadWait, T, void>;

export class ReadDriver<Call extends ClientCall & { fail(error: EtcdError): void }>
  implements ReadCompletion, CapacityWaiter, HoldingResponse
{
  readonly member: MemberService;
  readonly call: Call;

  /**
   * The generator sets these before it waits. They select its queue and its share of the memory.
   */
  declare keysToVisit?: number | undefined;
  declare isScan?: boolean;
  declare isPart?: boolean;
  declare isWrite?: boolean;
  declare isStreamed?: boolean;

  /** Tells the caller of `onReady` that the read needs another step. */
  hasMore = false;
  /** The generator, from the start of the read to its end. */
  protected steps: ReadSteps | undefined;
  #state: ReadWait | "running" | "ended" = "step";

  constructor(member: MemberService, call: Call) {
    this.member = member;
    this.call = call;
  }

  get user(): string {
    return this.member.access.userName;
  }

  get waitsForClient(): boolean {
    return this.#state === "client";
  }

  /** Runs the generator up to its first wait. */
  start(steps: ReadSteps): void {
    this.steps = steps;
    this.#enqueue(this.#advance());
  }

  onReady(): void {
    if (this.isCancelled) this.onRejected(errCanceled);
    const wait = this.#advance();
    this.hasMore = wait === "step";
    if (!this.hasMore) this.#enqueue(wait);
  }

  onCapacity(): void {
    if (!this.waitsForClient) return;
    if (this.isCancelled) this.onRejected(errCanceled);
    else this.#enqueue(this.#advance());
  }

  onExpired(): void {
    this.onRejected(errTimeout);
  }

  onRejected(error: EtcdError): void {
    if (this.#state === "ended") return;
    this.end();
    this.fail(error);
  }

  /**
   * Ends the read without a response. A running generator cannot be closed, so this case is
   * deferred:
   * 1. A step writes to the client, and the call fails or is cancelled within that write.
   * 2. This method is called, and only marks the read as ended.
   * 3. The step reaches its next wait, and `#advance` closes the generator.
   */
  end(): void {
    if (this.#state !== "running") this.steps?.return();
    this.#state = "ended";
    this.steps = undefined;
    this.hasMore = false;
  }

  protected get isCancelled(): boolean {
    return this.call.cancelled;
  }

  /** Reports the error that has ended the read. */
  protected fail(error: EtcdError): void {
    this.call.fail(error);
  }

  /** @returns undefined if the read has ended. */
  #advance(): ReadWait | undefined {
    const { steps } = this;
    if (steps === undefined || this.#state === "ended") return undefined;
    assert(this.#state !== "running", "a read is not continued from within its own step");

    this.#state = "running";
    try {
      const next = steps.next();
      if (next.done) {
        this.end();
      } else if (this.steps === undefined) {
        // `end` was called during this step, and could not close the running generator.
        steps.return();
      } else {
        this.#state = next.value;
        return next.value;
      }
    } catch (error) {
      this.onRejected(etcdErrorOrRethrow(error));
    }
    return undefined;
  }

  #enqueue(wait: ReadWait | undefined): void {
    if (wait === "quorum") this.member.readIndex(this);
    else if (wait === "step" || wait === "queue") this.member.continueRead(this);
  }
}

/** @returns the error if it is one for the client. Rethrows all others. */
export function etcdErrorOrRethrow(error: unknown): EtcdError {
  if (error instanceof EtcdError) return error;
  throw error;
}
