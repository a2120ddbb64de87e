// A gate between a thread and the code that may terminate it: work that must not be interrupted
// runs while the gate is held.

/** The gate's cell holds one of these values, or the number of pieces of work in progress. */
const idle = 0;
const closed = -1;

export class ThreadGate {
  /** The gate of this thread, if it is a member thread. */
  static current: ThreadGate | undefined;

  /** The thread and its owner share this memory. */
  readonly cell: Int32Array<SharedArrayBuffer>;

  constructor(cell = new Int32Array(new SharedArrayBuffer(4))) {
    this.cell = cell;
  }

  /**
   * The thread calls this before work that must not be interrupted. If the gate is closed, it
   * blocks until the thread is terminated.
   */
  enter(): void {
    for (;;) {
      Atomics.wait(this.cell, 0, closed);
      const seen = Atomics.load(this.cell, 0);
      if (seen === closed) continue;
      if (Atomics.compareExchange(this.cell, 0, seen, seen + 1) === seen) return;
    }
  }

  /** Ends the work; call it once for each `enter`. */
  leave(): void {
    Atomics.sub(this.cell, 0, 1);
  }

  /** The thread calls this when it exits and runs no more work. */
  end(): void {
    Atomics.store(this.cell, 0, closed);
    Atomics.notify(this.cell, 0);
  }

  /**
   * The owner calls this to block until the thread calls `end`, at most for `ms`.
   * @returns whether the gate is closed.
   */
  waitForEnd(ms: number): boolean {
    for (;;) {
      const seen = Atomics.load(this.cell, 0);
      if (seen === closed) return true;
      if (Atomics.wait(this.cell, 0, seen, ms) === "timed-out") return false;
    }
  }

  /**
   * The owner calls this to prevent new work.
   * @returns false if work is in progress.
   */
  close(): boolean {
    return Atomics.compareExchange(this.cell, 0, idle, closed) <= idle;
  }
}

/** Runs native code that would abort the process if this thread were terminated meanwhile. */
export function uninterrupted<T>(run: () => T): T {
  ThreadGate.current?.enter();
  try {
    return run();
  } finally {
    ThreadGate.current?.leave();
  }
}
