// Holds the generators after their preparation, so that --explain observes only the measurement,
// and ends a run that lasts as long as an event.
import { setTimeout as delay } from "node:timers/promises";

/**
 * In shared memory: the number of waiting generators, and 1 once they may start or 2 once they must
 * end.
 */
export type StartGate = Int32Array;

export const newStartGate = (): StartGate => new Int32Array(new SharedArrayBuffer(8));

export const waitingAt = (gate: StartGate): number => Atomics.load(gate, 0);

export const openGate = (gate: StartGate): void => void Atomics.store(gate, 1, 1);

export const endRun = (gate: StartGate): void => void Atomics.store(gate, 1, 2);

export const hasEnded = (gate: StartGate): boolean => Atomics.load(gate, 1) === 2;

/** Polls, because the thread must keep serving its connections. */
export async function passGate(gate: StartGate): Promise<void> {
  Atomics.add(gate, 0, 1);
  while (Atomics.load(gate, 1) === 0) await delay(1);
}
