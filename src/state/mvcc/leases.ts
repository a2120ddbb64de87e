// The store's interface to the leases: which ones exist, and which keys are attached to them. The
// store reports every change.
import type { LeaseId } from "../../base/brand.ts";

/** Finds the keys of slots. Keys that do not exist are left out. */
export interface KeysOfSlots {
  /** The key in latin1. */
  text(slot: number): string;
  isAlive(slot: number): boolean;
  /** False while keys of a long deletion are still attached. */
  readonly isSettled: boolean;
}

export interface LeaseIndex {
  /** Sets where to find the keys of slots. */
  bind(keys: KeysOfSlots): void;
  exists(lease: LeaseId): boolean;
  /** Attaches the key of a slot to `lease`, and detaches it from any other lease. */
  attach(lease: LeaseId, slot: number): void;
  /** Number of keys attached to any lease. If it is 0, puts need not report anything. */
  readonly attachedCount: number;
  /** The lease in the current row of an existing key; undefined if only the row can tell. */
  leaseOf(slot: number): LeaseId | undefined;
  /** Detaches the key of a slot. It may have no lease. */
  detach(slot: number): void;
}

/** The index of a store without leases, in which nothing is ever attached. */
export const noLeases: LeaseIndex = {
  bind() {},
  exists: () => false,
  attachedCount: 0,
  attach() {},
  leaseOf: () => undefined,
  detach() {},
};
