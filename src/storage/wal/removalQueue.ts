// Deletes obsolete segments while the log continues. One compaction makes hundreds of megabytes
// obsolete on all members at once, and freeing them without pauses would delay the log's syncs.
// After a crash, the next compaction of the log deletes the rest.

/** The pause after each file. */
export const removalPauseMs = 150;
/** With more waiting files, there are no pauses, so that deletion keeps up with the log. */
export const pacedRemovalsMax = 20;

export class RemovalQueue {
  readonly #remove: (name: string) => Promise<void>;
  /**
   * The files to delete, of which the first is in progress. They go in order, so that a crash
   * leaves no gap between segments.
   */
  readonly #names: string[] = [];
  #running = Promise.resolve();
  #isUrgent = false;
  #endPause: (() => void) | undefined;

  /** @param remove must not reject. */
  constructor(remove: (name: string) => Promise<void>) {
    this.#remove = remove;
  }

  get isIdle(): boolean {
    return this.#names.length === 0;
  }

  add(name: string): void {
    this.#names.push(name);
    if (this.#names.length === 1) this.#running = this.#run();
  }

  /** Deletes the waiting files without pauses. */
  flush(): Promise<void> {
    this.#isUrgent = this.#names.length > 0;
    this.#endPause?.();
    return this.#running;
  }

  async #run(): Promise<void> {
    const names = this.#names;
    for (let name = names[0]; name !== undefined; name = names[0]) {
      await this.#remove(name);
      names.shift();
      if (!this.#isUrgent && names.length > 0 && names.length <= pacedRemovalsMax) {
        await this.#pause();
      }
    }
    this.#isUrgent = false;
  }

  #pause(): Promise<void> {
    return new Promise((resolve) => {
      this.#endPause = resolve;
      setTimeout(resolve, removalPauseMs);
    });
  }
}
