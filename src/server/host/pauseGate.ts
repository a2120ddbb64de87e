// The shared memory through which the main thread observes and ends a member thread's pauses.

const openSlot = 0;
const blockedSlot = 1;

export const newGate = (): Int32Array => new Int32Array(new SharedArrayBuffer(8));

/** Blocks this thread for `ms`, or until the gate is opened. */
export function blockOn(gate: Int32Array, ms: number): void {
  Atomics.store(gate, blockedSlot, 1);
  Atomics.wait(gate, openSlot, 0, ms);
  Atomics.store(gate, blockedSlot, 0);
}

export const isBlockedOn = (gate: Int32Array): boolean => Atomics.load(gate, blockedSlot) === 1;

/** Ends the current pause and all queued ones. */
export function openGate(gate: Int32Array): void {
  Atomics.store(gate, openSlot, 1);
  Atomics.notify(gate, openSlot);
}
