// A stable handle to the state machine. Installing a snapshot replaces the state machine, so components
// keep this handle and read `current` when they need it.

import type { MemoryLimits } from "../base/memoryLimits.ts";
import { Applier, type ApplierOptions } from "../state/apply/applier.ts";
import { ArrivingState } from "../state/apply/arrivingState.ts";
import type { HashSeed } from "../state/mvcc/keyHash.ts";
import type { StoreBackend } from "../storage/storeBackend.ts";
import type { TxnObserver } from "./service.ts";

type Options = ApplierOptions & {
  /** Writes are rejected while more applied bytes than this are not written to the store. */
  readonly limits: Pick<MemoryLimits, "storeBacklogBytes">;
  readonly hashSeed: HashSeed;
  readonly unsortedKeysMax?: number | undefined;
};

/** The log entry, the row, the store's batch and its changed pages. */
const copiesPerWrite = 4;
/** This share of the limit always counts as free, so that small writes do not wait. */
const smallWritesShare = 1 / 1024;

export class AppliedState {
  /** Do not keep it beyond the current turn. Only `replace` assigns it. */
  current: Applier;
  readonly txnObservers = new Set<TxnObserver>();
  readonly #backend: StoreBackend;
  readonly #options: Options;
  readonly #listeners: ((current: Applier) => void)[] = [];

  /** Opens the state in the backend's store. */
  constructor(backend: StoreBackend, { builder, ...options }: Options) {
    this.#backend = backend;
    this.#options = { ...options, txnObservers: this.txnObservers };
    this.current = Applier.open(backend.engine, { ...this.#options, builder });
  }

  /** Whether the changes that wait for the store have reached their limit. */
  get isBacklogFull(): boolean {
    return this.current.unflushedBytes > this.#options.limits.storeBacklogBytes;
  }

  /** Whether clients that write much must wait, so that the limit does not reject everybody. */
  get isBacklogHigh(): boolean {
    return this.current.unflushedBytes > this.#options.limits.storeBacklogBytes / 2;
  }

  /** Whether writes of this size fit. Until the backlog is high, those of any size do. */
  hasBacklogSpace(bytes: number): boolean {
    const limit = this.#options.limits.storeBacklogBytes;
    const freeBytes = Math.max(limit - this.current.unflushedBytes, smallWritesShare * limit);
    return !this.isBacklogHigh || copiesPerWrite * bytes <= freeBytes;
  }

  /** Listeners are called in the order in which they were added. */
  onReplaced(listener: (current: Applier) => void): void {
    this.#listeners.push(listener);
  }

  /** Creates the state that indexes the rows of a snapshot as they arrive. */
  newArrivingState(): ArrivingState {
    return new ArrivingState(this.#options.hashSeed, this.#options.unsortedKeysMax);
  }

  /** Switches to a snapshot, once its store has replaced the backend's. */
  replace(arrived: ArrivingState): void {
    const { revision } = this.current;
    this.current.store.replaced();
    this.current = Applier.open(this.#backend.engine, { ...this.#options, ...arrived.parts });
    for (const listener of this.#listeners) listener(this.current);
    for (const observer of this.txnObservers) observer.onReplaced(revision);
  }
}
