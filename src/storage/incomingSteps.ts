// Enforces the order of steps that the `IncomingStore` contract demands, for every kind of store.
import { assert } from "../base/assert.ts";
import type { EngineBatch, TableRow } from "./engine.ts";
import type { IncomingStore, StorePosition, SwapDone } from "./storeBackend.ts";

type Done = (error: Error | undefined) => void;
/** Why the store is swapped: "commit" brings another state, and "replace" the same rows. */
export type SwapKind = "commit" | "replace";

/** The actions behind the steps; each calls `done` in a later turn. */
export interface IncomingActions {
  submit(batch: EngineBatch, done: Done): void;
  finish(at: StorePosition, done: Done): void;
  swap(kind: SwapKind, done: SwapDone): void;
  abandon(): void;
}

export class IncomingSteps implements IncomingStore {
  readonly #actions: IncomingActions;
  #step: "open" | "busy" | "finished" | "committing" | "gone" = "open";
  #finished: StorePosition | undefined;

  constructor(actions: IncomingActions) {
    this.#actions = actions;
  }

  /** The log position that the rows represent. It is set once the store is complete. */
  get finished(): StorePosition | undefined {
    return this.#finished;
  }

  add(rows: readonly TableRow[], done: Done): void {
    this.change({ puts: rows, deletes: [] }, done);
  }

  change(batch: EngineBatch, done: Done): void {
    this.#begin();
    this.#actions.submit(batch, (error) => {
      if (this.#step === "gone") return;
      this.#step = "open";
      done(error);
    });
  }

  finish(at: StorePosition, done: Done): void {
    this.#begin();
    this.#actions.finish(at, (error) => {
      if (this.#step === "gone") return;
      if (error === undefined) {
        this.#step = "finished";
        this.#finished = at;
      }
      done(error);
    });
  }

  commit(done: Done): void {
    this.#swap("commit", done);
  }

  replace(done: SwapDone): void {
    this.#swap("replace", done);
  }

  abandon(): void {
    if (this.#step === "gone") return;
    assert(this.#step !== "committing", "a commit cannot be undone");
    this.#step = "gone";
    this.#actions.abandon();
  }

  /** Call it when the backend closes or has failed. No further `done` is called. */
  end(): void {
    this.#step = "gone";
  }

  #begin(): void {
    assert(this.#step === "open", "one step at a time");
    this.#step = "busy";
  }

  #swap(kind: SwapKind, done: SwapDone): void {
    assert(this.#step === "finished", "only a finished store can replace the present one");
    this.#step = "committing";
    this.#actions.swap(kind, done);
  }
}
