// Reads that take several turns, between which the store and the caller's permissions may change.
import type { EtcdError } from "../../base/errors.ts";
import type { Task } from "../../base/task.ts";
import type { Access } from "../auth/access.ts";
import type { StepBounds } from "../mvcc/rows/rowCursor.ts";
import type { Store } from "../mvcc/store.ts";

/** A read that `StateReader.step` continues. */
export interface IncrementalRead<T> {
  /** Called before every step. Returns the error if the caller may not read. */
  authorize?(access: Access): EtcdError | undefined;
  /**
   * @param store the current store, which a snapshot replaces.
   * @throws {EtcdError}
   */
  step(store: Store, bounds: StepBounds): T;
}

export interface ReadProgress {
  /** The memory that the response will need at least, once it is too long to keep; 0 until then. */
  streamedBytes: number;
}

/** Runs a task on the current store, and restarts it after a snapshot. */
export class ReadTask<T> implements IncrementalRead<T | undefined> {
  readonly authorize: (access: Access) => EtcdError | undefined;
  /** About how many keys the read visits; undefined if that is unknown. */
  readonly keysToVisit: number | undefined;
  readonly progress: ReadProgress = { streamedBytes: 0 };
  readonly #create: (store: Store, progress: ReadProgress) => Task<T>;
  #store: Store | undefined;
  #task: Task<T | undefined> | undefined;

  constructor(
    create: (store: Store, progress: ReadProgress) => Task<T>,
    authorize: ReadTask<T>["authorize"],
    keysToVisit?: number,
  ) {
    this.keysToVisit = keysToVisit;
    this.#create = create;
    this.authorize = authorize;
  }

  /** @returns the result after the last step. */
  step(store: Store): T | undefined {
    if (this.#task === undefined || store !== this.#store) {
      this.end();
      this.#store = store;
      this.#task = this.#create(store, this.progress);
    }

    const step = this.#task.next();
    return step.done ? step.value : undefined;
  }

  /** Cancels the task, which releases its revision for compaction. */
  end(): void {
    this.#task?.return(undefined);
    this.#task = undefined;
    this.#store = undefined;
  }
}
