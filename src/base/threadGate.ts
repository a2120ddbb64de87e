// A gate between a thread and the code that may terminate it: work that must not be interrupted
// runs while the gate is held.

/** Values above it count the pieces of work in progress. */
const idle = 0;
const closed = -1;

export class ThreadGate {
  /** Shared by both sides. */
  readonly cell: Int32Array<SharedArrayBuffer>;

  constructor(cell = new Int32Array(new SharedArrayBuffer(4))) {
    this.cell = cell;
  }

  /**
   * The thread's side: starts such work. If the gate is closed, this blocks until the thread is
   * terminated.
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

  /**
   * The other side: prevents new work.
   * @returns false if work is in progress.
   */
  close(): boolean {
    return Atomics.compareExchange(this.cell, 0, idle, closed) <= idle;
  }
}
