// Runs the asynchronous file operations of a log one at a time, in order. A crash therefore leaves
// the files as blocking operations would have left them at some earlier moment.

export type Finish = (error?: Error | null) => void;

export interface Step {
  readonly run: (finish: Finish) => void;
  /** Whether the caller already treats the step as durable. */
  readonly isBarrier?: boolean;
  /** Whether the step runs even after a failure. */
  readonly isCleanup?: boolean;
  /**
   * Called after the step, and after all barriers that were added meanwhile: when a sync completes,
   * the log acknowledges everything that it believes to be durable.
   */
  readonly onDurable?: (failure: Error | undefined) => void;
}

export class DiskQueue {
  /** The size of the last write to any segment, even if it bypassed the queue. */
  lastWriteBytes = 0;
  /** Whether writes and other blocking operations are queued as well as syncs. */
  isBackground = false;
  /** The unfinished steps, of which the first is in progress. */
  readonly #steps: Step[] = [];
  #barriers = 0;
  #failure: Error | undefined;

  /** The first error. Nothing is written after it. */
  get failure(): Error | undefined {
    return this.#failure;
  }

  /** Whether all steps have finished without an error. */
  get isIdle(): boolean {
    return this.#steps.length === 0 && this.#failure === undefined;
  }

  /** Whether `step` is the last one and has not started, so that it may take on more work. */
  isWaitingLast(step: Step): boolean {
    return this.#steps.length > 1 && this.#steps.at(-1) === step;
  }

  add(step: Step): void {
    if (step.isBarrier) this.#barriers++;
    this.#steps.push(step);
    if (this.#steps.length === 1) this.#start(step);
  }

  /** Calls `run` after all steps so far; immediately if there are none. */
  after(run: () => void): void {
    this.add({
      isCleanup: true,
      run: (finish) => {
        run();
        finish();
      },
    });
  }

  #start(step: Step): void {
    if (this.#failure === undefined || step.isCleanup) step.run(this.#finish);
    else setImmediate(this.#finish);
  }

  readonly #finish: Finish = (error) => {
    this.#failure ??= error ?? undefined;
    const step = this.#steps[0];
    if (step?.isBarrier) this.#barriers--;

    const onDurable = step?.onDurable;
    if (onDurable !== undefined) {
      if (this.#barriers === 0) onDurable(this.#failure);
      else this.#steps.push({ isCleanup: true, run: (finish) => finish(), onDurable });
    }

    this.#steps.shift();
    const next = this.#steps[0];
    if (next !== undefined) this.#start(next);
  };
}
