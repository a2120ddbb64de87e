// Holds the generators after their preparation, so that --explain observes only the measurement,
// and ends a run that lasts as long as an event.
import { setTimeout as delay } from "node:timers/promises";

/** Two numbers in shared memory: how many generators are waiting, and the state of the gate. */
export type StartGate = Int32Array;

const waitingIndex = 0;
const stateIndex = 1;
const GateState = { closed: 0, open: 1, ended: 2 } as const;

export const newStartGate = (): StartGate => new Int32Array(new SharedArrayBuffer(8));

export const waitingAt = (gate: StartGate): number => Atomics.load(gate, waitingIndex);

export function openGate(gate: StartGate): void {
  Atomics.store(gate, stateIndex, GateState.open);
}

export function endRun(gate: StartGate): void {
  Atomics.store(gate, stateIndex, GateState.ended);
}

export const hasEnded = (gate: StartGate): boolean =>
  Atomics.load(gate, stateIndex) === GateState.ended;

/** Polls, because the thread must keep serving its connections. */
export async function passGate(gate: StartGate): Promise<void> {
  Atomics.add(gate, waitingIndex, 1);
  while (Atomics.load(gate, stateIndex) === GateState.closed) await delay(1);
}
